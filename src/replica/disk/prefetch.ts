/**
 * Starts reading from the disk the data that a request or an entry will need, without waiting for it. The
 * caller must then call `DiskReads.takeWait`, or the next request would inherit the wait.
 */

import { isKeyNeed, type Need } from "../../../protocol/client/participant-requests.ts";
import type { KeyspaceId } from "../../../protocol/ids.ts";
import { KEY_BYTES_MAX } from "../../../protocol/limits.ts";
import { hasShard } from "../../../protocol/shard-range.ts";
import type { DeclaredKey } from "../../data/command-runner.ts";
import { checkedValueOf, lengthOf, loadedValueOf } from "../../data/value-parts.ts";
import type { GroupScope } from "../group-scope.ts";
import { foundKey } from "../locks/locked-data.ts";
import type { GroupData } from "../state/group-data.ts";
import { keyspaceShardOf } from "../state/keyspace-shards.ts";
import type { Overlay } from "../write/overlay.ts";

/**
 * If no read has missed the cache lately, `prefetch` tries only this many items. It reads all items only if
 * one of the samples misses.
 */
const SAMPLES = 4;
/**
 * A prefetch stops after it has found this many bytes in memory. The request may use only the first of many
 * large values, and reading the rest would waste time.
 */
const FOUND_BYTES_MAX = 16 * 1024 * 1024;
/** The chunks of a longer value are not prefetched, because the request may need only one of them. */
const CHUNKED_BYTES_MAX = 1024 * 1024;
const MISSED = new Error("not in memory");
const CONTINUE = { missed: (): Error => MISSED };

/**
 * Calls `read` for the items, so that each lookup that misses the cache starts a background fetch. `read`
 * returns the value that it found, so that `prefetch` can stop after `FOUND_BYTES_MAX` bytes.
 */
export function prefetch<Item>(
  data: GroupData,
  items: readonly Item[],
  read: (item: Item) => Uint8Array | undefined,
): void {
  const { disk } = data;
  if (disk === undefined || items.length === 0) return;
  const readEvery = (stride: number): void => {
    for (let at = 0, bytes = 0; at < items.length && bytes < FOUND_BYTES_MAX; at += stride) {
      try {
        bytes += read(items[at]!)?.length ?? 0;
      } catch (error) {
        // Ignore other errors, such as a damaged table: the real read will get the same error and report it.
        if (error !== MISSED) return;
      }
    }
  };
  data.onMiss = CONTINUE;
  if (!disk.isCold) readEvery(Math.ceil(items.length / SAMPLES));
  if (disk.isCold) readEvery(1);
  data.onMiss = undefined;
}

/**
 * Prefetches all keys of a request after one of them has missed the cache. Otherwise the request might run
 * again once for each key.
 */
export function prefetchKeys(
  data: GroupData,
  scope: GroupScope,
  keyspace: KeyspaceId | undefined,
  keys: readonly DeclaredKey[],
): void {
  if (keys.length < 2) return;
  prefetch(data, keys, ({ key, isOverwritten }) => {
    const shard = scope.shardOf(key);
    // A blind write, such as SET, reads the old value only if that value may have pages or a deadline, or if
    // the size of the keyspace is being counted.
    const readsOld =
      data.withDependents.has(keyspaceShardOf(shard, keyspace)) ||
      data.counters.find(shard, keyspace) !== undefined;
    const isRead = !isOverwritten || readsOld;
    if (!isRead || key.length > KEY_BYTES_MAX || !scope.holds(shard)) return undefined;
    const entry = data.get(shard, keyspace, key);
    const isWanted = entry !== undefined && !isOverwritten && lengthOf(entry) <= CHUNKED_BYTES_MAX;
    return isWanted ? entry.value : loadedValueOf(entry);
  });
}

export function prefetchNeeds(data: GroupData, overlay: Overlay, needs: readonly Need[]): void {
  prefetch(data, needs, (need) => {
    const { shard, keyspace } = need;
    if (!hasShard(data.shards, shard)) return undefined;
    if (need.kind === "page") return overlay.findPage(shard, keyspace, need.id, need.page);
    if (!isKeyNeed(need)) return undefined;
    const entry = overlay.get(shard, keyspace, need.key);
    const value = need.kind === "head" ? loadedValueOf(entry) : entry && checkedValueOf(entry);
    if (entry?.isCollection) foundKey(overlay, need, entry, []);
    return value;
  });
}
