import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { hasExpired } from "../../data/deadlines.ts";
import { DataError } from "../../data/errors.ts";
import type { KeyEntry, KeyRange, ScanPage, Transaction } from "../../data/transaction.ts";
import { type KeyOwnership, ROUTED, validateKey, validateKeyspace } from "../key-ownership.ts";
import type { GroupData } from "../state/group-data.ts";

/** The times with which a read compares deadlines. */
export interface ReadTime {
  /** Keys with a deadline at or before this log time have expired. */
  logMs: number;
  /** The time that a new entry would get, which is the log time or later. */
  clockMs: number;
  /** The wall-clock time at `clockMs`. It is earlier while the log is ahead of the wall clock. */
  wallMs: number;
  /** Whether the read must not return a key that has expired by `clockMs` but not by `logMs`. */
  checksClockExpiry: boolean;
}

/** A read-only transaction on the applied state. It never sees pending writes. One object serves all reads of a shard. */
export class ReadTransaction implements Transaction {
  readonly shard: ShardId;
  readonly isFull = false;
  keyspace: KeyspaceId | undefined;
  nowMs = 0;
  wallMs = 0;
  /** Whether the result is invalid, because the transaction met a key that has expired by the clock but not by the log. */
  metOverdueKey = false;
  readonly #data: GroupData;
  #ownership = ROUTED;
  #logMs = 0;
  #overdueMs = 0;
  #deletedKeysMax = 0;

  constructor(data: GroupData) {
    this.shard = data.shard;
    this.#data = data;
  }

  /** Starts the next transaction. `deletedKeysMax`: see `readScanPage`. */
  begin(
    keyspace: KeyspaceId | undefined,
    time: Readonly<ReadTime>,
    ownership: KeyOwnership,
    deletedKeysMax: number,
  ): void {
    this.keyspace = keyspace;
    this.nowMs = time.clockMs;
    this.wallMs = time.wallMs;
    this.metOverdueKey = false;
    this.#ownership = ownership;
    this.#logMs = time.logMs;
    this.#overdueMs = time.checksClockExpiry ? time.clockMs : time.logMs;
    this.#deletedKeysMax = deletedKeysMax;
  }

  get(key: Uint8Array): KeyEntry | undefined {
    validateKey(this.#ownership, this.keyspace, key);
    const entry = this.#data.get(this.keyspace, key);
    if (entry === undefined || !hasExpired(entry.expiresAt, this.#overdueMs)) return entry;
    if (entry.expiresAt > this.#logMs) this.metOverdueKey = true;
    return undefined;
  }

  scan(range: KeyRange): ScanPage {
    validateKeyspace(this.#ownership, this.keyspace);
    const options = { now: this.#logMs, deletedKeysMax: this.#deletedKeysMax };
    const page = this.#data.scan(this.keyspace, range, options, (deadline) =>
      hasExpired(deadline, this.#overdueMs),
    );
    if (page === undefined) this.metOverdueKey = true;
    return page ?? { kind: "entries", entries: [], more: false };
  }

  watch(key: Uint8Array): string {
    const exists = this.get(key) !== undefined;
    return this.#data.watched.watch(this.#data.engineKey(this.keyspace, key), exists);
  }

  isUnchanged(key: Uint8Array, token: string): boolean {
    const exists = this.get(key) !== undefined;
    return this.#data.watched.isUnchanged(this.#data.engineKey(this.keyspace, key), exists, token);
  }

  readonly put = refuseWrite;
  readonly splice = refuseWrite;
  readonly setDeadline = refuseWrite;
  readonly delete = refuseWrite;
  readonly clear = refuseWrite;
  readonly notify = refuseWrite;

  // A read has no writes to undo, and its reply is not logged.
  savepoint(): void {}
  rollBack(): void {}
  reserve(): void {}
}

function refuseWrite(): never {
  throw new DataError("BAD_REQUEST", "a read-only transaction cannot write");
}
