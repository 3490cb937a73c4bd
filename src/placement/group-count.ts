import type { RingOptions } from "./place-groups.ts";

const GROUPS_PER_NODE = 2;

/**
 * The number of Raft groups that suits a cluster of `nodes` nodes. While every node stores everything, one
 * group is the fastest. Beyond that, it is the power of two nearest to two groups per node, so that all
 * groups have the same number of shards.
 */
export function groupCountFor(
  nodes: number,
  { shards, replicas }: Pick<RingOptions, "replicas"> & { readonly shards: number },
): number {
  return nodes <= replicas ? 1 : Math.min(shards, 2 ** Math.round(Math.log2(GROUPS_PER_NODE * nodes)));
}
