/**
 * The interface through which every command reads and writes keys: alone, in MULTI, in a script, or as a
 * request of the binary protocol. The leader implements it over its pending writes (`src/replica/write`), any
 * replica over its applied state (`src/replica/read`), and the coordinator over what it has fetched from
 * several groups (`src/coordinator`).
 */

import type { WrittenRecord } from "../../protocol/client/call-codec.ts";
import type { KeyspaceId, ShardId } from "../../protocol/ids.ts";
import type { Splice } from "../../protocol/log/mutations.ts";
import type { ErrorResponse, KeyValue, Scan } from "../../protocol/messages.ts";
import type { BufferSource } from "./buffer-pool.ts";
import type { DecodedCollection } from "./decoded-collection.ts";
import type { KeptPages } from "./tree/kept-pages.ts";
import type { Work } from "./work-meter.ts";

/**
 * The keys of one keyspace in one group, or in all groups for the coordinator. A transaction sees its own
 * writes, and its time does not advance.
 *
 * Methods throw `DataError` before they change anything: for a key that is locked or outside of the scope,
 * for a key or value beyond its limit, and for a write in a read-only transaction. They throw
 * `TransactionAborted` if the transaction exceeds its limit of size or of work.
 *
 * Writes keep the bytes that they are given, so the caller must not modify or reuse them. `event` is the name
 * under which Redis reports the write in keyspace notifications, or `NO_EVENT`.
 */
export interface Transaction extends PageStore {
  readonly scope: ShardScope;
  /** `undefined`: the default keyspace. */
  readonly keyspace: KeyspaceId | undefined;
  /** The log time, in milliseconds since the epoch. Deadlines are in log time. */
  readonly nowMs: number;
  /** The wall-clock time at `nowMs`. Clients use this time; `deadlines.ts` converts. */
  readonly wallMs: number;
  /**
   * Fields with a deadline up to this log time have expired. In a read, this may be earlier than `nowMs`: a
   * field expires only once the time of an applied entry has reached its deadline.
   */
  readonly expiredMs: number;

  /**
   * `undefined`: the key is missing or has expired. The entry and its value are borrowed until the next call
   * of any method.
   */
  get(key: Uint8Array): KeyEntry | undefined;
  /** Records that a client uses the value of a key, so that the key is evicted later than others. */
  touch(key: Uint8Array): void;
  /**
   * Reads one page of a shard's keys in byte order. The page may be shorter than the limit. The caller owns
   * it.
   */
  scan(shard: ShardId, range: KeyRange): ScanPage;

  /**
   * Sets a key to a string, and deletes the pages of a collection that it held. `deadline` must be after
   * `nowMs`, or 0 for none.
   */
  put(key: Uint8Array, value: Uint8Array, deadline: number, event: string): void;
  /** Like `put`, for the metadata of a collection. The pages that `metadata` names remain. */
  putCollection(key: Uint8Array, metadata: Uint8Array, deadline: number, event: string): void;
  /**
   * Replaces up to `length` bytes at `offset` with `bytes`, and keeps the deadline. A missing key counts as
   * empty, and a value shorter than `offset` is padded with zeros. The log holds only the change.
   */
  splice(key: Uint8Array, offset: number, length: number, bytes: Uint8Array, event: string): void;
  /** Changes the deadline of a key, if it exists. `deadline` must be after `nowMs`, or 0 for none. */
  setDeadline(key: Uint8Array, deadline: number, event: string): void;
  /** `keepsPages`: the caller has deleted the pages of the key's collection, or gives them to another key. */
  delete(key: Uint8Array, event: string, keepsPages?: boolean): void;
  /** Deletes all keys of a shard. */
  clear(shard: ShardId): void;
  /** Reports a further event for a key that the transaction has written. */
  notify(key: Uint8Array, event: string): void;

  /**
   * To be called before a command that could add data. Throws `TransactionAborted` (KEYSPACE_FULL) if the
   * keyspace is at its size limit.
   */
  expectRoom(): void;

  /**
   * The import mark of a shard (`src/replica/state/import-mark.ts`), borrowed like an entry. Only in a
   * read-write transaction.
   */
  importMark(shard: ShardId): Uint8Array | undefined;
  /** `undefined` deletes the mark, as does `clear` in the default keyspace. */
  setImportMark(shard: ShardId, value: Uint8Array | undefined): void;
  /**
   * For imports. While this is on, `nowMs` is earlier than any deadline that a client can set, so no key
   * counts as expired. `wallMs` does not change.
   */
  ignoreDeadlines(isOn: boolean): void;

  /**
   * The decoded collection that the leader has cached since an earlier command, unless it has expired. A
   * read-only transaction has no such cache.
   */
  findKept(key: Uint8Array): DecodedCollection | undefined;
  /** Offers the current state of a collection to `findKept`. */
  keep(key: Uint8Array, decoded: DecodedCollection): void;
  /**
   * Like `putCollection`, for a collection that the command has opened. The transaction need not read what it
   * replaces. `indexedDeadline`: the `firstDeadlineOf` the key so far.
   */
  replaceMetadata(
    key: Uint8Array,
    metadata: Uint8Array,
    deadline: number,
    indexedDeadline: number,
    event: string,
  ): void;
  /**
   * Like `splice`, for a collection that the command has opened. `editedBytes`: what this adds to the length
   * of the edited values.
   */
  editMetadata(key: Uint8Array, splices: readonly Splice[], editedBytes: number, event: string): void;

  /** Returns a watch token for `isUnchanged`. Only in a read-only transaction. */
  watch(key: Uint8Array): string;
  /**
   * Stands in for the revision of a missing key. It is at least the revision of the key's deletion, or of its
   * expired value. Only in a read-only transaction.
   */
  versionOfMissing(key: Uint8Array): number;
  /**
   * Whether the key was neither written nor has expired since the token was issued, and holds no expired
   * field.
   */
  isUnchanged(key: Uint8Array, token: string): boolean;

  /**
   * Keeps the current state for a long read that continues in a later transaction. Only in a read-only
   * transaction.
   */
  snapshot(): ReadSnapshot;

  /**
   * Starts the next command of a pipeline. The size limit and `rollBack` apply to the writes since the last
   * savepoint.
   */
  savepoint(): void;
  /** Undoes the writes since the last savepoint, or all writes if there is none. */
  rollBack(): void;
  /** Must follow each command of a pipeline. Checks the size limit, which includes the reply because the log stores it with the writes.
   * A negative number exempts bytes from the limit. */
  reserve(replyBytes: number): void;
  /** Whether the writes and replies so far are enough for one log record. A pipeline must end then. */
  readonly isFull: boolean;
  /** Whether the writes so far have used up the room that a size limit leaves. */
  readonly lacksRoom: boolean;
  /** The log record that the writes so far will form. `undefined`: there are none. */
  readonly record: WrittenRecord | undefined;
}

/**
 * The pages of collections, by the shard of their key, the collection's id and their number. `collection.ts`
 * is the only user, besides the functions that copy keys. A page must exist, except for `putPage`.
 */
export interface PageStore {
  /** The revision that the transaction's writes get; 0 in a read-only transaction. */
  readonly revision: number;
  /** For decoded pages. In a read-only transaction they are valid until the command ends. */
  readonly buffers: BufferSource;
  /** Keeps decoded pages for later commands; `undefined` in a read-only transaction. */
  readonly keptPages: KeptPages | undefined;
  /** Charged with each key and page that is read. A command charges other long work itself. */
  readonly work: Work;
  /** An id that the shards of this group have never used. */
  newCollectionId(): number;
  /**
   * Reads a page, which is borrowed until the next call of any method. `revision`: the page was not written
   * after this revision. If that revision is applied, the pending writes need not be searched.
   */
  getPage(shard: ShardId, id: number, page: number, revision: number): Uint8Array;
  putPage(shard: ShardId, id: number, page: number, value: Uint8Array): void;
  editPage(shard: ShardId, id: number, page: number, splices: readonly Splice[]): void;
  deletePage(shard: ShardId, id: number, page: number): void;
  /**
   * Copies all pages of a collection, and returns the id of the copy. The log holds no pages: each replica
   * copies its own.
   */
  copyPages(fromShard: ShardId, fromId: number, shard: ShardId, estimatedBytes: number): number;
}

/**
 * The shards that the current step of a transaction may use: those of the group. A step that uses several
 * shards of a cluster's only group pins that group against automatic splits, because the step would be slower
 * after a split. Below feature level 4 there is no coordinator, and a split would make such a step fail. So
 * at those levels, a step in a cluster with several groups may use only one shard.
 */
export interface ShardScope {
  /** The shard to which the request was sent, and whose session it uses. */
  readonly home: ShardId;
  shardOf(key: Uint8Array): ShardId;
  /** Whether the group serves the shard. */
  holds(shard: ShardId): boolean;
  /** Whether the group serves all shards of the keyspace. */
  readonly holdsAll: boolean;
  /** Whether `copyPages` may copy from one shard to another. */
  readonly isOneGroup: boolean;
  /**
   * Sets the shard of the next step. `undefined`: the sender can divide the step, so it may use all shards of
   * any group without a pin.
   */
  confine(shard: ShardId | undefined): void;
  /** Returns `shard`. Throws `DataError` (CROSS_SHARD) if the step cannot use it. */
  use(shard: ShardId): ShardId;
  /** Returns all shards of the keyspace in ascending order. Throws as `use` does. */
  useAll(): readonly ShardId[];
  /** Throws `DataError` (BLOCKED) if a transaction across groups has locked the key. */
  expectUnlocked(shard: ShardId, key: Uint8Array): void;

  /** Whether a step of this transaction can meet a lock or a key of another group. */
  readonly mayMeetObstacle: boolean;
  /** Whether the request may run again after its data was fetched from the disk. */
  readonly mayMiss: boolean;
  /** Whether lookups have missed the page cache lately, on any shard of the node. */
  readonly isCold: boolean;
  /**
   * How many lookups of the current step have needed data from the disk. Each has thrown `DataError`, and is
   * an obstacle.
   */
  readonly misses: number;
  /**
   * Sets whether the following lookups miss instead of waiting for the disk. They wait at first, and always
   * without `mayMiss`.
   */
  allowMisses(allows: boolean): void;
  /**
   * The error of the first lock, key of another group or miss that a step has met since the last call. A
   * script or a MULTI block may continue after that error, but the step must be rolled back. It runs again
   * after the lock is released, after the fetch, or at the coordinator.
   */
  takeObstacle(): ErrorResponse | undefined;
}

export interface ReadSnapshot {
  /**
   * Makes `get` and `getPage` read the snapshot until the transaction ends. `false`: the transaction is not
   * of the same replica.
   */
  resume(transaction: Transaction): boolean;
  release(): void;
}

export interface KeyEntry {
  readonly value: Uint8Array;
  /** The deadline in log time; 0: none. */
  readonly expiresAt: number;
  /**
   * The revision of the last write: 1 for a value from before feature level 3, and 0 while the shard is below
   * that level.
   */
  readonly revision: number;
  /** Whether the value is the metadata of a collection instead of a string. */
  readonly isCollection: boolean;
  /** The coordinator has not fetched the string, so reading `value` ends the command. */
  readonly lacksValue?: true;
}

export type KeyRange = Pick<Scan, "start" | "end" | "limit" | "keysOnly" | "withTypes">;

export interface ScanPage {
  readonly kind: "entries";
  readonly entries: readonly KeyValue[];
  /** Whether the scan continues after the last key. */
  readonly more: boolean;
  /** Of an empty page with `more`: the scan has skipped all keys before this one. */
  readonly resumeAt?: Uint8Array | undefined;
}

export const NO_EVENT = "";
