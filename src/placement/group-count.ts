import type { RingOptions } from "./place-groups.ts";

/** With fewer groups, too many nodes would lead none. */
const GROUPS_PER_NODE_MIN = 0.8;
/** The most data on one of several equal nodes, as a multiple of the mean. */
const FULLEST_MAX = 1.15;

/**
 * The number of Raft groups that suits a cluster of `nodes` nodes. While every node stores everything, one
 * group is the fastest. Beyond that, it is the smallest number that spreads the leaders and the data, because
 * fewer groups put more writes into each log entry. It is a power of two, so that all groups have the same
 * number of shards.
 */
export function groupCountFor(
  nodes: number,
  { shards, replicas }: Pick<RingOptions, "replicas"> & { readonly shards: number },
): number {
  if (nodes <= replicas) return 1;
  const isEven = (groups: number): boolean => {
    const mean = (groups * replicas) / nodes;
    return mean >= 1 && Math.ceil(mean) <= FULLEST_MAX * mean;
  };
  let groups = 2 ** Math.ceil(Math.log2(GROUPS_PER_NODE_MIN * nodes));
  while (groups < shards && !isEven(groups)) groups *= 2;
  return Math.min(shards, groups);
}
