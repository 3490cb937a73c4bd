/**
 * Moves replicas to the nodes where they belong. It runs on the leader of the system group. When the metadata
 * changes, and once a second, it compares the desired replicas with the plan (`placement/plan.ts`), and
 * proposes changes. The leaders of the groups carry them out.
 *
 * All state that matters is in the metadata, so another node can continue at any moment. The state here only
 * avoids work: repeated proposals before the first one is applied, more bytes per second than the limit, and
 * planning again while the nodes stay the same.
 */
import type { NodeId } from "../../../protocol/ids.ts";
import { ledBy, preferredLeaders } from "../../placement/leaders.ts";
import { isEligible } from "../../placement/placement-node.ts";
import {
  afterMove,
  isAlive,
  isMoving,
  isOpen,
  type Move,
  type MoveLimits,
  neededMoves,
  nextMoves,
  type PlacementView,
  type PlanGroup,
} from "../../placement/plan.ts";
import { systemVoters } from "../../placement/system-voters.ts";

export interface PlacementInputGroup extends PlanGroup {
  /** The version of the replica set. A proposal for another version has no effect. */
  readonly version: number;
}

/** The input of placement. */
export interface PlacementInput extends PlacementView {
  /** Grows with every change of the metadata. The health of nodes is not part of it. */
  readonly version: number;
  readonly groups: readonly PlacementInputGroup[];
  /**
   * Automatic splits are due. Moves for balance wait for them, because smaller groups need fewer bytes to be
   * copied.
   */
  readonly isSplitting?: boolean;
  /** The desired voters of the system group, and its current members. */
  readonly systemVoters: readonly NodeId[];
  readonly systemMembers: Pick<PlanGroup["current"], "voters" | "outgoing">;
}

export interface PlacementDriverDependencies {
  readonly limits: MoveLimits;
  readonly nowMs: () => number;
  /** `undefined` unless this node leads the system group. */
  readonly metadata: () => PlacementInput | undefined;
  /** Proposes changes. Each of them may fail. */
  readonly proposeReplicas: (changes: readonly VoterChange[]) => void;
  readonly proposeSystemVoters: (voters: readonly NodeId[]) => void;
  /** Called when a move that can't be completed is withdrawn. An operator may have requested it. */
  readonly onWithdrawn: (move: Pick<Move, "groupIndex" | "add" | "remove">) => void;
}

/** New desired voters of a group, the preferred leader first. */
export interface VoterChange {
  readonly groupIndex: number;
  readonly version: number;
  readonly desiredVoters: readonly NodeId[];
}

interface Proposal extends VoterChange {
  readonly atMs: number;
}

/** A proposal that is not applied after this long is repeated. */
const PROPOSAL_MS = 5000;
/** The maximum number of leaders to change in one tick, so that clients get few redirects at a time. */
const LEADERS_MAX = 16;
/**
 * Moves for balance wait this long for the next split. A member with a full disk prevents splits, and may
 * need those moves.
 */
const SPLIT_WAIT_MS = 30_000;

export class PlacementDriver {
  readonly #deps: PlacementDriverDependencies;
  /** By group: the proposal that is not applied yet. */
  readonly #proposed = new Map<number, Proposal>();
  #needed: { readonly nodes: string; readonly moves: readonly Move[] } | undefined;
  /** The input of the last tick, if that tick found nothing to do. */
  #restingState: string | undefined;
  #groupCount = 0;
  /** Since when splits have been due without one succeeding. */
  #splittingSinceMs: number | undefined;
  #budgetBytes = 0;
  #tickMs: number | undefined;

  constructor(deps: PlacementDriverDependencies) {
    this.#deps = deps;
  }

  /** Proposes the next changes. Call it when the metadata has changed, and about once a second. */
  tick(): void {
    const nowMs = this.#deps.nowMs();
    const metadata = this.#deps.metadata();
    if (metadata === undefined) {
      this.#forget();
      return;
    }
    if (metadata.groups.length !== this.#groupCount) {
      // A split has shifted the indexes by which the plan and the proposals name their groups.
      this.#groupCount = metadata.groups.length;
      this.#proposed.clear();
      this.#splittingSinceMs = undefined;
      this.reconsider();
    }
    this.#splittingSinceMs = metadata.isSplitting ? (this.#splittingSinceMs ?? nowMs) : undefined;
    const isSplitting =
      this.#splittingSinceMs !== undefined && nowMs < this.#splittingSinceMs + SPLIT_WAIT_MS;
    const { limits } = this.#deps;
    // The budget of a long pause is not made up for.
    const seconds = this.#tickMs === undefined ? 0 : Math.min(1, (nowMs - this.#tickMs) / 1000);
    this.#budgetBytes = Math.min(limits.bytesPerSecond, this.#budgetBytes + seconds * limits.bytesPerSecond);
    this.#tickMs = nowMs;
    // Usually nothing has changed.
    const state = JSON.stringify([metadata.version, metadata.nodes, metadata.systemMembers]);
    if (state === this.#restingState) return;
    const view = this.#foreseen({ ...metadata, isSplitting }, nowMs);
    const moved = this.#moveReplicas(view);
    const changes = [
      ...moved,
      ...this.#moveLeaders(view, new Set(moved.map(({ groupIndex }) => groupIndex))),
    ];
    for (const change of changes) this.#proposed.set(change.groupIndex, { ...change, atMs: nowMs });
    if (changes.length > 0) this.#deps.proposeReplicas(changes);
    const isAtRest = changes.length === 0 && this.#proposed.size === 0 && this.#isAtRest(view);
    this.#restingState = !this.#moveVotes(metadata) && isAtRest ? state : undefined;
  }

  /** Whether every replica is where it belongs. */
  #isAtRest({ groups, isSplitting }: PlacementInput): boolean {
    return !isSplitting && this.#needed?.moves.length === 0 && !groups.some(isMoving);
  }

  /** Makes the next tick plan again, even if nothing has changed. */
  reconsider(): void {
    this.#needed = undefined;
    this.#restingState = undefined;
  }

  #moveReplicas(view: PlacementInput): readonly VoterChange[] {
    const needed = this.#neededMoves(view).filter(({ reason }) => reason !== "balance" || !view.isSplitting);
    const moves = nextMoves(view, this.#deps.limits, this.#budgetBytes, needed);
    return moves.map((move) => {
      const { groupIndex } = move;
      const { version, desiredVoters, bytes } = view.groups[groupIndex]!;
      this.#budgetBytes -= move.bytes;
      if (move.reason === "stop") {
        // The abandoned copy of a large group must not delay the next move for as long as it would have
        // taken.
        if (this.#budgetBytes < 0) this.#budgetBytes = Math.min(0, this.#budgetBytes + bytes);
        this.#deps.onWithdrawn(move);
      }
      return { groupIndex, version, desiredVoters: afterMove(desiredVoters, move) };
    });
  }

  /**
   * The first desired voter is the preferred leader. Leaders are balanced once all replicas are where they
   * belong. Only a node that is leaving or lost gives up its leaderships before that.
   */
  #moveLeaders(view: PlacementInput, moved: ReadonlySet<number>): readonly VoterChange[] {
    const { nodes, groups } = view;
    const leaders = preferredLeaders(
      groups.map(({ desiredVoters }) => ({ voters: desiredVoters, preferred: desiredVoters[0] })),
      nodes.map((node) => ({ ...node, mayLead: isEligible(node) })),
      view.ring.widths,
    );
    const isAtRest = this.#isAtRest(view);
    const able = new Set(nodes.filter(isEligible).map(({ id }) => id));
    const changes: VoterChange[] = [];
    for (const [groupIndex, row] of groups.entries()) {
      const desiredVoters = ledBy(row.desiredVoters, leaders[groupIndex]);
      if (
        desiredVoters === row.desiredVoters ||
        isMoving(row) ||
        moved.has(groupIndex) ||
        this.#proposed.has(groupIndex)
      )
        continue;
      if (!isAtRest && able.has(row.desiredVoters[0]!)) continue;
      changes.push({ groupIndex, version: row.version, desiredVoters });
      if (changes.length === LEADERS_MAX) break;
    }
    return changes;
  }

  /**
   * Changes the voters of the system group, one change at a time. A change is withdrawn if it needs a node
   * that is down: a new voter, or the majority of the new set. Returns whether a change is in progress.
   */
  #moveVotes({ systemVoters: desiredVoters, systemMembers, nodes }: PlacementInput): boolean {
    const { voters, outgoing } = systemMembers;
    if (outgoing.length > 0) return true;
    const newcomers = desiredVoters.filter((id) => !voters.includes(id));
    const isSettled = newcomers.length === 0 && voters.length === desiredVoters.length;
    const canCome = (id: NodeId) =>
      nodes.some((node) => node.id === id && isEligible(node) && node.health === "up");
    const canDecide = isAlive(desiredVoters, new Map(nodes.map((node) => [node.id, node])));
    if (!isSettled && canDecide && newcomers.every(canCome)) return true;
    const next = systemVoters(voters, nodes);
    if (next.length === desiredVoters.length && next.every((id) => desiredVoters.includes(id)))
      return !isSettled;
    this.#deps.proposeSystemVoters(next);
    return true;
  }

  /** The needed moves: the last plan, if it is still valid. */
  #neededMoves(view: PlacementView): readonly Move[] {
    const desiredLearners = view.groups.flatMap((row, groupIndex) =>
      row.desiredLearners.length === 0 ? [] : [[groupIndex, row.desiredLearners]],
    );
    const nodes = JSON.stringify([view.nodes, desiredLearners, view.ring.replicas]);
    const known = this.#needed;
    if (known?.nodes === nodes && known.moves.some((move) => isOpen(view, move))) return known.moves;
    const moves = neededMoves(view);
    this.#needed = { nodes, moves };
    return moves;
  }

  /** The metadata as it will be once the proposals are applied. */
  #foreseen(metadata: PlacementInput, nowMs: number): PlacementInput {
    const groups = metadata.groups.map((row, groupIndex) => {
      const proposed = this.#proposed.get(groupIndex);
      if (proposed === undefined) return row;
      if (proposed.version === row.version && nowMs < proposed.atMs + PROPOSAL_MS) {
        return { ...row, desiredVoters: proposed.desiredVoters };
      }
      this.#proposed.delete(groupIndex);
      return row;
    });
    return { ...metadata, groups };
  }

  #forget(): void {
    this.#proposed.clear();
    this.#needed = undefined;
    this.#restingState = undefined;
    this.#tickMs = undefined;
    this.#splittingSinceMs = undefined;
    this.#budgetBytes = 0;
  }
}
