/**
 * The cluster in the terms of Redis Cluster: ranges of slots, lines of CLUSTER NODES, and the state of nodes.
 */
import type { NodeId } from "../../../../protocol/ids.ts";
import { SLOTS } from "../../../../protocol/limits.ts";
import type { PeerStatus, ShardPlace, ShardStatus, Topology } from "../../../../protocol/messages.ts";
import type { ExternalAddresses } from "../../../lib/address.ts";
import { type NodeHealth, sentinelView } from "../sentinel/sentinel-view.ts";
import type { ClusterMap, RedirectMode } from "./cluster-map.ts";

/**
 * The cluster as CLUSTER describes it: each node has one role there, since cluster clients scan all masters,
 * and read from all replicas.
 *
 * - In mode `forward` every node serves everything. One node is the master of all slots, and the others are
 *   its replicas. That node is `spreadMaster` if Sentinel spreads its clients.
 * - In mode `moved` the nodes that lead a shard are masters. Only nodes that lead none are replicas.
 */
export function clientView(
  topology: Topology,
  redirect: RedirectMode,
  self: NodeId,
  health: NodeHealth,
  spreadMaster?: NodeId,
): Topology {
  if (redirect === "forward") {
    const leader = spreadMaster ?? commonMaster(topology, health) ?? self;
    const replicas = topology.nodes.filter(({ id, isUp }) => isUp || id === self).map(({ id }) => id);
    return { ...topology, shards: [{ leader, term: epochOf(topology, leader), replicas, copies: [] }] };
  }
  const leaders = topology.shards.map(leaderOf);
  const shards = topology.shards.map((place, shard) => ({
    ...place,
    leader: leaders[shard]!,
    replicas: place.replicas.filter((node) => node === leaders[shard] || !leaders.includes(node)),
  }));
  return { ...topology, shards };
}

/**
 * The master that all nodes name, because clients such as Nchan compare their answers. It is Sentinel's
 * master, or the first responsive node until a leader is elected: a client gets no MOVED, so it would stay on
 * a master that hangs. `undefined` if this node reaches no majority.
 */
function commonMaster(topology: Topology, { isUp, isSilent }: NodeHealth): NodeId | undefined {
  const responds = (node: NodeId): boolean => isUp(node) && !isSilent(node);
  const { master, available } = sentinelView(topology, { isUp: responds, isSilent });
  return (master ?? available[0])?.id;
}

/**
 * For a shard without a leader, its first replica: some clients fail if a slot has no master, and Redis, too,
 * keeps naming a master that has failed. `null` only if no replica is known.
 */
function leaderOf({ leader, replicas }: ShardPlace): NodeId | null {
  return leader ?? replicas[0] ?? null;
}

/** Adjacent slots with the same leader and the same other replicas. */
export interface SlotRange {
  readonly first: number;
  readonly last: number;
  /** `null` only if no replica is known. */
  readonly leader: NodeId | null;
  /** The other replicas. */
  readonly followers: readonly NodeId[];
}

/** All slots in order, in the fewest ranges. */
export function slotRanges({ shards }: Pick<Topology, "shards">): readonly SlotRange[] {
  const ranges: SlotRange[] = [];
  for (const [shard, place] of shards.entries()) {
    const last = firstSlot(shard + 1, shards.length) - 1;
    const before = ranges.at(-1);
    const leader = leaderOf(place);
    const followers = place.replicas.filter((node) => node !== leader);
    if (before !== undefined && hasSameNodes(before, leader, followers)) {
      ranges[ranges.length - 1] = { ...before, last };
    } else {
      ranges.push({ first: firstSlot(shard, shards.length), last, leader, followers });
    }
  }
  return ranges;
}

/** The ranges grouped by leader and followers. Redis calls such a group a shard. */
export function rangesByHolders(topology: Pick<Topology, "shards">): readonly (readonly SlotRange[])[] {
  const groups = new Map<string, SlotRange[]>();
  for (const range of slotRanges(topology)) {
    const holders = [range.leader ?? "", ...range.followers].join(" ");
    const group = groups.get(holders);
    if (group === undefined) groups.set(holders, [range]);
    else group.push(range);
  }
  return [...groups.values()];
}

/** What this node knows of the cluster. */
export interface ClusterView {
  readonly cluster: Pick<ClusterMap, "self" | "hexId" | "endpointOf">;
  readonly topology: Topology;
  readonly peers: readonly PeerStatus[];
  readonly wallMs: number;
  readonly external?: ExternalAddresses | undefined;
}

/**
 * The line of `node` in CLUSTER NODES. A replica names the master that it shares most slots with. A master's
 * epoch is the highest term in which it leads a shard.
 */
export function nodeLine({ cluster, topology, peers, wallMs, external }: ClusterView, node: NodeId): string {
  const endpoint = cluster.endpointOf(node, external);
  const isSelf = node === cluster.self;
  const peer = peers.find(({ id }) => id === node);
  const isConnected = isSelf || peer?.connected === true;
  const heardMs = isSelf ? wallMs : peer?.lastHeardMs == null ? 0 : wallMs - peer.lastHeardMs;
  const ranges = slotRanges(topology);
  const master = masterOf(ranges, node);
  const role = master === undefined ? "master" : "slave";
  const slots = ranges
    .filter(({ leader }) => leader === node)
    .map(({ first, last }) => (first === last ? String(first) : `${first}-${last}`));
  return [
    cluster.hexId(node),
    // Nodes and clients use the same port.
    endpoint === undefined ? ":0@0" : `${endpoint.host}:${endpoint.port}@${endpoint.port}`,
    isSelf ? `myself,${role}` : `${role}${failFlag(peer)}`,
    master === undefined ? "-" : cluster.hexId(master),
    0,
    Math.round(heardMs),
    epochOf(topology, node),
    isConnected ? "connected" : "disconnected",
    ...slots,
  ].join(" ");
}

/** The leader of most slots that `node` follows; `undefined` if it leads some, or follows none. */
function masterOf(ranges: readonly SlotRange[], node: NodeId): NodeId | undefined {
  const shared = new Map<NodeId, number>();
  for (const { first, last, leader, followers } of ranges) {
    if (leader === node) return undefined;
    if (leader !== null && followers.includes(node)) {
      shared.set(leader, (shared.get(leader) ?? 0) + last - first + 1);
    }
  }
  return [...shared].sort(([, a], [, b]) => b - a)[0]?.[0];
}

/** The flag for a node that this node suspects (`fail?`) or that the cluster has declared dead (`fail`). */
function failFlag(peer: PeerStatus | undefined): string {
  if (peer?.state === "dead" || peer?.state === "left") return ",fail";
  return peer?.connected === true && peer.state === "alive" ? "" : ",fail?";
}

/**
 * The `health` of `node` in CLUSTER SHARDS: `fail` once the cluster has declared it dead, `loading` while it
 * receives its copy of the shard. `replica` is this node's replica of the shard, if it has one, and tells how
 * far `node` is. `copies` are the nodes that permanently keep a copy without a vote: they are loading until
 * they have received something.
 */
export function healthOf(
  { cluster, peers }: Pick<ClusterView, "cluster" | "peers">,
  node: NodeId,
  replica: Pick<ShardStatus, "learners" | "replicas" | "appliedIndex"> | undefined,
  copies: ShardPlace["copies"],
): "online" | "loading" | "fail" {
  const state = node === cluster.self ? "alive" : peers.find(({ id }) => id === node)?.state;
  if (state === undefined || state === "dead" || state === "left") return "fail";
  if (replica?.learners.includes(node) !== true) return "online";
  if (!copies.includes(node)) return "loading";
  const matchIndex = replica.replicas.find((one) => one.node === node)?.matchIndex;
  const receivedIndex = node === cluster.self ? replica.appliedIndex : matchIndex;
  return receivedIndex === 0 ? "loading" : "online";
}

/** The fields of CLUSTER INFO that have a counterpart here. `view` is the `clientView` of the topology. */
export function clusterInfoText(self: NodeId, { shards, nodes }: Topology, view: Topology): string {
  const led = shards.filter(({ leader }) => leader !== null);
  const slotsOf = (count: number): number => Math.round((count * SLOTS) / shards.length);
  const terms = shards.map(({ term }) => term);
  const fields: readonly (readonly [string, string | number])[] = [
    ["cluster_state", led.length === shards.length ? "ok" : "fail"],
    ["cluster_slots_assigned", SLOTS],
    ["cluster_slots_ok", slotsOf(led.length)],
    ["cluster_slots_pfail", 0],
    ["cluster_slots_fail", slotsOf(shards.length - led.length)],
    ["cluster_known_nodes", nodes.length],
    ["cluster_size", new Set(view.shards.flatMap(({ leader }) => leader ?? [])).size],
    ["cluster_current_epoch", Math.max(0, ...terms)],
    ["cluster_my_epoch", epochOf({ shards }, self)],
  ];
  return fields.map(([name, value]) => `${name}:${value}\r\n`).join("");
}

function epochOf({ shards }: Pick<Topology, "shards">, node: NodeId): number {
  return Math.max(0, ...shards.filter(({ leader }) => leader === node).map(({ term }) => term));
}

function hasSameNodes(range: SlotRange, leader: NodeId | null, followers: readonly NodeId[]): boolean {
  return (
    range.leader === leader &&
    range.followers.length === followers.length &&
    range.followers.every((node, i) => node === followers[i])
  );
}

function firstSlot(shard: number, shards: number): number {
  return Math.ceil((shard * SLOTS) / shards);
}
