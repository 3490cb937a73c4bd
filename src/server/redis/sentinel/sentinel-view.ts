/**
 * The cluster as a Redis Sentinel would describe it: one master, and the other nodes as both replicas and
 * sentinels.
 */

import type { NodeId } from "../../../../protocol/ids.ts";
import type { ShardPlace, Topology, TopologyNode } from "../../../../protocol/messages.ts";
import type { ExternalAddresses } from "../../../lib/address.ts";
import { masterFor } from "./master-for.ts";

export interface NodeHealth {
  /** Whether a node is this one, or is connected and not known to be dead. */
  readonly isUp: (node: NodeId) => boolean;
  /**
   * Whether nothing was heard from a node for an election timeout. It may hang, although it still counts as
   * up.
   */
  readonly isSilent: (node: NodeId) => boolean;
}

export interface SentinelView {
  /**
   * The node that clients should use. `undefined` during an election, and while this node is starting or cut
   * off.
   */
  readonly master: TopologyNode | undefined;
  /**
   * Set if clients are spread: the nodes that are named to them. `master` and `replicas` then differ between
   * clients, and `viewFor` fills them in.
   */
  readonly masters?: readonly TopologyNode[];
  /** The nodes that may hang. Their clients wait for an answer. */
  readonly doubted?: ReadonlySet<NodeId>;
  /** A master is expected soon. */
  readonly isElecting: boolean;
  /** The nodes that clients may use, including the master. */
  readonly available: readonly TopologyNode[];
  /**
   * Empty without a master. A single node is its own replica, so that clients that read from replicas work
   * with it too.
   */
  readonly replicas: readonly TopologyNode[];
  /** All nodes that are not leaving the cluster, whether they are up or not. */
  readonly members: readonly TopologyNode[];
  /** The Raft term of the first group that has a majority. */
  readonly epoch: number;
}

/**
 * The view with one master for all clients. Any node could be the master. The leader of the first group is
 * chosen because it saves a hop, because all nodes agree on it, and because its election shows that it
 * reaches a majority. Groups without a reachable majority are skipped.
 */
export function sentinelView(topology: Topology | undefined, { isUp, isSilent }: NodeHealth): SentinelView {
  const members = topology?.nodes.filter(({ standing }) => standing === "member") ?? [];
  const place = topology?.shards.find((shard) => reachesMajority(shard, isUp));
  const available = place === undefined ? [] : members.filter(({ id }) => isUp(id));
  const responsive = available.filter(({ id }) => !isSilent(id));
  const leader = place?.leader ?? undefined;
  const hasLeader = leader !== undefined && isUp(leader);
  // A draining node may lead until its replicas have moved.
  const master = hasLeader ? (available.find(({ id }) => id === leader) ?? available[0]) : undefined;
  const others = responsive.filter((node) => node !== master);
  const replicas = master === undefined ? [] : others.length > 0 ? others : [master];
  const isElecting = place !== undefined && !hasLeader;
  return { master, isElecting, available, replicas, members, epoch: place?.term ?? 0 };
}

/** The view of the client at `remote`. */
export function viewFor(view: SentinelView, remote: string): SentinelView {
  const { masters = [], doubted } = view;
  const master = masterFor(masters, remote);
  if (master === undefined) return view;
  if (doubted?.has(master.id)) return { ...view, isElecting: true };
  const others = view.available.filter((node) => node !== master);
  return { ...view, master, replicas: others.length > 0 ? others : [master] };
}

function reachesMajority({ replicas, copies }: ShardPlace, isUp: (node: NodeId) => boolean): boolean {
  const voters = replicas.filter((node) => !copies.includes(node));
  return 2 * voters.filter(isUp).length > voters.length;
}

/** The node with the address at which a client reaches it. */
export function seenBy(node: TopologyNode, external: ExternalAddresses | undefined): TopologyNode {
  const address = external?.get(node.address);
  return address === undefined ? node : { ...node, address };
}
