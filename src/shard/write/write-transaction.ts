import type { Mutation } from "../../../protocol/effects.ts";
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { hasExpired } from "../../data/deadlines.ts";
import { lengthAfterSplice } from "../../data/edited-entry.ts";
import { DataError, TransactionAborted } from "../../data/errors.ts";
import {
  type KeyEntry,
  type KeyRange,
  NO_EVENT,
  type ScanPage,
  type Transaction,
} from "../../data/transaction.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { GroupScope, type KeyLayout } from "../group-scope.ts";
import type { GroupData } from "../state/group-data.ts";
import type { Overlay } from "./overlay.ts";

/** A pipeline ends once its record has this many bytes, or once it edits values of that many. */
const FULL_LOGGED_BYTES = 512 * 1024;
const FULL_EDITED_BYTES = 16 * 1024 * 1024;
const NO_BYTES = new Uint8Array(0);

/**
 * A read-write transaction: it reads through the overlay, and appends its mutations to it. One object serves all transactions of a group.
 *
 * The size limit applies to two sums: the bytes that the log must hold, and the length of the edited values, which every replica rewrites.
 * A key that is written several times counts with one value.
 */
export class WriteTransaction implements Transaction {
  readonly scope: GroupScope;
  keyspace: KeyspaceId | undefined;
  nowMs = 0;
  wallMs = 0;
  readonly #data: GroupData;
  readonly #overlay: Overlay;
  #revision = 0;
  #bytesMax = 0;
  /** The positions of the first mutation and of the savepoint in the overlay. */
  #start = 0;
  #savepoint = 0;
  /** The sums before the savepoint, and since. */
  #savedLoggedBytes = 0;
  #savedEditedBytes = 0;
  #loggedBytes = 0;
  #editedBytes = 0;
  #replyBytes = 0;

  constructor(data: GroupData, overlay: Overlay) {
    this.scope = new GroupScope(data);
    this.#data = data;
    this.#overlay = overlay;
  }

  setTime(nowMs: number, wallMs: number): void {
    this.nowMs = nowMs;
    this.wallMs = wallMs;
  }

  /** Starts the next transaction, whose writes get `revision`. See `GroupScope.begin`. */
  begin(
    home: ShardId,
    keyspace: KeyspaceId | undefined,
    revision: number,
    layout: KeyLayout | undefined,
    bytesMax: number,
  ): void {
    this.keyspace = keyspace;
    this.#revision = revision;
    this.scope.begin(home, keyspace, layout);
    this.#bytesMax = bytesMax;
    this.savepoint();
    this.#start = this.#savepoint;
    this.#savedLoggedBytes = 0;
    this.#savedEditedBytes = 0;
  }

  /** Undoes all writes, including those before a savepoint. */
  abort(): void {
    this.#savepoint = this.#start;
    this.rollBack();
  }

  mutations(): readonly Mutation[] {
    return this.#overlay.mutations.slice(this.#start);
  }

  /** The length of the values that the overlay may copy for this transaction. */
  get editedBytes(): number {
    return this.#savedEditedBytes + this.#editedBytes;
  }

  get isFull(): boolean {
    return (
      this.#savedLoggedBytes + this.#loggedBytes + this.#replyBytes >= FULL_LOGGED_BYTES ||
      this.editedBytes >= FULL_EDITED_BYTES
    );
  }

  get(key: Uint8Array): KeyEntry | undefined {
    const entry = this.#overlay.get(this.scope.useKey(key), this.keyspace, key);
    return entry === undefined || hasExpired(entry.expiresAt, this.nowMs) ? undefined : entry;
  }

  scan(shard: ShardId, range: KeyRange): ScanPage {
    return this.#overlay.scan(this.scope.use(shard), this.keyspace, range, this.nowMs);
  }

  put(key: Uint8Array, value: Uint8Array, deadline: number, event: string): void {
    const { keyspace } = this;
    const shard = this.scope.useKey(key);
    validateLength(value.length);
    this.#add({ kind: "put", shard, keyspace, key, event, value, deadline, isCollection: false });
  }

  splice(key: Uint8Array, offset: number, length: number, value: Uint8Array, event: string): void {
    const { keyspace } = this;
    const shard = this.scope.useKey(key);
    const entry = this.get(key);
    const after = lengthAfterSplice(entry?.value.length ?? 0, offset, length, value.length);
    validateLength(after);
    this.#countEdit(entry, after);
    // Replicas ignore deadlines, so they would edit an expired value.
    if (entry === undefined) this.put(key, NO_BYTES, 0, NO_EVENT);
    this.#add({ kind: "splice", shard, keyspace, key, event, offset, length, value });
  }

  setDeadline(key: Uint8Array, deadline: number, event: string): void {
    const { keyspace } = this;
    const shard = this.scope.useKey(key);
    const entry = this.get(key);
    if (entry === undefined) return;
    this.#countEdit(entry, entry.value.length);
    this.#add({ kind: "setDeadline", shard, keyspace, key, event, deadline });
  }

  delete(key: Uint8Array, event: string): void {
    this.#add({ kind: "delete", shard: this.scope.useKey(key), keyspace: this.keyspace, key, event });
  }

  clear(shard: ShardId): void {
    this.#add({ kind: "clear", shard: this.scope.use(shard), keyspace: this.keyspace });
  }

  notify(key: Uint8Array, event: string): void {
    this.#add({ kind: "notify", shard: this.scope.useKey(key), keyspace: this.keyspace, key, event });
  }

  watch(): string {
    throw new DataError("BAD_REQUEST", "a read-write transaction cannot issue watch tokens");
  }

  isUnchanged(key: Uint8Array, token: string): boolean {
    const exists = this.get(key) !== undefined;
    const shard = this.scope.shardOf(key);
    // Tokens are issued on the applied state, so every pending write is later.
    if (this.#overlay.changes(shard, this.keyspace, key)) return false;
    return this.#data
      .watched(shard)
      .isUnchanged(this.#data.engineKey(shard, this.keyspace, key), exists, token);
  }

  savepoint(): void {
    this.#savepoint = this.#overlay.mutations.length;
    this.#savedLoggedBytes += this.#loggedBytes + this.#replyBytes;
    this.#savedEditedBytes += this.#editedBytes;
    this.#resetSums();
  }

  rollBack(): void {
    this.#overlay.truncate(this.#savepoint);
    this.#resetSums();
  }

  reserve(replyBytes: number): void {
    this.#replyBytes += replyBytes;
    if (this.#loggedBytes + this.#replyBytes > this.#bytesMax) this.#compact();
  }

  #resetSums(): void {
    this.#loggedBytes = 0;
    this.#editedBytes = 0;
    this.#replyBytes = 0;
  }

  #add(mutation: Mutation): void {
    this.#overlay.add(mutation, this.#revision);
    this.#loggedBytes += bytesOf(mutation);
    // The slack keeps the cost of compaction linear. `reserve` enforces the exact limit at the end.
    if (this.#loggedBytes > 2 * this.#bytesMax) this.#compact();
  }

  #countEdit(entry: KeyEntry | undefined, lengthAfter: number): void {
    const counted = entry?.revision === this.#revision ? entry.value.length : 0;
    this.#editedBytes += Math.max(0, lengthAfter - counted);
    if (this.#editedBytes <= this.#bytesMax) return;
    throw new TransactionAborted(
      "TOO_LARGE",
      `the edited values of a transaction may have at most ${this.#bytesMax} bytes, and each counts with its full length; nothing was changed`,
    );
  }

  /** Reduces each mutation that a later one overwrites to its event. Aborts the transaction if it still exceeds the limit. */
  #compact(): void {
    const overlay = this.#overlay;
    const overwritten = new Set<string>();
    const kept = overlay.mutations
      .slice(this.#savepoint)
      .reverse()
      .map((mutation): Mutation => {
        if (mutation.kind === "clear") return mutation;
        const { kind, shard, keyspace, key, event } = mutation;
        if (overwritten.has(nameOfBytes(key))) return { kind: "notify", shard, keyspace, key, event };
        if (kind === "put" || kind === "delete") overwritten.add(nameOfBytes(key));
        return mutation;
      });
    overlay.truncate(this.#savepoint);
    for (const mutation of kept.reverse()) overlay.add(mutation, this.#revision);
    this.#loggedBytes = kept.reduce((sum, mutation) => sum + bytesOf(mutation), 0);
    if (this.#loggedBytes + this.#replyBytes > this.#bytesMax) throw tooLarge(this.#bytesMax);
  }
}

export function tooLarge(bytesMax: number): TransactionAborted {
  return new TransactionAborted(
    "TOO_LARGE",
    `the writes and replies of a transaction may have at most ${bytesMax} bytes; nothing was changed`,
  );
}

function bytesOf(mutation: Mutation): number {
  if (mutation.kind === "put" || mutation.kind === "splice")
    return mutation.key.length + mutation.value.length;
  return mutation.kind === "clear" ? 0 : mutation.key.length;
}

function validateLength(bytes: number): void {
  if (bytes > VALUE_BYTES_MAX)
    throw new DataError("TOO_LARGE", "string exceeds maximum allowed size (proto-max-bulk-len)");
}
