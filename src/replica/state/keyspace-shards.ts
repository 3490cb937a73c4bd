/**
 * A keyspace shard is one keyspace in one shard. These functions encode it as a number, for use as a map key.
 */
import { type KeyspaceId, keyspaceId, type ShardId, shardId } from "../../../protocol/ids.ts";
import { SHARDS_MAX } from "../../../protocol/limits.ts";

export function keyspaceShardOf(shard: ShardId, keyspace: KeyspaceId | undefined): number {
  return (keyspace ?? 0) * SHARDS_MAX + shard;
}

export function shardAt(keyspaceShard: number): ShardId {
  return shardId(keyspaceShard % SHARDS_MAX);
}

export function keyspaceAt(keyspaceShard: number): KeyspaceId | undefined {
  return keyspaceShard < SHARDS_MAX ? undefined : keyspaceId(Math.floor(keyspaceShard / SHARDS_MAX));
}
