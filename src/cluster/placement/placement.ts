/** Combines the metadata of the system group with what gossip knows of the nodes: the input of placement. */

import { onePerShard, shardRow } from "../../../protocol/client/shard-rows.ts";
import { type NodeId, nodeId } from "../../../protocol/ids.ts";
import type { ClientResponse, MoveOutlook, PlacementStatus, SplitGroup } from "../../../protocol/messages.ts";
import type { NodeLoad } from "../../../protocol/peer/gossip-messages.ts";
import type { GossipView } from "../../../protocol/peer/gossip-view.ts";
import type { Configuration } from "../../../protocol/peer/peer-messages.ts";
import { evenRangeOf, widthOf } from "../../../protocol/shard-range.ts";
import type { Clock, Log } from "../../env/env.ts";
import { withoutReplaced } from "../../health/replacements.ts";
import { parseAddress } from "../../lib/address.ts";
import type { RingNode } from "../../placement/failure-domains.ts";
import { groupCountFor } from "../../placement/group-count.ts";
import { placeGroups, ringOwnership } from "../../placement/place-groups.ts";
import { isEligible } from "../../placement/placement-node.ts";
import { type ActiveMove, type MoveLimits, type PlanNode, reportOf } from "../../placement/plan.ts";
import { NO_MEMBERS } from "../../raft/configuration.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import { type ClusterSettings, weightOf } from "../../settings/cluster-settings.ts";
import type { Membership, PlacedNode } from "../membership/membership.ts";
import {
  type ClusterMetadata,
  currentSettings,
  groupsOf,
  isReplicaNode,
  type SystemCommand,
} from "../system/cluster-metadata.ts";
import { leaderPriorityOf } from "../system/leader-priority.ts";
import { encodeSystemCommand } from "../system/system-encoding.ts";
import type { Proposal } from "../system/system-requests.ts";
import { PlacementDriver, type PlacementInput } from "./placement-driver.ts";
import { SplitDriver } from "./split-driver.ts";
import { splitChoice } from "./split-policy.ts";
import { decideSplit } from "./split-request.ts";

export interface FactSources {
  /** What gossip knows of the nodes. Its times are on the clock of `nowMs`. */
  readonly heard: Pick<GossipView, "stateOf" | "deadSinceMs"> & {
    loadOf(node: NodeId): Pick<NodeLoad, "shards" | "dataBytes"> | undefined;
  };
  readonly nowMs: number;
  /** A node's replicas are rebuilt elsewhere after it has been down this long. */
  readonly lostAfterMs: number;
  /** The nodes that a recovery has shut out. */
  readonly lost?: ReadonlySet<NodeId>;
}

/** The placement of replicas, as one node sees it. */
export interface Placement {
  /** Moves replicas while this node leads the system group. */
  readonly driver: PlacementDriver;
  /** Splits groups while this node leads the system group. */
  readonly splits: SplitDriver;
  /** Decides on an operator's request, which expires after `timeoutMs`. */
  decideSplit(request: SplitGroup, timeoutMs: number): ClientResponse | Proposal;
  /** The input of placement, without the members of the system group. */
  view(): PlacementInput;
  /** The current and the planned moves. */
  status(): PlacementStatus;
  /** The totals of all moves. Where `loadOf` knows the load of a node, it is more precise than gossip. */
  outlook(loadOf: FactSources["heard"]["loadOf"]): MoveOutlook;
}

export function createPlacement(
  deps: {
    readonly host: Pick<ReplicaHost, "systemReplica">;
    readonly membership: Pick<Membership, "metadata" | "lost">;
    readonly clock: Pick<Clock, "nowMs" | "wallMs">;
    /** True for this node too. */
    readonly isConnected: (node: NodeId) => boolean;
    readonly log: Pick<Log, "info">;
    readonly limits: MoveLimits;
  } & Pick<FactSources, "heard" | "lostAfterMs">,
): Placement {
  const { host, membership, clock, log, limits } = deps;
  const propose = (command: SystemCommand) => host.systemReplica.proposeRaw(encodeSystemCommand(command));
  const sources = () => ({ ...deps, nowMs: clock.nowMs(), lost: membership.lost });
  const firstShardOf = (groupIndex: number) => groupsOf(membership.metadata.shards)[groupIndex]!.shards.first;
  const isLeading = () => host.systemReplica.isLeader && membership.metadata.clusterId !== "";
  const isResponsive = (node: NodeId) => deps.isConnected(node) && deps.heard.stateOf(node) === "alive";
  const driver = new PlacementDriver({
    limits,
    nowMs: () => clock.nowMs(),
    metadata: () =>
      isLeading() ? placementInput(membership.metadata, host.systemReplica.members, sources()) : undefined,
    proposeReplicas: (changes) =>
      propose({
        kind: "changeReplicas",
        changes: changes.map(({ groupIndex, ...change }) => ({ ...change, shard: firstShardOf(groupIndex) })),
      }),
    proposeSystemVoters: (voters) => propose({ kind: "systemVoters", voters }),
    onWithdrawn: ({ groupIndex, add: voter, remove: newcomer }) => {
      log.info("withdraws a change of voters that can't be completed", {
        shard: firstShardOf(groupIndex),
        voter,
        newcomer,
      });
    },
  });
  return {
    driver,
    splits: new SplitDriver({
      clock,
      log,
      propose,
      isResponsive: (node) => isResponsive(node) && !membership.metadata.damagedNodes?.includes(node),
      metadata: () => (isLeading() ? membership.metadata : undefined),
      isApplied: () => host.systemReplica.appliedIndex === host.systemReplica.status().lastIndex,
    }),
    decideSplit: (request, timeoutMs) =>
      decideSplit({ membership, isResponsive, deadlineMs: Math.ceil(clock.wallMs() + timeoutMs) }, request),
    view: () => placementInput(membership.metadata, NO_MEMBERS, sources()),
    status: () => placementStatus(membership.metadata, sources(), limits),
    outlook: (loadOf) => {
      const { heard } = deps;
      const known = {
        stateOf: (node: NodeId) => heard.stateOf(node),
        deadSinceMs: (node: NodeId) => heard.deadSinceMs(node),
        loadOf: (node: NodeId) => loadOf(node) ?? heard.loadOf(node),
      };
      return moveOutlook(membership.metadata, { ...sources(), heard: known }, limits);
    },
  };
}

/** The current and the planned moves. They follow from the metadata, so any node can list them. */
export function placementStatus(
  metadata: ClusterMetadata,
  sources: FactSources,
  limits: MoveLimits,
): PlacementStatus {
  const driven = placementInput(metadata, NO_MEMBERS, sources);
  const { underWay, toCome, estimate } = reportOf(driven, limits);
  const members = driven.nodes.filter(({ isLeaving }) => !isLeaving);
  const owned = ringOwnership(members, metadata.settings.virtualNodes);
  const { spares } = splitChoice(metadata, (id) => healthOf(id, sources) === "up");
  const told = ({ groupIndex, add, remove, bytes }: ActiveMove, reason: string | null) => {
    const range = driven.groups[groupIndex]!.range!;
    return {
      ...shardRow(range),
      add: add ?? null,
      remove: remove ?? null,
      bytes: bytes / widthOf(range),
      reason,
    };
  };
  return {
    nodes: driven.nodes.map(({ id }) => ({ id, state: metadata.nodes[id]!.state, ring: owned.get(id) ?? 0 })),
    underWay: onePerShard(underWay.map((move) => told(move, null))),
    toCome: onePerShard(toCome.map((move) => told(move, move.reason))),
    bytes: estimate.bytes,
    seconds: estimate.seconds,
    ...(driven.isSplitting && { isSplitting: true }),
    ...(spares.length > 0 && { spares }),
  };
}

/** The totals of all moves. */
export function moveOutlook(
  metadata: ClusterMetadata,
  sources: FactSources,
  limits: MoveLimits,
): MoveOutlook {
  const view = placementInput(metadata, NO_MEMBERS, sources);
  const { underWay, toCome, estimate } = reportOf(view, limits);
  const countShards = (moves: readonly ActiveMove[]) =>
    moves.reduce((sum, { groupIndex }) => sum + widthOf(view.groups[groupIndex]!.range!), 0);
  return {
    underWay: countShards(underWay),
    toCome: countShards(toCome),
    bytes: estimate.bytes,
    seconds: estimate.seconds,
  };
}

/** A node on the hash ring. Without a label `host`, its address says on which host it runs. */
export function ringNode({ id, address, labels }: PlacedNode): RingNode {
  const host = labels.host ?? parseAddress(address)?.host ?? id;
  return { id, host, zone: labels.zone ?? "", weight: weightOf(labels) ?? 1 };
}

/** The first replica sets of a new cluster of `nodes`. */
export function initialReplicaSets(
  nodes: readonly PlacedNode[],
  settings: ClusterSettings,
): readonly (readonly NodeId[])[] {
  const { groups = settings.shards } = settings;
  const count = groups === "auto" ? groupCountFor(nodes.length, settings) : groups;
  const widths: number[] = [];
  for (let first = 0; first < settings.shards; first += widths.at(-1)!)
    widths.push(widthOf(evenRangeOf(first, settings.shards, count)));
  return placeGroups(count, nodes.map(ringNode), { ...settings, widths });
}

/** The input of placement. `system` are the members of the system group. */
export function placementInput(
  metadata: ClusterMetadata,
  system: Configuration,
  sources: FactSources,
): PlacementInput {
  const { version, nodes, shards, systemVoters } = metadata;
  const ids = Object.keys(nodes).map(nodeId);
  // Removed nodes without replicas do not matter any more.
  const isRemoved = (id: NodeId) => nodes[id]!.state === "removed";
  const isHeld = (id: NodeId) => systemVoters.includes(id) || shards.some((set) => isReplicaNode(set, id));
  const concerned = ids.filter((id) => !isRemoved(id) || isHeld(id));
  const bytes = new Map(concerned.map((id) => [id, bytesPerShard(id, sources)]));
  const planned = concerned.map(
    (id): PlanNode => ({
      ...ringNode({ id, ...nodes[id]! }),
      priority: leaderPriorityOf(metadata, id),
      isLeaving: nodes[id]!.state !== "member",
      replacement: nodes[id]!.successor === "" ? undefined : nodes[id]!.successor,
      health: healthOf(id, sources),
    }),
  );
  return {
    version,
    nodes: withReplacements(planned, nodes, currentSettings(metadata).replicas),
    groups: groupsOf(shards).map(({ shards: range, desiredVoters, desiredLearners, current, version }) => {
      return {
        range,
        desiredVoters,
        desiredLearners,
        current,
        version,
        bytes: widthOf(range) * Math.max(0, ...current.voters.map((id) => bytes.get(id) ?? 0)),
      };
    }),
    ring: { ...currentSettings(metadata), widths: groupsOf(shards).map((set) => widthOf(set.shards)) },
    isSplitting: splitChoice(metadata, (id) => healthOf(id, sources) === "up").due.length > 0,
    systemVoters,
    systemMembers: system,
  };
}

/**
 * Of a node and the one that it has joined to replace, only one gets replicas: the new node, unless it is
 * lost or leaving. Both do if lost nodes leave too few others.
 */
function withReplacements(
  nodes: readonly PlanNode[],
  facts: ClusterMetadata["nodes"],
  replicas: number,
): PlanNode[] {
  const members = nodes.filter(({ isLeaving }) => !isLeaving).map(({ id }) => ({ id, ...facts[id]! }));
  // A cluster with fewer nodes than `replicas` must not gain a voter: a single node would become a pair,
  // which needs both nodes for a majority.
  let spares = nodes.filter(isEligible).length - Math.min(replicas, withoutReplaced(members).length);
  const successors = new Map<NodeId, NodeId>();
  for (const node of nodes) {
    const { replaces } = facts[node.id]!;
    const old = replaces && nodes.find(({ id }) => id === replaces);
    if (!old || (isEligible(node) && isEligible(old) && spares-- <= 0)) continue;
    if (isEligible(node)) successors.set(old.id, node.id);
    else if (isEligible(old)) successors.set(node.id, old.id);
  }
  return nodes.map((node) => {
    const successor = successors.get(node.id);
    return successor === undefined
      ? node
      : { ...node, isLeaving: true, replacement: node.replacement ?? successor };
  });
}

/** A suspected node counts as up: it often refutes the suspicion. */
function healthOf(id: NodeId, { heard, nowMs, lostAfterMs, lost }: FactSources): PlanNode["health"] {
  if (lost?.has(id) === true) return "lost";
  const state = heard.stateOf(id);
  if (state === "alive" || state === "suspect") return "up";
  const sinceMs = heard.deadSinceMs(id);
  return sinceMs !== undefined && nowMs - sinceMs >= lostAfterMs ? "lost" : "down";
}

/** The average size of the node's shards: gossip carries only their total. */
function bytesPerShard(id: NodeId, { heard }: FactSources): number {
  const load = heard.loadOf(id);
  return load === undefined || load.shards === 0 ? 0 : Math.round(load.dataBytes / load.shards);
}
