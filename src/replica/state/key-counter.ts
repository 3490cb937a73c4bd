import type { CountState } from "../../../protocol/client/count-messages.ts";
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { storedBytesOf } from "../../data/collection-header.ts";
import { hasExpired } from "../../data/deadlines.ts";
import { endOf, fieldExpiryOf, firstDeadlineOf } from "../../data/field-expiry.ts";
import { compareBytes, concatBytes } from "../../lib/bytes.ts";
import type { EngineIterator, StoredEntry } from "../../storage/engine.ts";
import type { ApplyBuffer } from "./apply-buffer.ts";
import { type EngineKeys, parseExpiryRow, prefixBytesOf } from "./engine-keys.ts";

/** The number of entries that a step may still read. */
export interface CountBudget {
  entries: number;
}

export type CounterDump = readonly [
  keys: number,
  bytes: number,
  expiring: number,
  withExpiringFields: number,
  unloggedKeys: number,
  unloggedUntilMs: number,
];

/** Reading this many bytes of a value takes about as long as reading an entry. */
export const BYTES_PER_ENTRY = 1024;
const DELETED_KEYS_MAX = 2048;
const NO_KEY = new Uint8Array(0);
const ZERO = Uint8Array.of(0);

/**
 * Counts the keys of one keyspace in one shard. A scan counts them once, in steps. From then on, and
 * meanwhile for the keys that the scan has passed, `change` follows the writes.
 *
 * An expired key stays stored until the leader has logged its deletion. To leave such keys out, a second scan
 * follows the clock through the expiry index, and notes when the keys that it passes end.
 */
export class KeyCounter {
  /** The stored keys, including expired ones. */
  keys = 0;
  /** Their lengths and `storedBytesOf` their values. */
  bytes = 0;
  /** Those with a deadline of their own. */
  expiring = 0;
  /** The sum of those deadlines. It is not stored, so it is NaN in a counter that was restored with some. */
  deadlineSum = 0;
  /** The hashes in which a field has a deadline. */
  withExpiringFields = 0;
  /** Whether the scan has counted all keys. */
  isComplete = false;
  readonly #shard: ShardId;
  readonly #keyspace: KeyspaceId | undefined;
  readonly #engineKeys: EngineKeys;
  readonly #buffer: ApplyBuffer;
  #lastKey: Uint8Array | undefined;
  /** The keys for which `expiresUnlogged` holds, and the latest of their deadlines. */
  readonly #unlogged = { keys: 0, untilMs: 0 };
  /** No row of the expiry index has an earlier deadline. */
  #earliestMs = Number.POSITIVE_INFINITY;
  /** The first row of the expiry index that the second scan has not passed is this one or a later one. */
  #nextRow: { readonly deadline: number; readonly key: Uint8Array } = { deadline: 0, key: NO_KEY };
  /** For the stored keys whose rows it has passed: how many end at each time. */
  readonly #ends = new Map<number, number>();

  constructor(shard: ShardId, keyspace: KeyspaceId | undefined, keys: EngineKeys, buffer: ApplyBuffer) {
    this.#shard = shard;
    this.#keyspace = keyspace;
    this.#engineKeys = keys;
    this.#buffer = buffer;
  }

  /** Whether a write of the key must be reported to `change`. */
  covers(key: Uint8Array): boolean {
    return this.isComplete || (this.#lastKey !== undefined && compareBytes(key, this.#lastKey) <= 0);
  }

  /** Adds or removes a stored entry. */
  change(key: Uint8Array, entry: StoredEntry | undefined, sign: 1 | -1): void {
    if (entry === undefined) return;
    if (expiresUnlogged(entry)) {
      this.#unlogged.keys += sign;
      this.#unlogged.untilMs = Math.max(this.#unlogged.untilMs, entry.expiresAt);
      return;
    }
    this.keys += sign;
    this.bytes += sign * (key.length + storedBytesOf(entry));
    if (entry.expiresAt !== 0) {
      this.expiring += sign;
      this.deadlineSum = this.expiring === 0 ? 0 : this.deadlineSum + sign * entry.expiresAt;
    }
    if (fieldExpiryOf(entry) !== undefined) this.withExpiringFields += sign;
    const deadline = firstDeadlineOf(entry);
    if (deadline === 0) return;
    this.#earliestMs = Math.min(this.#earliestMs, deadline);
    const next = this.#nextRow;
    if ((deadline - next.deadline || compareBytes(key, next.key)) < 0) this.#noteEnd(endOf(entry), sign);
  }

  /**
   * Continues both scans at the log time `logMs`. After `done`, `expiredAt` is exact for times up to
   * `untilMs`.
   */
  advance(logMs: number, untilMs: number, budget: CountBudget): CountState {
    const isCounted = this.count(budget);
    if (this.#unlogged.keys > 0 && !hasExpired(this.#unlogged.untilMs, logMs)) return "needsScan";
    return isCounted ? this.#scanRows(untilMs, budget) : "paused";
  }

  /** Continues the first scan. Returns whether it has ended. */
  count(budget: CountBudget): boolean {
    if (!this.isComplete && budget.entries > 0) this.#scanKeys(budget);
    return this.isComplete;
  }

  /** Only of a complete counter. */
  dump(): CounterDump {
    const { keys, untilMs } = this.#unlogged;
    return [this.keys, this.bytes, this.expiring, this.withExpiringFields, Math.max(0, keys), untilMs];
  }

  /** Makes a new counter complete. Without a dump, the shard has no keys. */
  restore(dump: CounterDump = [0, 0, 0, 0, 0, 0]): this {
    const unlogged = this.#unlogged;
    [this.keys, this.bytes, this.expiring, this.withExpiringFields, unlogged.keys, unlogged.untilMs] = dump;
    this.deadlineSum = this.expiring === 0 ? 0 : Number.NaN;
    this.#earliestMs = 0;
    this.isComplete = true;
    return this;
  }

  /** The number of stored keys that have expired at this time. */
  expiredAt(timeMs: number): number {
    let expired = 0;
    for (const [endMs, count] of this.#ends) if (hasExpired(endMs, timeMs)) expired += count;
    return expired;
  }

  #scanKeys(budget: CountBudget): void {
    const [gte, lt] = this.#engineKeys.keyspaceSpan(this.#shard, this.#keyspace);
    const from = this.#lastKey === undefined ? { gte } : { gt: this.#engineKey(this.#lastKey).slice() };
    const prefixBytes = prefixBytesOf(this.#keyspace);
    using entry = this.#buffer.reader().iterate({ ...from, lt, deletedKeysMax: DELETED_KEYS_MAX });
    while (entry.next()) {
      this.#lastKey = entry.keyBytes.slice(entry.keyStart + prefixBytes, entry.keyEnd);
      this.change(this.#lastKey, entry, 1);
      if (!spend(budget, entry)) return;
    }
    if (entry.isInterrupted) {
      this.#lastKey = entry.key.slice(prefixBytes);
      return;
    }
    if (entry.shouldYield) budget.entries = 0;
    this.isComplete = true;
  }

  #scanRows(untilMs: number, budget: CountBudget): CountState {
    if (this.expiring + this.withExpiringFields === 0) this.#earliestMs = Number.POSITIVE_INFINITY;
    if (untilMs < Math.max(this.#earliestMs, this.#nextRow.deadline)) return "done";
    const engine = this.#buffer.reader();
    const rowAt = (deadline: number, key: Uint8Array): Uint8Array =>
      this.#engineKeys.ofExpiryRow(this.#shard, this.#keyspace, deadline, key).slice();
    const gte = rowAt(this.#nextRow.deadline, this.#nextRow.key);
    const lt = rowAt(untilMs + 1, NO_KEY);
    using row = engine.iterate({ gte, lt, keysOnly: true, deletedKeysMax: DELETED_KEYS_MAX });
    while (row.next()) {
      const { deadline, key } = parseExpiryRow(row.key, this.#keyspace);
      // The row of a hash may stand for one of its fields.
      this.#noteEnd(
        this.withExpiringFields === 0 ? deadline : endOf(engine.getEntry(this.#engineKey(key))!),
        1,
      );
      this.#passRow(row);
      if (!spend(budget, row)) return "paused";
    }
    if (row.isInterrupted) {
      this.#passRow(row);
      return "paused";
    }
    this.#nextRow = { deadline: untilMs + 1, key: NO_KEY };
    return "done";
  }

  #passRow(row: EngineIterator): void {
    const { deadline, key } = parseExpiryRow(row.key, this.#keyspace);
    this.#nextRow = { deadline, key: concatBytes([key, ZERO]) };
  }

  #noteEnd(endMs: number, sign: 1 | -1): void {
    const count = (this.#ends.get(endMs) ?? 0) + sign;
    if (count === 0) this.#ends.delete(endMs);
    else this.#ends.set(endMs, count);
  }

  #engineKey(key: Uint8Array): Uint8Array {
    return this.#engineKeys.of(this.#shard, this.#keyspace, key);
  }
}

/** The engine drops such a value of an old command by itself, so no counter includes it. */
function expiresUnlogged({ revision, expiresAt }: StoredEntry): boolean {
  return revision === 0 && expiresAt !== 0;
}

/** Charges the current entry. Returns whether the step may continue. */
export function spend(budget: CountBudget, entry: EngineIterator): boolean {
  budget.entries -= 1 + (entry.valueEnd - entry.valueStart) / BYTES_PER_ENTRY;
  return budget.entries > 0 && entry.shouldYield !== true;
}
