/**
 * Decides what the placement driver does next: which replicas should move between nodes, and which of these
 * moves may start now.
 *
 * The unit of placement is a Raft group, whose shards move together. Placement identifies a group by its
 * index in `PlacementView.groups`. That index is not a `GroupId`: a split shifts the indexes of later groups.
 *
 * How it works. Each group has desired and current replicas. The driver changes only the desired voters, by a
 * move: it adds a node, removes one, or replaces one by another. The group's leader does the rest. It adds
 * the new node as a learner, and once that has caught up, it exchanges the voters in one membership change
 * (joint consensus, Raft thesis §4.3). Until the current replicas equal the desired ones, the group gets no
 * other move.
 *
 * `placeGroups` computes where the replicas should be, and keeps as many as possible where they are. The
 * moves towards that are made in order of urgency: off draining and removed nodes, off lost ones, then for
 * balance. A move has to wait if a limit is reached, if the new node is not up, or if the voters before or
 * after it have no live majority. A move is taken back if its new node falls silent before it has a vote, or
 * if too many of the others do.
 *
 * The plan is a pure function of the cluster's facts. So a new leader of the system group continues where the
 * last one stopped, and no state has to be kept.
 *
 * What it does not do:
 *
 * - It does not choose the nodes: `place-groups.ts` does.
 * - It does not move or balance the learners that operators request (`replica-requests.ts`). Such a learner
 *   gets a vote only if no other node can take it, and only until another one can.
 * - It does not know the size of each replica, only an estimate.
 */

import type { NodeId } from "../../protocol/ids.ts";
import type { ShardRange } from "../../protocol/shard-range.ts";
import { placeGroups, type RingOptions } from "./place-groups.ts";
import { byId, isEligible, type PlacementNode } from "./placement-node.ts";

export interface PlanNode extends PlacementNode {
  /** For a node that leaves: the node that should get its replicas, as far as possible. */
  readonly replacement?: NodeId | undefined;
}

/** The desired and the current replicas of a group. */
export interface GroupReplicas {
  readonly desiredVoters: readonly NodeId[];
  /** The nodes that operators want as learners. */
  readonly desiredLearners: readonly NodeId[];
  /** As last reported by the group's leader. */
  readonly current: {
    readonly voters: readonly NodeId[];
    /** The voters before the change, during a change of voters. */
    readonly outgoing: readonly NodeId[];
    readonly learners: readonly NodeId[];
  };
}

export interface PlanGroup extends GroupReplicas {
  /** The shards of the group. Default: the one shard whose number is the group's index. */
  readonly range?: ShardRange;
  /** The estimated size of a replica. */
  readonly bytes: number;
}

export interface PlacementView {
  readonly nodes: readonly PlanNode[];
  /** The groups, in the order of their shards. */
  readonly groups: readonly PlanGroup[];
  readonly ring: RingOptions;
}

export interface MoveLimits {
  /** The maximum number of replicas that a node receives at a time. */
  readonly movesPerNode: number;
  /** A node receives several replicas at a time only if they have at most this many bytes together. */
  readonly bytesPerNode: number;
  /** The maximum number of replicas that are copied at a time in the whole cluster. */
  readonly moves: number;
  /** The maximum number of bytes a second for copies in the whole cluster. */
  readonly bytesPerSecond: number;
  /** The time of a move without the copying: to notice, catch up and confirm. */
  readonly moveSeconds: number;
}

export const MOVE_LIMITS: MoveLimits = {
  movesPerNode: 8,
  bytesPerNode: 32 * 1024 * 1024,
  moves: 64,
  bytesPerSecond: 64 * 1024 * 1024,
  moveSeconds: 0.5,
};

/** The reasons for a move, the most urgent first. */
export const REASONS = ["stop", "drain", "repair", "balance"] as const;
export type MoveReason = (typeof REASONS)[number];

export interface Move {
  /** The index of the group in `PlacementView.groups`. */
  readonly groupIndex: number;
  readonly add: NodeId | undefined;
  readonly remove: NodeId | undefined;
  /** The bytes to copy. */
  readonly bytes: number;
  readonly reason: MoveReason;
}

/** The desired voters after a move. A new node takes the place of the removed one in the order. */
export function afterMove(
  desiredVoters: readonly NodeId[],
  { add, remove }: Pick<Move, "add" | "remove">,
): NodeId[] {
  if (add === undefined) return desiredVoters.filter((id) => id !== remove);
  if (remove === undefined) return [...desiredVoters, add];
  return desiredVoters.map((id) => (id === remove ? add : id));
}

/** The nodes that are to become voters but are not yet. */
export function joiningNodesOf({
  desiredVoters,
  current,
}: Pick<GroupReplicas, "desiredVoters" | "current">): readonly NodeId[] {
  return desiredVoters.filter((id) => !current.voters.includes(id));
}

/**
 * Whether the voters of a group are changing. Learners that operators requested may still be on their way.
 */
export function isMoving({ desiredVoters, desiredLearners, current }: GroupReplicas): boolean {
  return (
    current.outgoing.length > 0 ||
    current.learners.some((id) => !desiredLearners.includes(id)) ||
    current.voters.length !== desiredVoters.length ||
    desiredVoters.some((id) => !current.voters.includes(id))
  );
}

/**
 * The moves to start now, most urgent first. `budgetBytes` is how much may be copied now. A move may start
 * while any of it is left, so even a replica larger than a second's budget gets its turn. `needed` may be an
 * older result of `neededMoves`: moves made since are skipped. It has to be computed again when a node
 * changes.
 */
export function nextMoves(
  view: PlacementView,
  limits: MoveLimits,
  budgetBytes = Number.POSITIVE_INFINITY,
  needed = neededMoves(view),
): readonly Move[] {
  const nodes = new Map(view.nodes.map((node) => [node.id, node]));
  const moves: Move[] = movesToStop(view, nodes);
  const load = new Receivers(limits);
  for (const [at, group] of view.groups.entries()) {
    if (moves.some((move) => move.groupIndex === at)) continue;
    const joining = joiningNodesOf(group);
    if (joining.length > 0) load.begin(joining, group.bytes);
  }
  const resting = needed.filter((move) => !isMoving(view.groups[move.groupIndex]!) && isOpen(view, move));
  let budget = budgetBytes;
  const begun = new Set<number>();
  const waiting = new Set<number>();
  for (const move of resting) {
    // A group that needs several moves gets them one after the other.
    if (begun.has(move.groupIndex) || !isSafe(view.groups[move.groupIndex]!, move, nodes)) continue;
    if (move.add === undefined) {
      // No replica is removed while a new one waits for its turn.
      if (waiting.has(move.groupIndex)) continue;
    } else if (budget <= 0 || !load.hasRoom(move.add, move.bytes)) {
      waiting.add(move.groupIndex);
      continue;
    } else {
      load.begin([move.add], move.bytes);
      budget -= move.bytes;
    }
    begun.add(move.groupIndex);
    moves.push(move);
  }
  return moves;
}

/** Whether a needed move has not been made yet. */
export function isOpen({ groups }: PlacementView, { groupIndex, add, remove }: Move): boolean {
  const { desiredVoters } = groups[groupIndex]!;
  return (
    (add === undefined || !desiredVoters.includes(add)) &&
    (remove === undefined || desiredVoters.includes(remove))
  );
}

/** All moves that the cluster needs, most urgent first, without those in progress. */
export function neededMoves(view: PlacementView): readonly Move[] {
  const nodes = new Map(view.nodes.map((node) => [node.id, node]));
  const moves: Move[] = [];
  for (const [groupIndex, target] of targets(view, nodes).entries()) {
    const { desiredVoters, bytes } = view.groups[groupIndex]!;
    const added = target.filter((id) => !desiredVoters.includes(id));
    // Silent nodes go first, because the others still count towards a majority.
    const removed = desiredVoters
      .filter((id) => !target.includes(id))
      .sort((a, b) => urgency(nodes.get(a)) - urgency(nodes.get(b)));
    for (let i = 0; i < Math.max(added.length, removed.length); i++) {
      const [add, remove] = [added[i], removed[i]];
      const reason = reasonFor(remove, add, nodes, desiredVoters, view);
      moves.push({ groupIndex, add, remove, bytes: add === undefined ? 0 : bytes, reason });
    }
  }
  return moves.sort(
    (a, b) => REASONS.indexOf(a.reason) - REASONS.indexOf(b.reason) || a.groupIndex - b.groupIndex,
  );
}

/** A move in progress. */
export type ActiveMove = Pick<Move, "groupIndex" | "add" | "remove" | "bytes">;

/** The moves in progress, those still needed, and an estimate for both together. */
export interface PlanReport {
  readonly underWay: readonly ActiveMove[];
  readonly toCome: readonly Move[];
  readonly estimate: PlanEstimate;
}

/** A report on what the cluster is about to do. */
export function reportOf(view: PlacementView, limits: MoveLimits): PlanReport {
  const underWay = view.groups.flatMap((row, groupIndex) => {
    if (!isMoving(row)) return [];
    const add = joiningNodesOf(row)[0];
    const remove = row.current.voters.find((id) => !row.desiredVoters.includes(id));
    return [{ groupIndex, add, remove, bytes: add === undefined ? 0 : row.bytes }];
  });
  const toCome = neededMoves(view);
  return { underWay, toCome, estimate: estimateOf([...underWay, ...toCome], limits) };
}

export interface PlanEstimate {
  readonly moves: number;
  readonly bytes: number;
  /** The expected duration at the limits, if nothing else changes. */
  readonly seconds: number;
}

/** The cost of the moves. */
export function estimateOf(moves: readonly Pick<Move, "add" | "bytes">[], limits: MoveLimits): PlanEstimate {
  let bytes = 0;
  const rounds = new Map<NodeId, { moves: number; bytes: number }>();
  for (const { add, bytes: copied } of moves) {
    bytes += copied;
    if (add === undefined) continue;
    const node = rounds.get(add) ?? { moves: 0, bytes: 0 };
    rounds.set(add, { moves: node.moves + 1, bytes: node.bytes + copied });
  }
  let rows = Math.ceil(moves.length / limits.moves);
  for (const node of rounds.values()) {
    rows = Math.max(
      rows,
      Math.ceil(node.moves / limits.movesPerNode),
      Math.ceil(node.bytes / limits.bytesPerNode),
    );
  }
  const seconds = bytes / limits.bytesPerSecond + Math.min(rows, moves.length) * limits.moveSeconds;
  return { moves: moves.length, bytes, seconds };
}

/** The voters that each group should end up with. */
function targets(view: PlacementView, nodes: ReadonlyMap<NodeId, PlanNode>): readonly (readonly NodeId[])[] {
  const useful = byId(view.nodes).filter(isEligible);
  if (useful.length === 0) return view.groups.map(({ desiredVoters }) => desiredVoters);
  const open = useful.map((node) => ({ ...node, isClosed: node.health !== "up" }));
  const able = open.filter(({ isClosed }) => !isClosed).map(({ id }) => id);
  const { replicas } = view.ring;
  const current = view.groups.map(({ desiredVoters, desiredLearners }) => {
    const replaced = desiredVoters.map((id) => replacementOf(id, desiredVoters, nodes));
    const set = withoutSilentSurplus(replaced, nodes, replicas);
    return desiredLearners.length === 0 ? set : withoutAvoided(set, desiredLearners, able);
  });
  const avoided = view.groups.map(({ desiredLearners }) => desiredLearners);
  const placed = placeGroups(view.groups.length, open, view.ring, current, avoided);
  return placed.map((set, groupIndex) => {
    if (set.length === replicas) return set;
    // Too few nodes are up, which must not shrink the set. Silent members stay, since they may come back. A
    // leaving one goes if the cluster has no node at all to replace it.
    const others = view.groups[groupIndex]!.desiredVoters.filter((id) => !set.includes(id));
    const waiting = others.slice(0, Math.max(0, Math.min(replicas, useful.length) - set.length));
    const lost = others.slice(waiting.length).filter((id) => isLost(nodes.get(id)));
    return [...set, ...waiting, ...lost].slice(0, replicas);
  });
}

function isLost(node: PlanNode | undefined): boolean {
  return node !== undefined && !node.isLeaving && node.health === "lost";
}

/** The node that should take the place of `id`: its replacement if it has one. */
function replacementOf(
  id: NodeId,
  desiredVoters: readonly NodeId[],
  nodes: ReadonlyMap<NodeId, PlanNode>,
): NodeId {
  const replacement = nodes.get(id)?.replacement;
  return replacement === undefined || desiredVoters.includes(replacement) ? id : replacement;
}

/**
 * A set with more voters than `replicas` gives up those on nodes that are down first. Otherwise the smaller
 * set could lack a live majority.
 */
function withoutSilentSurplus(
  set: readonly NodeId[],
  nodes: ReadonlyMap<NodeId, PlanNode>,
  replicas: number,
): readonly NodeId[] {
  if (set.length <= replicas) return set;
  const staying = set.flatMap((id) => nodes.get(id) ?? []).filter(isEligible);
  let surplus = staying.length - replicas;
  return staying.filter(({ health }) => health === "up" || surplus-- <= 0).map(({ id }) => id);
}

/** `set` without nodes that should only be learners, as far as nodes of `able` can vote instead. */
function withoutAvoided(
  set: readonly NodeId[],
  desiredLearners: readonly NodeId[],
  able: readonly NodeId[],
): readonly NodeId[] {
  let left = able.filter((id) => !set.includes(id) && !desiredLearners.includes(id)).length;
  return set.filter((id) => !desiredLearners.includes(id) || left-- <= 0);
}

/** The order of removal: nodes that leave before others, and silent ones before live ones. */
function urgency(node: PlanNode | undefined): number {
  if (node === undefined) return 0;
  return (node.isLeaving ? 0 : 2) + (node.health === "up" ? 1 : 0);
}

function reasonFor(
  remove: NodeId | undefined,
  add: NodeId | undefined,
  nodes: ReadonlyMap<NodeId, PlanNode>,
  desiredVoters: readonly NodeId[],
  { ring }: PlacementView,
): MoveReason {
  if (remove === undefined)
    return add !== undefined && desiredVoters.length < ring.replicas ? "repair" : "balance";
  const node = nodes.get(remove);
  if (node === undefined || node.isLeaving) return "drain";
  if (node.health === "lost") return "repair";
  return "balance";
}

/**
 * Takes back moves that can't complete: the new node is silent or leaving, or the new set has no live
 * majority.
 */
function movesToStop(view: PlacementView, nodes: ReadonlyMap<NodeId, PlanNode>): Move[] {
  const moves: Move[] = [];
  for (const [groupIndex, { desiredVoters, current }] of view.groups.entries()) {
    if (current.outgoing.length > 0 || current.voters.length === 0) continue;
    const add = current.voters.find((id) => !desiredVoters.includes(id));
    const remove = desiredVoters.find((id) => !current.voters.includes(id));
    const joiningNode = remove === undefined ? undefined : nodes.get(remove);
    const isStuck =
      remove !== undefined &&
      (joiningNode === undefined || joiningNode.isLeaving || joiningNode.health !== "up");
    if (add === undefined && remove === undefined) continue;
    // A single replica on a removed node may already hold all data without having reported it. Taking the
    // move back would lose it.
    const mayHoldAll =
      desiredVoters.length === 1 && joiningNode?.isLeaving === true && joiningNode.health !== "lost";
    if (mayHoldAll) continue;
    if (!isStuck && (isAlive(desiredVoters, nodes) || !isAlive(current.voters, nodes))) continue;
    moves.push({ groupIndex, add, remove, bytes: 0, reason: "stop" });
  }
  return moves;
}

/** Whether the current voters can decide on the move, and the voters after it can decide at once. */
function isSafe(
  { desiredVoters, current }: PlanGroup,
  move: Move,
  nodes: ReadonlyMap<NodeId, PlanNode>,
): boolean {
  if (move.add !== undefined && nodes.get(move.add)?.health !== "up") return false;
  return isAlive(current.voters, nodes) && isAlive(afterMove(desiredVoters, move), nodes);
}

/** Whether a majority of the set is up. */
export function isAlive(set: readonly NodeId[], nodes: ReadonlyMap<NodeId, PlanNode>): boolean {
  return 2 * set.filter((id) => nodes.get(id)?.health === "up").length > set.length;
}

/** Counts what each node receives. */
class Receivers {
  readonly #limits: MoveLimits;
  readonly #nodes = new Map<NodeId, { moves: number; bytes: number }>();
  #moves = 0;

  constructor(limits: MoveLimits) {
    this.#limits = limits;
  }

  hasRoom(node: NodeId, bytes: number): boolean {
    const { moves, bytesPerNode, movesPerNode } = this.#limits;
    if (this.#moves >= moves) return false;
    const has = this.#nodes.get(node);
    if (has === undefined || has.moves === 0) return true;
    return has.moves < movesPerNode && has.bytes + bytes <= bytesPerNode;
  }

  begin(nodes: readonly NodeId[], bytes: number): void {
    this.#moves++;
    for (const node of nodes) {
      const has = this.#nodes.get(node) ?? { moves: 0, bytes: 0 };
      this.#nodes.set(node, { moves: has.moves + 1, bytes: has.bytes + bytes });
    }
  }
}
