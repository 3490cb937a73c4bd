/**
 * The import mark of a shard: an opaque value in which `flotilla import --follow` stores its position
 * (`docs/internals/decisions/moving-data.md#following-redis`). While a shard has a mark, its leader does not
 * delete expired keys.
 *
 * The mark is an ordinary value in a keyspace whose number the cluster never assigns. So the log, snapshots
 * and splits carry it, no client can name it, and a restore leaves it out.
 */
import { type KeyspaceId, keyspaceId, type ShardId } from "../../../protocol/ids.ts";
import { KEYSPACE_ID_MAX } from "../../../protocol/limits.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import { type KeyEntry, NO_EVENT } from "../../data/transaction.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";

export const MARK_KEYSPACE = keyspaceId(KEYSPACE_ID_MAX);
export const MARK_KEY = utf8("import");

/** A group's data, or an overlay of it. */
interface Keys {
  get(shard: ShardId, keyspace: KeyspaceId, key: Uint8Array): KeyEntry | undefined;
}

export function hasImportMark(data: Keys, shard: ShardId): boolean {
  return data.get(shard, MARK_KEYSPACE, MARK_KEY) !== undefined;
}

/** The mark of a shard as text; empty if it has none. */
export function importMarkOf(data: Keys, shard: ShardId): string {
  const value = data.get(shard, MARK_KEYSPACE, MARK_KEY)?.value;
  return value === undefined ? "" : fromUtf8(value);
}

/** Sets the mark of a shard, or deletes it. */
export function markMutation(shard: ShardId, value: Uint8Array | undefined): Mutation {
  const place = { shard, keyspace: MARK_KEYSPACE, key: MARK_KEY, event: NO_EVENT, indexedDeadline: 0 };
  return value === undefined
    ? { kind: "delete", ...place }
    : { kind: "put", ...place, value, deadline: 0, isCollection: false };
}
