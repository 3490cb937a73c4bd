/**
 * Computes the state of some keys at one time from a snapshot and the archived writes.
 *
 * The value of a key depends only on the mutations of that key. The pages of a collection are named by an id
 * instead, and may have come from any other key through RENAME or COPY. So a first pass replays the values,
 * and notes which collection was copied from which. A second pass replays the pages of the remaining
 * collections and of their origins.
 */

import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { type Edit, isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { ownerOf } from "../../../protocol/log/receipt-keyspaces.ts";
import { usageOf } from "../../data/collection-header.ts";
import { decodeReceipt, type Receipt } from "../../data/receipts.ts";
import { writeUint } from "../../lib/big-endian.ts";
import { startsWith } from "../../lib/bytes.ts";
import { checkpoints, type Job } from "../../migration/job.ts";
import type { Backup } from "../format/backups.ts";
import { ARCHIVE_FILE } from "../format/manifest.ts";
import { snapshotRows } from "../format/reader.ts";
import { type ChangesEnd, writesUntil } from "../restore/moment.ts";
import { SavedReceipts } from "../restore/saved-receipts.ts";
import { mutationOf } from "../restore/send-data.ts";
import { damaged } from "../store/store.ts";
import { beginReading } from "../verify-all.ts";
import { DeletedValues, type EmptiedKey } from "./deleted-values.ts";
import type { DeletionPeriod } from "./deletion-period.ts";
import type { ScratchEntry, ScratchFile, ScratchMap } from "./scratch-file.ts";

export interface Selection {
  readonly backup: Backup;
  readonly end: ChangesEnd;
  readonly keyspace: KeyspaceId | undefined;
  readonly prefix: Uint8Array;
  /** Selects only the keys deleted in this period, with the values that they had then. */
  readonly deleted: DeletionPeriod | undefined;
}

const SHARD_BYTES = 2;
const ID_BYTES = 7;
const PAGE_NUMBER_BYTES = 6;
const NO_BYTES = new Uint8Array(0);

export class ReplayedKeys {
  readonly #selection: Selection;
  /** By shard and key. */
  #values: ScratchMap;
  /** By collection and page number. A collection is named by its shard and its id. */
  readonly #pages: ScratchMap;
  /** By collection: the one from which it was copied. */
  readonly #origins: ScratchMap;
  /** The collections whose pages are replayed. */
  readonly #needed: ScratchMap;
  /** The collections of the resulting keys. Their pages must outlast the deletion of a key. */
  readonly #remaining: ScratchMap;
  readonly #deleted: DeletedValues | undefined;
  readonly #receipts = new SavedReceipts();
  #hasPages = false;

  static async replay(job: Job, file: ScratchFile, selection: Selection): Promise<ReplayedKeys> {
    const keys = new ReplayedKeys(file, selection, job.env.clock.wallMs());
    await keys.#read(job, "reading keys", (mutations, timeMs) => keys.#applyRecord(mutations, timeMs));
    if (keys.#deleted !== undefined) await keys.#takeDeleted(job, keys.#deleted);
    await keys.#findNeeded(job);
    if (keys.#hasPages)
      await keys.#read(job, "reading collections", (mutations) => {
        for (const mutation of mutations) keys.#applyToPages(mutation);
      });
    return keys;
  }

  private constructor(file: ScratchFile, selection: Selection, nowMs: number) {
    this.#selection = selection;
    this.#values = file.createMap();
    this.#pages = file.createMap();
    this.#origins = file.createMap();
    this.#needed = file.createMap();
    this.#remaining = file.createMap();
    this.#deleted = selection.deleted && new DeletedValues(file, this.#values, nowMs);
  }

  /** Includes keys that have expired. */
  entries(shard: ShardId): Iterable<readonly [key: Uint8Array, entry: ScratchEntry]> {
    return this.#values.entries(valueName(shard, NO_BYTES));
  }

  /** The keys that vanished in the period of deletions, but that no command has deleted. */
  *emptied(): Generator<EmptiedKey, void> {
    for (let shard = 0 as ShardId; shard < this.#selection.backup.manifest.shards; shard++)
      yield* this.#deleted?.emptied(valueName(shard, NO_BYTES)) ?? [];
  }

  /**
   * The open receipts of the selected keys, in the order of the pops. Deleted keys have none, because the
   * cluster has settled those itself.
   */
  receipts(shard: ShardId): Receipt[] {
    if (this.#deleted !== undefined) return [];
    return [...this.#receipts.open]
      .filter((put) => put.shard === shard)
      .map(({ value }) => decodeReceipt(value))
      .filter(({ key }) => startsWith(key, this.#selection.prefix));
  }

  page(shard: ShardId, id: number, page: number): Uint8Array {
    return (this.#pages.get(pageName(shard, id, page)) ?? this.#refuse()).value;
  }

  /** Passes on the snapshot, with the time 0, and then the writes of the keyspace, record by record. */
  async #read(
    job: Job,
    phase: string,
    apply: (mutations: Mutation[], timeMs: number) => void,
  ): Promise<void> {
    const { backup, end, keyspace } = this.#selection;
    const onBytes = beginReading(job, backup, phase);
    const checkpoint = checkpoints(job);
    for (const { file } of backup.manifest.leaderless) onBytes(file.bytes);
    for (const group of backup.manifest.groups) {
      for await (const rows of snapshotRows(backup, group, onBytes)) {
        apply(rows.filter((row) => ownerOf(row.keyspace) === keyspace).map(mutationOf), 0);
        await checkpoint();
      }
    }
    for await (const writes of writesUntil(backup, end, onBytes)) {
      for (const { mutations, timeMs } of writes)
        apply(
          mutations.filter((mutation) => ownerOf(mutation.keyspace) === keyspace),
          timeMs,
        );
      await checkpoint();
    }
  }

  #applyRecord(mutations: readonly Mutation[], timeMs: number): void {
    const isInPeriod = timeMs >= (this.#selection.deleted?.sinceMs ?? Number.POSITIVE_INFINITY);
    const deleted = isInPeriod ? this.#deleted : undefined;
    for (const mutation of mutations) {
      this.#receipts.observe(mutation);
      if (mutation.keyspace === this.#selection.keyspace) this.#applyToValues(mutation, deleted);
    }
    deleted?.endRecord(timeMs);
  }

  #applyToValues(mutation: Mutation, deleted: DeletedValues | undefined): void {
    const { kind, shard } = mutation;
    const values = this.#values;
    if (kind === "clear") {
      deleted?.observe(mutation, valueName(shard, NO_BYTES));
      values.deletePrefix(valueName(shard, NO_BYTES));
    }
    if (kind === "copyPages")
      this.#origins.put(
        collectionName(shard, mutation.id),
        collectionName(mutation.fromShard, mutation.fromId),
      );
    if (!isKeyMutation(mutation) || !startsWith(mutation.key, this.#selection.prefix)) return;
    const name = valueName(shard, mutation.key);
    deleted?.observe(mutation, name);
    if (mutation.kind === "put") values.put(name, mutation.value, mutation.deadline, mutation.isCollection);
    else if (mutation.kind === "delete") values.delete(name);
    else if (mutation.kind !== "notify") this.#edit(values, name, mutation);
  }

  async #takeDeleted(job: Job, deleted: DeletedValues): Promise<void> {
    const { backup, keyspace } = this.#selection;
    const checkpoint = checkpoints(job);
    if (this.#selection.deleted!.isDropped) {
      for (let shard = 0 as ShardId; shard < backup.manifest.shards; shard++) {
        this.#applyToValues({ kind: "clear", shard, keyspace }, deleted);
        await checkpoint();
      }
    }
    this.#values = deleted.saved;
  }

  async #findNeeded(job: Job): Promise<void> {
    const checkpoint = checkpoints(job);
    for (let shard = 0 as ShardId; shard < this.#selection.backup.manifest.shards; shard++) {
      for (const [, { value }] of this.#values.entries(valueName(shard, NO_BYTES), true)) {
        const { id } = usageOf(value);
        let name = id === 0 ? undefined : collectionName(shard, id);
        if (name !== undefined) this.#remaining.put(name, NO_BYTES);
        for (
          ;
          name !== undefined && this.#needed.get(name) === undefined;
          name = this.#origins.get(name)?.value
        )
          this.#needed.put(name, NO_BYTES);
        this.#hasPages ||= id !== 0;
        await checkpoint();
      }
    }
  }

  /** Ids are never reused, so the pages that a flush has deleted can stay. */
  #applyToPages(mutation: Mutation): void {
    if (!("id" in mutation)) return;
    const { shard, id } = mutation;
    const collection = collectionName(shard, id);
    if (this.#needed.get(collection) === undefined) return;
    const pages = this.#pages;
    if (mutation.kind === "putPage") pages.put(pageName(shard, id, mutation.page), mutation.value);
    else if (mutation.kind === "editPage") this.#edit(pages, pageName(shard, id, mutation.page), mutation);
    else if (mutation.kind === "deletePage") pages.delete(pageName(shard, id, mutation.page));
    else if (mutation.kind === "copyPages")
      pages.copyPrefix(collectionName(mutation.fromShard, mutation.fromId), collection);
    else if (this.#remaining.get(collection) === undefined) pages.deletePrefix(collection);
  }

  #edit(map: ScratchMap, name: Uint8Array, edit: Edit): void {
    if (!map.edit(name, edit)) this.#refuse();
  }

  #refuse(): never {
    throw damaged(this.#selection.backup.files.store, ARCHIVE_FILE, "lists changes of a missing key or page");
  }
}

function valueName(shard: ShardId, key: Uint8Array): Uint8Array {
  const name = new Uint8Array(SHARD_BYTES + key.length);
  name.set(key, writeUint(name, 0, SHARD_BYTES, shard));
  return name;
}

function collectionName(shard: ShardId, id: number, spareBytes = 0): Uint8Array {
  const name = new Uint8Array(SHARD_BYTES + ID_BYTES + spareBytes);
  writeUint(name, writeUint(name, 0, SHARD_BYTES, shard), ID_BYTES, id);
  return name;
}

function pageName(shard: ShardId, id: number, page: number): Uint8Array {
  const name = collectionName(shard, id, PAGE_NUMBER_BYTES);
  writeUint(name, SHARD_BYTES + ID_BYTES, PAGE_NUMBER_BYTES, page);
  return name;
}
