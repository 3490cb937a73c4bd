/** What a node tells clients and new members about the layout of its cluster. */

import { SHARDS_MAX } from "../limits.ts";
import {
  boolean,
  dictionary,
  list,
  node,
  nullable,
  number,
  oneOf,
  optional,
  type RecordOf,
  record,
  text,
  whole,
} from "../schema.ts";
import { type DefaultOptions, type SizeLimit, sizeLimitSchema } from "./keyspaces.ts";

/** `draining`: the node's replicas move to other nodes; `removed`: it left the cluster forever. */
export type NodeStanding = (typeof NODE_STANDINGS)[number];
export const NODE_STANDINGS = ["member", "draining", "removed"] as const;

export interface TopologyNode extends RecordOf<typeof topologyNode> {}
const topologyNode = {
  id: node,
  address: text,
  /** Its failure domains, for example `host` and `zone`. */
  labels: dictionary(text, text),
  standing: oneOf(...NODE_STANDINGS),
  /** Whether gossip says that it is up. A suspected node counts as up. */
  isUp: boolean,
};

export interface ShardPlace extends RecordOf<typeof shardPlace> {}
const shardPlace = {
  /** The leader, if the answering node knows it. */
  leader: nullable(node),
  /** The leader's term. Of two different leaders, the one with the higher term is newer. */
  term: number,
  /** The nodes that hold its data, the leader included; sorted. */
  replicas: list(node),
  /**
   * The nodes that should have a learner; sorted. Those among `replicas` serve stale reads and never lead.
   */
  copies: list(node),
};

export interface Topology extends RecordOf<typeof topology> {}
const topology = {
  /** The first shard of each Raft group, in ascending order. Missing: each shard has its own group. */
  groups: optional(list(whole(0, SHARDS_MAX - 1))),
  /**
   * The version of the nodes and replica sets. It grows with each change of them, but not with a new leader.
   */
  version: number,
  /** A digest of everything else, leaders included: equal numbers mean equal topologies, on any node. */
  view: number,
  clusterId: text,
  /** The cluster's time when a node sent this, in milliseconds since the Unix epoch. */
  timeMs: optional(number),
  /** The feature level of the cluster. */
  featureLevel: optional(number),
  /** The lowest `--step-mib` of the members. */
  stepMib: optional(number),
  /**
   * The size limit of the default keyspace, which is in no list of keyspaces. Missing if it has none. Like
   * the time, it is no part of `view`.
   */
  defaultLimit: optional<SizeLimit | undefined>(sizeLimitSchema),
  /** Likewise, whether the default keyspace has the option `redeliver`. */
  defaultRedeliver: optional<boolean | undefined>(boolean),
  nodes: list(record<TopologyNode>(topologyNode)),
  /**
   * By shard. The number of shards never changes. Shard `s` of `n` holds the slots [s·16384/n,
   * (s+1)·16384/n).
   */
  shards: list(record<ShardPlace>(shardPlace)),
};
export const topologySchema = record<Topology>(topology);

export function defaultOptionsOf({ defaultLimit, defaultRedeliver }: Topology): DefaultOptions {
  return { limit: defaultLimit, redeliver: defaultRedeliver };
}

/** What a new member needs to know about its cluster. */
export interface JoinedCluster extends RecordOf<typeof joinedCluster> {}
const joinedCluster = {
  clusterId: text,
  shards: whole(1, SHARDS_MAX),
  /** The number at the cluster's creation, which the hellos of all nodes must state. */
  replicas: whole(1, 65_535),
  virtualNodes: whole(1, 65_535),
  nodes: list(record({ id: node, address: text })),
  /** The requirements that the new member inherits. */
  requires: list(text),
  /**
   * For the operator: whether the cluster will split, and whether the new member gets replicas.
   */
  explanation: text,
};
export const joinedSchema = record<JoinedCluster>(joinedCluster);
