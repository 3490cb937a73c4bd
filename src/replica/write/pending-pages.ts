import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import type { PageMutation } from "../../../protocol/log/mutations.ts";
import type { BufferPool } from "../../data/buffer-pool.ts";
import { plainEntry } from "../../data/edited-entry.ts";
import { missingPage } from "../state/group-data.ts";
import { keyspaceShardOf } from "../state/keyspace-shards.ts";
import { PendingValue } from "./pending-value.ts";
import type { StoredKeys } from "./stored-keys.ts";

interface PendingCollection {
  readonly shard: ShardId;
  readonly id: number;
  readonly pages: Map<number, PendingValue>;
  /**
   * A `copyPages` that creates the collection. Until it is applied, the applied pages of the source stand in
   * for the copies.
   */
  readonly copy: { readonly source: PendingCollection; readonly revision: number } | undefined;
}

/**
 * The part of the overlay that holds pages. It ignores deletions: ids and page numbers are never reused, so
 * nothing reads a deleted page.
 */
export class PendingPages {
  readonly #data: StoredKeys;
  readonly #buffers: BufferPool;
  /** By position and id. */
  readonly #collections = new Map<number, Map<number, PendingCollection>>();

  constructor(data: StoredKeys, buffers: BufferPool) {
    this.#buffers = buffers;
    this.#data = data;
  }

  /** Borrowed until the next read. */
  find(shard: ShardId, keyspace: KeyspaceId | undefined, id: number, page: number): Uint8Array | undefined {
    const pending = this.#collections.get(keyspaceShardOf(shard, keyspace))?.get(id);
    if (pending === undefined) return this.#data.findPage(shard, keyspace, id, page);
    return this.#pending(pending, keyspace, page) ?? this.#applied(pending, keyspace, page);
  }

  /** Whether a pending mutation writes the page. */
  has(shard: ShardId, keyspace: KeyspaceId | undefined, id: number, page: number): boolean {
    return this.#collections.get(keyspaceShardOf(shard, keyspace))?.get(id)?.pages.has(page) === true;
  }

  add(mutation: PageMutation, revision: number): void {
    const { shard, keyspace, id } = mutation;
    if (mutation.kind === "putPage") {
      this.#collection(shard, keyspace, id).pages.set(
        mutation.page,
        new PendingValue(plainEntry(mutation.value, revision)),
      );
    } else if (mutation.kind === "editPage") {
      const { pages } = this.#collection(shard, keyspace, id);
      const value = pages.get(mutation.page) ?? new PendingValue();
      value.add(mutation, revision);
      pages.set(mutation.page, value);
    } else if (mutation.kind === "copyPages") {
      const source = this.#collection(mutation.fromShard, keyspace, mutation.fromId);
      const { pages } = this.#collection(shard, keyspace, id, { source, revision });
      for (const page of source.pages.keys()) {
        const value = new Uint8Array(this.#pending(source, keyspace, page)!);
        pages.set(page, new PendingValue(plainEntry(value, revision)));
      }
    }
  }

  /** Removes the pages that were last written at the revision `applied` or earlier. */
  discard(applied: number): void {
    for (const collections of this.#collections.values()) {
      for (const { id, pages, copy } of collections.values()) {
        for (const [page, value] of pages) if (value.discard(applied)) pages.delete(page);
        if (pages.size === 0 && (copy?.revision ?? 0) <= applied) collections.delete(id);
      }
    }
  }

  #pending(
    pending: PendingCollection,
    keyspace: KeyspaceId | undefined,
    page: number,
  ): Uint8Array | undefined {
    return pending.pages
      .get(page)
      ?.read(this.#buffers, () =>
        plainEntry(this.#applied(pending, keyspace, page) ?? missingPage(pending.shard, pending.id, page), 0),
      ).value;
  }

  #applied(
    pending: PendingCollection,
    keyspace: KeyspaceId | undefined,
    page: number,
  ): Uint8Array | undefined {
    let stored = pending;
    while (stored.copy !== undefined && stored.copy.revision > this.#data.revision)
      stored = stored.copy.source;
    return this.#data.findPage(stored.shard, keyspace, stored.id, page);
  }

  #collection(
    shard: ShardId,
    keyspace: KeyspaceId | undefined,
    id: number,
    copy?: PendingCollection["copy"],
  ): PendingCollection {
    const keyspaceShard = keyspaceShardOf(shard, keyspace);
    const collections = this.#collections.get(keyspaceShard) ?? new Map<number, PendingCollection>();
    const pending = collections.get(id) ?? { shard, id, pages: new Map(), copy };
    this.#collections.set(keyspaceShard, collections.set(id, pending));
    return pending;
  }
}
