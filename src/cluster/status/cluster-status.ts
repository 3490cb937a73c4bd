import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import { SYSTEM_SHARD, shardRow } from "../../../protocol/client/shard-rows.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { NodeId } from "../../../protocol/ids.ts";
import type {
  ClientResponse,
  ClusterStatus,
  MoveOutlook,
  NodeStatus,
  ShardStatus,
} from "../../../protocol/messages.ts";
import type { MemberState, NodeLoad } from "../../../protocol/peer/gossip-messages.ts";
import type { PeerNetwork } from "../../../protocol/peer/peer-network.ts";
import type { ClusterRequirements } from "../../../protocol/requirements.ts";
import type { Clock, Timer } from "../../env/env.ts";
import { isDamaged } from "../../health/damage.ts";
import { runningTimeout } from "../../lib/running-time.ts";
import type { GroupReplicas } from "../../placement/plan.ts";
import type { KnownNode, Membership } from "../membership/membership.ts";
import { type Held, heldBy, movesOf } from "../placement/shard-moves.ts";
import { isReplicaNode, learnersOf, type ReplicaSet } from "../system/cluster-metadata.ts";
import { type GroupView, hasMajority, redundancyOf } from "./redundancy.ts";

const LEAVING = errorResponse("UNAVAILABLE", "this node was removed from the cluster; ask another node");

export type GroupPlacement = GroupReplicas & Pick<ReplicaSet, "shards">;

/** A member, with what this node knows without asking it. */
export interface ClusterMember {
  readonly id: NodeId;
  readonly address: string;
  readonly state: MemberState;
  readonly standing: ClusterStatus["nodes"][number]["standing"];
  readonly replaces?: NodeId | undefined;
  readonly load: NodeLoad | undefined;
  readonly isPausing?: boolean;
}

/** The members of the cluster, and removed nodes that still hold replicas or vote in the system group. */
export function listedMembers({
  nodes,
  connected,
  metadata,
}: Pick<Membership, "nodes" | "connected" | "metadata">): readonly KnownNode[] {
  const isLeaving = (id: NodeId): boolean =>
    metadata.nodes[id]?.state === "removed" &&
    (metadata.systemVoters.includes(id) || metadata.shards.some((set) => isReplicaNode(set, id)));
  return connected.filter(({ id }) => nodes.some((node) => node.id === id) || isLeaving(id));
}

/**
 * Asks the other live members for their status, and replies when all have answered or the deadline has
 * passed. The id of each request is the member's index in the list.
 */
export class StatusCollector implements ReplySink {
  readonly #members: readonly ClusterMember[];
  readonly #sets: readonly GroupPlacement[];
  readonly #replicas: number;
  readonly #levels: Pick<ClusterStatus, "featureLevel" | "upgrade">;
  readonly #requirements: ClusterRequirements;
  readonly #backupMs: number | undefined;
  readonly #removedNodes: number;
  readonly #splitting: ClusterStatus["splitting"];
  readonly #outlook: (heldOf: (node: NodeId) => Held | undefined) => MoveOutlook;
  readonly #statuses: (NodeStatus | undefined)[];
  readonly #errors: (string | undefined)[];
  readonly #sink: ReplySink;
  readonly #requestId: number;
  readonly #timer: Timer;
  readonly #isRemoved: boolean;
  #missing: number;
  #answered = false;

  constructor(deps: {
    readonly clock: Clock;
    readonly network: Pick<PeerNetwork, "forward">;
    readonly members: readonly ClusterMember[];
    /** By shard. */
    readonly sets: readonly GroupPlacement[];
    /** The number of voters that each shard should have. */
    readonly replicas: number;
    /** `heldOf` returns the load of the nodes that have answered. */
    readonly outlook: (heldOf: (node: NodeId) => Held | undefined) => MoveOutlook;
    readonly own: NodeStatus;
    readonly isRemoved: boolean;
    readonly levels: Pick<ClusterStatus, "featureLevel" | "upgrade">;
    readonly requirements: ClusterRequirements;
    readonly backupMs?: number | undefined;
    readonly removedNodes?: number;
    readonly splitting: ClusterStatus["splitting"];
    readonly deadlineMs: number;
    readonly sink: ReplySink;
    readonly requestId: number;
  }) {
    const { members, own, network } = deps;
    this.#members = members;
    this.#sets = deps.sets;
    this.#replicas = deps.replicas;
    this.#levels = deps.levels;
    this.#requirements = deps.requirements;
    this.#backupMs = deps.backupMs;
    this.#removedNodes = deps.removedNodes ?? 0;
    this.#splitting = deps.splitting;
    this.#outlook = deps.outlook;
    this.#statuses = members.map((member) => (member.id === own.id ? own : undefined));
    this.#errors = members.map(({ state }) => (isGone(state) ? GONE[state] : undefined));
    this.#sink = deps.sink;
    this.#requestId = deps.requestId;
    this.#isRemoved = deps.isRemoved;
    this.#missing = members.length;
    this.#timer = runningTimeout(deps.clock, deps.deadlineMs, () => this.#answer());
    // Gossip may learn of a restart only after the node has connected again.
    const isHeard = (node: NodeId): boolean =>
      own.peers.some(
        ({ id, connected, lastHeardMs }) =>
          id === node && connected && lastHeardMs !== null && lastHeardMs < deps.deadlineMs,
      );
    for (const [index, member] of members.entries()) {
      if (member.id === own.id || (isGone(member.state) && !isHeard(member.id))) this.#arrived();
      else network.forward(member.id, { kind: "status", scope: "node" }, this, index);
    }
  }

  reply(index: number, response: ClientResponse): void {
    if (response.kind === "nodeStatus") this.#statuses[index] = response.status;
    else if (response.kind === "error") this.#errors[index] ??= response.message;
    this.#arrived();
  }

  #arrived(): void {
    this.#missing--;
    if (this.#missing === 0) this.#answer();
  }

  #answer(): void {
    if (this.#answered) return;
    this.#answered = true;
    this.#timer.cancel();
    // The members disconnect a removed node before it exits. It would then report their shards as
    // unavailable, from outdated replicas.
    const isSilent = ({ state }: ClusterMember, index: number): boolean =>
      !isGone(state) && this.#statuses[index] === undefined;
    if (this.#isRemoved && this.#members.some(isSilent)) {
      this.#sink.reply(this.#requestId, LEAVING);
      return;
    }
    const outlook = this.#outlook((node) => {
      const status = this.#statuses.find((one) => one?.id === node);
      return status === undefined ? undefined : heldBy(status);
    });
    const status = clusterStatus(
      this.#members,
      this.#statuses,
      this.#errors,
      this.#sets,
      this.#replicas,
      outlook,
    );
    this.#sink.reply(this.#requestId, {
      kind: "clusterStatus",
      status: {
        ...status,
        ...this.#levels,
        requirements: this.#requirements,
        ...(this.#backupMs !== undefined && { backupMs: this.#backupMs }),
        ...(this.#removedNodes > 0 && { removedNodes: this.#removedNodes }),
        ...(this.#splitting && { splitting: this.#splitting }),
      },
    });
  }
}

const GONE = { dead: "the node is down", left: "the node was stopped" } as const;

function isGone(state: MemberState): state is keyof typeof GONE {
  return state in GONE;
}

/** Combines the answers of the members. A member without an answer counts as unknown. */
export function clusterStatus(
  members: readonly ClusterMember[],
  statuses: readonly (NodeStatus | undefined)[],
  errors: readonly (string | undefined)[],
  sets: readonly GroupPlacement[],
  replicas: number,
  outlook: MoveOutlook,
): Omit<ClusterStatus, "featureLevel" | "upgrade" | "requirements"> {
  const answered = statuses.filter((status) => status !== undefined);
  const rows = new Map(
    answered.map(({ id, shards }) => [id, new Map(shards.map((row) => [row.shard, row]))]),
  );
  const groups: GroupView[] = [];
  for (const {
    shards: { first },
  } of sets)
    groups.push(groups[first] ?? groupView(first, rows));
  const shards = sets.map((set, shard) => ({
    ...shardRow(set.shards, shard),
    ...shardSummary(members, groups[shard]!),
    copies: learnersOf(set),
  }));
  const served = shards.filter((shard) => shard.leader !== null).length;
  return {
    clusterId: answered.find((status) => status.clusterId !== "")?.clusterId ?? "",
    nodes: members.map((member, index) => ({
      id: member.id,
      address: member.address,
      state: statuses[index] !== undefined && isGone(member.state) ? "alive" : member.state,
      standing: member.standing,
      ...(member.replaces && { replaces: member.replaces }),
      lastSeenMs: statuses[index] !== undefined ? 0 : lastSeenMs(member.id, answered),
      load: member.load ?? null,
      status: statuses[index] ?? null,
      error: statuses[index] !== undefined ? null : (errors[index] ?? "no response in time"),
      ...(member.isPausing && statuses[index] === undefined && { isPausing: true }),
    })),
    shards,
    moves: movesOf(sets, shards, answered),
    outlook,
    redundancy: redundancyOf(
      replicas,
      groups,
      groupView(SYSTEM_SHARD, rows),
      answered.filter(({ readOnly }) => readOnly).map(({ id }) => id),
      answered.filter(isDamaged).map(({ id }) => id),
    ),
    available: shards.length === 0 ? 0 : served / shards.length,
  };
}

/** The leader of a group is the node that claims the highest term, if it reaches a majority. */
function groupView(shard: number, rows: ReadonlyMap<NodeId, ReadonlyMap<number, ShardStatus>>): GroupView {
  const views = new Map<NodeId, ShardStatus>();
  for (const [node, byShard] of rows) {
    const view = byShard.get(shard);
    if (view !== undefined) views.set(node, view);
  }
  let claimant: { readonly id: NodeId; readonly view: ShardStatus } | undefined;
  for (const [id, view] of views) {
    if (view.role === "leader" && (claimant === undefined || view.term > claimant.view.term))
      claimant = { id, view };
  }
  const isServed = claimant !== undefined && reachesQuorum(claimant.id, claimant.view);
  return {
    view: claimant?.view ?? [...views.values()].sort((a, b) => b.commitIndex - a.commitIndex)[0],
    claimant: claimant?.id,
    leader: isServed ? claimant!.id : undefined,
    holders: new Map([...views].map(([id, { lastIndex }]) => [id, lastIndex])),
  };
}

function shardSummary(
  members: readonly ClusterMember[],
  { view, claimant, leader, holders: answered }: GroupView,
): Omit<ClusterStatus["shards"][number], "shard" | "copies"> {
  // No replica has answered.
  if (view === undefined) return { leader: null, term: 0, commitIndex: 0, appliedIndex: 0, lag: [] };
  const holders = members.filter(({ id }) => holds(view, id));
  return {
    leader: leader ?? null,
    term: view.term,
    commitIndex: view.commitIndex,
    appliedIndex: view.appliedIndex,
    lag: holders.map(({ id }) => {
      const replica = view.replicas.find(({ node }) => node === id);
      // A leader does not know the log of a member that has been silent since the election.
      const isHeardOf = replica !== undefined && (replica.active || replica.matchIndex > 0);
      const matched = isHeardOf ? replica.matchIndex : undefined;
      const reachedIndex = claimant === undefined || id === claimant ? answered.get(id) : matched;
      return {
        node: id,
        entries: reachedIndex === undefined ? null : Math.max(0, view.lastIndex - reachedIndex),
      };
    }),
  };
}

function holds({ voters, outgoing, learners }: ShardStatus, node: NodeId): boolean {
  return voters.includes(node) || outgoing.includes(node) || learners.includes(node);
}

/** Whether a leader hears a majority of the voters; in a joint configuration, of both sets. */
function reachesQuorum(id: NodeId, view: ShardStatus): boolean {
  return hasMajority(
    view,
    (node) => node === id || view.replicas.some((one) => one.node === node && one.active),
  );
}

function lastSeenMs(id: NodeId, answered: readonly NodeStatus[]): number | null {
  const seen = answered.flatMap((status) =>
    status.peers.filter((peer) => peer.id === id).map((peer) => peer.lastHeardMs),
  );
  const known = seen.filter((ms) => ms !== null);
  return known.length === 0 ? null : Math.min(...known);
}
