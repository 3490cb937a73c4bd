import type { Topology } from "./messages.ts";
import { shardOfSlot } from "./slots.ts";

/** The shard of a hash slot and its nodes, as JSON output shows them. */
export interface SlotLocation {
  readonly slot: number;
  readonly shard: number;
  readonly leader: string | null;
  readonly replicas: readonly { readonly id: string; readonly address: string | null }[];
}

export function locateSlot({ shards, nodes }: Topology, slot: number): SlotLocation {
  const shard = shardOfSlot(slot, shards.length);
  const { leader, replicas } = shards[shard]!;
  const addressOf = (node: string): string | null => nodes.find(({ id }) => id === node)?.address ?? null;
  return { slot, shard, leader, replicas: replicas.map((id) => ({ id, address: addressOf(id) })) };
}
