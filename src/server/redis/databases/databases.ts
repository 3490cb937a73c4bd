import type { ShardId } from "../../../../protocol/ids.ts";
import type { Keyspace } from "../../../../protocol/messages.ts";
import { shardOfSlot, slotOfKeyspace } from "../../../../protocol/slots.ts";

export { DATABASES, isDatabase } from "../../../../protocol/databases.ts";

/** The shard that has all keys of a database; `undefined`: they are spread over all shards. */
export function shardOfDatabase(
  database: Keyspace | undefined,
  shards: number | undefined,
): ShardId | undefined {
  return database?.colocated && shards !== undefined
    ? shardOfSlot(slotOfKeyspace(database.id), shards)
    : undefined;
}
