import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import type { DecodedCollection } from "../../data/decoded-collection.ts";
import type { KeptPages } from "../../data/tree/kept-pages.ts";
import { keyspaceShardOf } from "../state/keyspace-shards.ts";
import type { Overlay } from "./overlay.ts";

/** Collections with longer keys are not cached, because the cache's memory limit ignores key sizes. */
const KEY_BYTES_MAX = 512;

/**
 * A cache of the collections that a group's leader keeps decoded between commands
 * (`docs/internals/decisions/page-caches.md`).
 *
 * The cached collections may include uncommitted writes, so read-only requests must not use the cache.
 * Dropping a collection is always safe, because all its changes are also in the overlay. A collection is
 * dropped when a command such as SET or DEL replaces or deletes its key.
 */
export class KeptCollections {
  readonly #pages: KeptPages;
  readonly #names: Pick<Overlay, "nameOf">;
  /**
   * The cached collections, by keyspace shard and then by key. The map is created on demand, because a node
   * may have a thousand groups, most of which never cache a collection.
   */
  #collections: Map<number, Map<string, DecodedCollection>> | undefined;

  constructor(pages: KeptPages, names: Pick<Overlay, "nameOf">) {
    this.#pages = pages;
    this.#names = names;
  }

  /** Returns the key's cached collection, if any. The caller must check whether the key has expired. */
  find(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array): DecodedCollection | undefined {
    const found = this.#collections?.get(keyspaceShardOf(shard, keyspace))?.get(this.#names.nameOf(key));
    if (found === undefined || found.isEdited) return undefined;
    found.root.isUsed = true;
    return found;
  }

  keep(shard: ShardId, keyspace: KeyspaceId | undefined, key: Uint8Array, decoded: DecodedCollection): void {
    // When `KeptPages` evicts the root page, it also removes the collection from this cache.
    this.#pages.add(decoded.root, decoded);
    if (key.length > KEY_BYTES_MAX) return;
    const keyspaceShard = keyspaceShardOf(shard, keyspace);
    this.#collections ??= new Map();
    let byKey = this.#collections.get(keyspaceShard);
    if (byKey === undefined) {
      byKey = new Map();
      this.#collections.set(keyspaceShard, byKey);
    }
    decoded.keptIn = byKey;
    decoded.name = this.#names.nameOf(key);
    byKey.set(decoded.name, decoded);
  }

  /** Updates the cache for a mutation that the collection did not make itself, as with DEL or EXPIRE. */
  changed(mutation: Mutation, revision: number): void {
    const byKey = this.#collections?.get(keyspaceShardOf(mutation.shard, mutation.keyspace));
    if (byKey === undefined || byKey.size === 0) return;
    const { kind } = mutation;
    if (kind === "clear") byKey.clear();
    else if (kind === "put" || kind === "delete" || kind === "splice")
      byKey.delete(this.#names.nameOf(mutation.key));
    else if (kind === "setDeadline") {
      // Update the collection instead of dropping it, because many applications renew the deadline with each
      // write.
      const decoded = byKey.get(this.#names.nameOf(mutation.key));
      if (decoded === undefined) return;
      decoded.deadline = mutation.deadline;
      decoded.revision = revision;
    }
  }

  clear(): void {
    for (const byKey of this.#collections?.values() ?? []) byKey.clear();
    this.#collections = undefined;
  }
}
