import type { Topology } from "../messages.ts";
import { hasShard, type ShardRange, shardRange } from "../shard-range.ts";
import { shardOfSlot } from "../slots.ts";
import { type ShardRow, shardRow } from "./shard-rows.ts";

/** The shard of a hash slot and its nodes, as JSON output shows them. */
export interface SlotLocation extends ShardRow {
  readonly slot: number;
  readonly leader: string | null;
  readonly replicas: readonly { readonly id: string; readonly address: string | null }[];
}

export function locateSlot(topology: Topology, slot: number): SlotLocation {
  const { shards, nodes } = topology;
  const shard = shardOfSlot(slot, shards.length);
  const { leader, replicas } = shards[shard]!;
  const addressOf = (node: string): string | null => nodes.find(({ id }) => id === node)?.address ?? null;
  const group = groupRanges(topology).find((range) => hasShard(range, shard))!;
  return {
    slot,
    ...shardRow(group, shard),
    leader,
    replicas: replicas.map((id) => ({ id, address: addressOf(id) })),
  };
}

/** The shards of each Raft group, in ascending order. */
export function groupRanges({ shards, groups = [...shards.keys()] }: Topology): ShardRange[] {
  return groups.map((first, i) => shardRange(first, groups[i + 1] ?? shards.length));
}
