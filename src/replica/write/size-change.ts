import type { ShardId } from "../../../protocol/ids.ts";
import { isKeyMutation, type KeyMutation } from "../../../protocol/log/mutations.ts";
import { storedBytesOf } from "../../data/collection-header.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import type { Overlay } from "./overlay.ts";

/**
 * Whether the overlay's mutations from the index `start` on make their keyspace smaller, as a size limit
 * counts it. They must belong to one transaction, whose writes get `revision`. If `fullShards` is given, only
 * their keys count, because space in one group is of no use to another.
 *
 * This reads each written key twice and rebuilds the overlay's index, so call it only in a full keyspace.
 */
export function shrinksKeyspace(
  overlay: Overlay,
  start: number,
  revision: number,
  fullShards: ReadonlySet<ShardId> | undefined,
): boolean {
  const mutations = overlay.mutations.slice(start);
  if (mutations.some(({ kind }) => kind === "clear")) return true;
  const written = new Map<string, KeyMutation>();
  for (const mutation of mutations)
    if (isKeyMutation(mutation) && (fullShards?.has(mutation.shard) ?? true))
      written.set(nameOfBytes(mutation.key), mutation);
  const size = (): number => {
    let bytes = 0;
    let failure: unknown;
    for (const { shard, keyspace, key } of written.values()) {
      try {
        const entry = overlay.get(shard, keyspace, key);
        if (entry !== undefined) bytes += key.length + storedBytesOf(entry);
      } catch (error) {
        // A value may have to be fetched from the disk or from another group. Continue, so that all such
        // values are fetched together.
        failure ??= error;
      }
    }
    if (failure !== undefined) throw failure;
    return bytes;
  };
  const after = size();
  overlay.truncate(start);
  try {
    return after < size();
  } finally {
    for (const mutation of mutations) overlay.add(mutation, revision);
  }
}
