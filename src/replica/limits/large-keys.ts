import type { ShardId } from "../../../protocol/ids.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import { storedBytesOf } from "../../data/collection-header.ts";
import { compareBytes } from "../../lib/bytes.ts";
import { isHidden } from "../state/hidden-keyspaces.ts";

export interface ShardKey {
  readonly shard: ShardId;
  readonly key: Uint8Array;
}

/** The key of a collection, from which runs read the neighboring collections. */
export interface Landmark extends ShardKey {
  /** Where the next run begins. At the end of the collections, it returns to `key`. */
  next: Uint8Array;
}

/** A landmark stands for pages of this fraction of the budget, so the landmarks can cover a full cache. */
const LANDMARKS_MAX = 256;
/** A key is a suspect if one write has given it this fraction of the budget. */
const SUSPECTS_MAX = 32;

/**
 * The keys that random samples would miss, although they hold many bytes.
 *
 * - Landmarks. The engine picks random places by the stored bytes of the values, but the value of a
 *   collection is only its metadata, and its pages do not name their key. So collections are noted as writes
 *   and samples meet them, with a frequency that follows the bytes of their pages.
 * - Suspects. A key that is larger than the whole budget must be evicted first, although it is the newest.
 */
export class LargeKeys {
  /** In both lists, the oldest entry comes first. */
  readonly landmarks: Landmark[] = [];
  suspects: (ShardKey & { readonly revision: number })[] = [];
  readonly #budgetBytes: number;
  #bytesUntilLandmark = 0;

  constructor(budgetBytes: number) {
    this.#budgetBytes = budgetBytes;
  }

  /** The leader has executed a write. A collection logs its pages before its key. */
  written(mutations: readonly Mutation[], revision: number): void {
    let pageBytes = 0;
    for (const mutation of mutations) {
      if (mutation.kind === "putPage") pageBytes += mutation.value.length;
      if ((mutation.kind !== "put" && mutation.kind !== "splice") || isHidden(mutation.keyspace)) continue;
      const { shard, key, value } = mutation;
      if (pageBytes > 0) this.met(shard, key, pageBytes);
      const bytes =
        mutation.kind === "put" ? storedBytesOf(mutation) : pageBytes + mutation.offset + value.length;
      if (bytes * SUSPECTS_MAX >= this.#budgetBytes)
        append(this.suspects, { shard, key: new Uint8Array(key), revision }, SUSPECTS_MAX);
      pageBytes = 0;
    }
  }

  /** A write or a sample has met a collection. `key` is borrowed. */
  met(shard: ShardId, key: Uint8Array, pageBytes: number): void {
    this.#bytesUntilLandmark -= pageBytes;
    if (this.#bytesUntilLandmark > 0) return;
    this.#bytesUntilLandmark = this.#budgetBytes / LANDMARKS_MAX;
    const copy = new Uint8Array(key);
    append(this.landmarks, { shard, key: copy, next: copy }, LANDMARKS_MAX);
  }
}

/** Replaces an entry of the same key, or else the oldest entry of a full list. */
function append<Entry extends ShardKey>(list: Entry[], entry: Entry, lengthMax: number): void {
  const same = list.findIndex(
    ({ shard, key }) => shard === entry.shard && compareBytes(key, entry.key) === 0,
  );
  if (same >= 0 || list.length === lengthMax) list.splice(Math.max(0, same), 1);
  list.push(entry);
}
