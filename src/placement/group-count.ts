import type { RingOptions } from "./place-groups.ts";

/** This keeps the data on the fullest node within 1.25 times the mean, if there are three replicas. */
const GROUPS_PER_NODE_MIN = 0.8;

/**
 * The number of Raft groups that suits a cluster of `nodes` nodes. While every node stores everything, one
 * group is the fastest. Beyond that, it is about one group per node, because fewer groups put more writes
 * into each log entry. It is a power of two, so that all groups have the same number of shards, and large
 * enough to give every node a replica.
 */
export function groupCountFor(
  nodes: number,
  { shards, replicas }: Pick<RingOptions, "replicas"> & { readonly shards: number },
): number {
  if (nodes <= replicas) return 1;
  const groupsMin = Math.max(GROUPS_PER_NODE_MIN * nodes, nodes / replicas);
  return Math.min(shards, 2 ** Math.ceil(Math.log2(groupsMin)));
}
