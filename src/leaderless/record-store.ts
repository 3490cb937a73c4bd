/**
 * The records of this node's replicas, in an engine of their own with its own write-ahead log.
 *
 * All changes of a turn of the event loop are one batch, which grows while the disk still syncs the one
 * before. A change is merged with the newest record, which may not be durable yet and is kept in `#pending`
 * until then. Reads get durable records only: so nothing that a client has seen is lost by a power cut.
 */

import type { KeyspaceId, NodeId, ShardId } from "../../protocol/ids.ts";
import { bytesOfName, nameOfBytes } from "../lib/bytes.ts";
import { countGarbage } from "../lib/garbage.ts";
import type { Random } from "../lib/prng.ts";
import type { Engine, EngineIterator, WriteBatch } from "../storage/engine.ts";
import { damageOf, unlessDamaged } from "../storage/storage-error.ts";
import type { BackgroundWork } from "../time/background-work.ts";
import type { HashTree } from "./core/hash-tree.ts";
import { deadFromEncoded, mergeEncoded } from "./core/record-format.ts";
import {
  ALL_RECORDS,
  deadKey,
  deletionsKey,
  endOfRecords,
  placeOfRecord,
  recordKey,
  recordsOfShard,
  spansOfShard,
} from "./keys.ts";
import type { Place } from "./replica-messages.ts";
import { ShardRows } from "./shard-rows.ts";
import { ShardTrees } from "./shard-trees.ts";

/**
 * A write that waits to be durable: a coordinator here (`node` is `undefined`) or on another node wants to
 * know.
 */
export interface Acknowledgement {
  readonly node: NodeId | undefined;
  readonly id: number;
  /** What is durable is a hint for this node, and not the record. */
  readonly hintFor?: NodeId;
}

export interface RecordStoreDependencies {
  readonly engine: Engine;
  readonly background: BackgroundWork;
  readonly random: Random;
  /** Whether damage was found in the engine. */
  readonly isDamaged: () => boolean;
  readonly durable: (acknowledgements: readonly Acknowledgement[]) => void;
  /** The disk is full: nothing of the batch was written. */
  readonly refused: (acknowledgements: readonly Acknowledgement[]) => void;
  readonly onFatal: (error: Error) => void;
}

interface PendingRecord {
  /** `undefined`: it is being removed. */
  record: Uint8Array | undefined;
  /** The number of the last batch that has it. */
  batch: number;
}

export class RecordStore {
  readonly rows: ShardRows;
  readonly #deps: RecordStoreDependencies;
  /** By engine key, as Latin-1 text. */
  readonly #pending = new Map<string, PendingRecord>();
  readonly #trees: ShardTrees;
  /** See `deletionsOf`. */
  readonly #deletions = new Map<ShardId, number>();
  #batch: WriteBatch;
  #batchNumber = 1;
  #changedKeys: string[] = [];
  #acknowledgements: Acknowledgement[] = [];
  #refusals = 0;
  /** Whether a batch is on its way to the disk. */
  #isWriting = false;
  /** To be called when the batch is durable, or was refused. */
  #whenWritten: ((isDone: boolean) => void)[] = [];

  constructor(deps: RecordStoreDependencies) {
    this.#deps = deps;
    this.#batch = deps.engine.newBatch();
    this.rows = new ShardRows(deps.engine, deps.isDamaged);
    this.#trees = new ShardTrees(deps.engine, this.rows, deps.background);
  }

  /** Why the store takes no writes now, or `undefined`. */
  get readOnlyReason(): string | undefined {
    return this.#deps.engine.readOnlyReason;
  }

  get isDamaged(): boolean {
    return this.#deps.isDamaged();
  }

  /** The record with all changes, durable or not; `null` if it is damaged. Borrowed until the next call. */
  newest(place: Place): Uint8Array | undefined | null {
    const key = recordKey(place);
    const pending = this.#pending.get(nameOfBytes(key));
    return pending === undefined ? this.#get(key) : pending.record;
  }

  /** Whether the newest record is not durable yet. */
  isPending(place: Place): boolean {
    return this.#pending.has(nameOfBytes(recordKey(place)));
  }

  /** The newest record, if it is not durable yet. */
  pendingRecord(place: Place): Uint8Array | undefined {
    return this.#pending.size === 0 ? undefined : this.#pending.get(nameOfBytes(recordKey(place)))?.record;
  }

  /** The durable record; `null` if it is damaged. Borrowed until the next call. */
  durable(place: Place): Uint8Array | undefined | null {
    return this.#get(recordKey(place));
  }

  /** The durable records of a keyspace in a shard, in the order of their keys. To be closed by the caller. */
  records(
    shard: ShardId,
    keyspace: KeyspaceId,
    start: Uint8Array,
    end: Uint8Array | undefined,
  ): EngineIterator {
    return this.#deps.engine.iterate({
      gte: recordKey({ shard, keyspace, key: start }),
      lt: end === undefined ? endOfRecords(shard, keyspace) : recordKey({ shard, keyspace, key: end }),
    });
  }

  /** Replaces `before`, the newest record. */
  put(place: Place, before: Uint8Array | undefined, record: Uint8Array): void {
    const key = recordKey(place);
    countGarbage(record.length + (before?.length ?? 0));
    this.#trees.replace(place.shard, key, before, record);
    this.#batch.put(key, record);
    const deadFrom = deadFromEncoded(record);
    if (deadFrom !== undefined) this.#batch.put(deadKey(place, deadFrom), NOTHING);
    this.#keepPending(key, record);
  }

  /**
   * Merges a record, which the store may keep, into the newest one. The result is borrowed until the next
   * call. Returns `null`, and stores nothing, if the newest record is damaged.
   */
  merge(place: Place, record: Uint8Array): Uint8Array | null {
    const before = this.newest(place);
    if (before === null) return null;
    const merged = before === undefined ? record : mergeEncoded(before, record);
    if (merged !== before) this.put(place, before, merged);
    return merged;
  }

  /** Removes a record that every replica has had for long, and its place among the dead. */
  forget(place: Place, record: Uint8Array, deadEntry: Uint8Array): void {
    const key = recordKey(place);
    this.#trees.replace(place.shard, key, record, undefined);
    this.#batch.delete(key);
    this.#batch.delete(deadEntry);
    this.#keepPending(key, undefined);
  }

  /** Adds something else than a record to the batch: hints, notes of repairs. */
  get batch(): WriteBatch {
    return this.#batch;
  }

  /** Reports back once everything that was put until now is durable. */
  acknowledge(acknowledgement: Acknowledgement): void {
    this.#acknowledgements.push(acknowledgement);
  }

  /** Resolves when all records that were put until now are durable, or were refused: then to `false`. */
  settled(): Promise<boolean> {
    if (this.#pending.size === 0) return Promise.resolve(true);
    const written = new Promise<boolean>((resolve) => this.#whenWritten.push(resolve));
    this.commit();
    return written;
  }

  /** How many batches a full disk has refused. */
  get refusals(): number {
    return this.#refusals;
  }

  /**
   * Writes the changes since the last time, unless the disk is busy with those: the owner calls it again
   * after each `durable` and `refused`.
   */
  commit(): void {
    if (!this.#isWriting) this.finish();
  }

  /** Writes the changes since the last time at once: no more will come. */
  finish(): void {
    if (this.#batch.count + this.#acknowledgements.length + this.#whenWritten.length === 0) return;
    const { engine, onFatal } = this.#deps;
    const batch = this.#batch;
    const number = this.#batchNumber++;
    const changedKeys = this.#changedKeys;
    const acknowledgements = this.#acknowledgements;
    const whenWritten = this.#whenWritten;
    this.#batch = engine.newBatch();
    this.#changedKeys = [];
    this.#acknowledgements = [];
    this.#whenWritten = [];
    this.#isWriting = true;
    engine.write(batch).then(
      () => {
        this.#isWriting = false;
        this.#written(changedKeys, number);
        this.#deps.durable(acknowledgements);
        for (const done of whenWritten) done(true);
      },
      (error: Error & { readonly code?: string }) => {
        this.#isWriting = false;
        if (error.code !== "READ_ONLY") {
          // `CLOSED`: this node is stopping.
          if (error.code !== "CLOSED") onFatal(error);
          return;
        }
        this.#refusals++;
        this.#written(changedKeys, number);
        // The trees have seen changes that are not there: they are built anew when they are needed.
        this.#trees.drop();
        this.#deps.refused(acknowledgements);
        for (const done of whenWritten) done(false);
      },
    );
  }

  /** The hash tree of a shard; `undefined` while it is being built. */
  treeOf(shard: ShardId): HashTree | undefined {
    return this.#trees.get(shard, () => this.#pendingOf(shard));
  }

  /** What stands for all records of a shard; `undefined`: its hash tree is not there now. */
  rootOf(shard: ShardId): number | undefined {
    return this.#trees.current(shard)?.root;
  }

  /** Whether a shard has any record, durable or not. Damage counts as a record. */
  hasRecords(shard: ShardId): boolean {
    using records = this.#deps.engine.iterate({ ...recordsOfShard(shard), keysOnly: true });
    return unlessDamaged(() => records.next()) !== false || [...this.#pendingOf(shard)].length > 0;
  }

  /**
   * Deletes everything of a shard. Calls `done` when that is durable, or with `false` if the disk is full.
   */
  clearShard(shard: ShardId, done: (isDone: boolean) => void): void {
    const deletions = this.deletionsOf(shard) + 1;
    const value = new Uint8Array(4);
    new DataView(value.buffer).setUint32(0, deletions);
    this.#batch.put(deletionsKey(shard), value);
    this.#deletions.set(shard, deletions);
    for (const { gte, lt } of spansOfShard(shard)) this.#batch.deleteRange(gte, lt);
    this.#dropPending((place) => place.shard === shard);
    this.#invalidateTree(shard);
    this.#whenWritten.push(done);
  }

  /**
   * How often this node has deleted the data of a shard. If the count is unreadable, a random one takes its
   * place, because it only has to differ from the earlier ones.
   */
  deletionsOf(shard: ShardId): number {
    let deletions = this.#deletions.get(shard);
    if (deletions === undefined) {
      const value = this.#get(deletionsKey(shard));
      if (value === null) deletions = this.#deps.random.below(2 ** 31);
      else deletions = value === undefined ? 0 : new DataView(value.buffer, value.byteOffset).getUint32(0);
      this.#deletions.set(shard, deletions);
    }
    return deletions;
  }

  /** Deletes the records of all other keyspaces. Calls `done` as `clearShard` does. */
  keepKeyspaces(isLive: (keyspace: KeyspaceId) => boolean, done: (isDone: boolean) => void): void {
    this.#whenWritten.push(done);
    this.#dropPending(({ keyspace }) => !isLive(keyspace));
    using records = this.#deps.engine.iterate({ prefix: ALL_RECORDS, keysOnly: true, skipsDamage: true });
    while (records.next()) {
      const { keyspace, shard } = placeOfRecord(records.key);
      const end = endOfRecords(shard, keyspace);
      if (!isLive(keyspace)) {
        this.#batch.deleteRange(recordKey({ shard, keyspace, key: NOTHING }), end);
        this.#invalidateTree(shard);
      }
      records.seek(end);
    }
  }

  #get(key: Uint8Array): Uint8Array | undefined | null {
    try {
      return this.#deps.engine.getSync(key);
    } catch (error) {
      if (damageOf(error) === undefined) throw error;
      return null;
    }
  }

  /**
   * The engine shows a deleted range until the batch is written, so a tree that is built before then is wrong
   * too.
   */
  #invalidateTree(shard: ShardId): void {
    this.#trees.drop(shard);
    this.#whenWritten.push(() => this.#trees.drop(shard));
  }

  /** Deletes what is on its way to the disk. */
  #dropPending(isDropped: (place: Place) => boolean): void {
    for (const [text, pending] of this.#pending) {
      const key = bytesOfName(text);
      const place = placeOfRecord(key);
      if (pending.record === undefined || !isDropped(place)) continue;
      this.#trees.drop(place.shard);
      this.#batch.delete(key);
      this.#keepPending(key, undefined);
    }
  }

  #keepPending(key: Uint8Array, record: Uint8Array | undefined): void {
    const text = nameOfBytes(key);
    const pending = this.#pending.get(text);
    if (pending === undefined) {
      this.#pending.set(text, { record, batch: this.#batchNumber });
    } else {
      pending.record = record;
      pending.batch = this.#batchNumber;
    }
    this.#changedKeys.push(text);
  }

  *#pendingOf(shard: ShardId): Iterable<readonly [Uint8Array, Uint8Array | undefined]> {
    for (const [text, { record }] of this.#pending) {
      const key = bytesOfName(text);
      if (((key[1]! << 8) | key[2]!) === shard) yield [key, record];
    }
  }

  #written(changedKeys: readonly string[], batch: number): void {
    for (const key of changedKeys) if (this.#pending.get(key)?.batch === batch) this.#pending.delete(key);
  }
}

const NOTHING = new Uint8Array(0);
