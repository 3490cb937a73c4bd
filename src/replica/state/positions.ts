/** A position is one keyspace in one shard, as a number that can be the key of a map. */
import { type KeyspaceId, keyspaceId, type ShardId, shardId } from "../../../protocol/ids.ts";
import { SHARDS_MAX } from "../../../protocol/limits.ts";

export function positionOf(shard: ShardId, keyspace: KeyspaceId | undefined): number {
  return (keyspace ?? 0) * SHARDS_MAX + shard;
}

export function shardAt(position: number): ShardId {
  return shardId(position % SHARDS_MAX);
}

export function keyspaceAt(position: number): KeyspaceId | undefined {
  return position < SHARDS_MAX ? undefined : keyspaceId(Math.floor(position / SHARDS_MAX));
}
