import type { KeyspaceId } from "../../protocol/ids.ts";
import { KEY_BYTES_MAX } from "../../protocol/limits.ts";
import { DataError } from "../data/errors.ts";

/** Which keys belong to a shard. */
export interface KeyOwnership {
  holds(keyspace: KeyspaceId | undefined, key: Uint8Array): boolean;
  /** Whether the shard has all keys of the keyspace. */
  holdsAll(keyspace: KeyspaceId | undefined): boolean;
}

/** For native requests, which the router has sent to the shard of their keys. Redis commands may compute their keys. */
export const ROUTED: KeyOwnership = { holds: () => true, holdsAll: () => true };

/** Throws `DataError` if a transaction of the shard cannot use the key. */
export function validateKey(
  ownership: KeyOwnership,
  keyspace: KeyspaceId | undefined,
  key: Uint8Array,
): void {
  if (key.length > KEY_BYTES_MAX) {
    throw new DataError("TOO_LARGE", `a key has ${key.length} bytes, at most ${KEY_BYTES_MAX} are allowed`);
  }
  if (!ownership.holds(keyspace, key)) throw crossShard();
}

/** Throws `DataError` if a transaction of the shard cannot use all keys of the keyspace. */
export function validateKeyspace(ownership: KeyOwnership, keyspace: KeyspaceId | undefined): void {
  if (!ownership.holdsAll(keyspace)) throw crossShard();
}

function crossShard(): DataError {
  return new DataError("CROSS_SHARD", "the keys of a transaction must belong to one shard");
}
