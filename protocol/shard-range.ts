import { type ShardId, shardId } from "./ids.ts";

/** Consecutive shards, such as those that one Raft group serves. Never empty. */
export interface ShardRange {
  readonly first: ShardId;
  /** The last shard plus one. */
  readonly end: ShardId;
}

export function shardRange(first: number, end: number = first + 1): ShardRange {
  return { first: shardId(first), end: shardId(end) };
}

export function widthOf({ first, end }: ShardRange): number {
  return end - first;
}

export function hasShard({ first, end }: ShardRange, shard: number): boolean {
  return shard >= first && shard < end;
}

export function shardsIn(range: ShardRange): ShardId[] {
  return Array.from({ length: widthOf(range) }, (_, offset) => shardId(range.first + offset));
}

export function singleShards(shards: number): ShardRange[] {
  return Array.from({ length: shards }, (_, shard) => shardRange(shard));
}

/**
 * Returns the fields that select `range` in a scan request. `shardEnd` is omitted for a single shard, because
 * snapshots and leaderless keyspaces refuse a range.
 */
export function scanFieldsOf(range: ShardRange): { shard: ShardId; shardEnd: ShardId | undefined } {
  return { shard: range.first, shardEnd: widthOf(range) > 1 ? range.end : undefined };
}

/**
 * Divides `shards` shards into `groups` ranges whose widths differ by at most one, and returns the range that
 * contains `shard`.
 */
export function evenRangeOf(shard: number, shards: number, groups: number): ShardRange {
  const position = Math.floor((shard * groups) / shards);
  return shardRange(Math.ceil((position * shards) / groups), Math.ceil(((position + 1) * shards) / groups));
}

/** Formats a range for messages: `shard 5` or `shards 0-31`. */
export function formatRange({ first, end }: ShardRange): string {
  return end - first === 1 ? `shard ${first}` : `shards ${first}-${end - 1}`;
}
