/**
 * Lists the keys of a group by their deadline, so that the leader can delete them when they expire
 * (`docs/internals/decisions/writes.md#keys-expire-by-log-time`). A hash is listed under the first deadline
 * of the key or of a field.
 *
 * The rows are engine keys without a value. They are replicated state, and exact: each mutation names the row
 * that it replaces. The cursors are local, and only tell the leader where to search.
 */
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import type { KeyMutation } from "../../../protocol/log/mutations.ts";
import { compareBytes, concatBytes } from "../../lib/bytes.ts";
import { unlessDamaged } from "../../storage/storage-error.ts";
import type { ApplyBuffer } from "./apply-buffer.ts";
import { type EngineKeys, parseExpiryRow, SECTIONS } from "./engine-keys.ts";
import { keyspaceAt, keyspaceShardOf, shardAt } from "./keyspace-shards.ts";

export interface DueKeys {
  readonly shard: ShardId;
  readonly keyspace: KeyspaceId | undefined;
  readonly keys: readonly Uint8Array[];
  /** The deadline of the first key. */
  readonly firstDeadline: number;
}

/** The first row of a position that `takeDue` has not returned is this one or a later one. */
interface RowCursor {
  deadline: number;
  key: Uint8Array;
}

const NO_BYTES = new Uint8Array(0);
const ZERO = Uint8Array.of(0);
/** The size of one call's result. A key counts with some bytes more than it has. */
const DUE_BYTES_MAX = 128 * 1024;
const BYTES_PER_KEY = 128;
/** After this many deleted rows, the search for the next deadline is left for the next call. */
const DELETED_ROWS_MAX = 256;
const HELD_RETRY_MS = 1000;

export class ExpiryIndex {
  /** No row that `takeDue` has yet to return has an earlier deadline. */
  nextDeadline = Number.POSITIVE_INFINITY;
  /** Whether the last call of `takeDue` has passed over a shard that is held. */
  isHolding = false;
  readonly #keys: EngineKeys;
  readonly #buffer: ApplyBuffer;
  /** By position. */
  readonly #cursors = new Map<number, RowCursor>();
  /** By position: the earliest deadline of the keys that `takeDue` has returned, and that were locked. */
  #skipped: Map<number, number> | undefined;

  constructor(keys: EngineKeys, buffer: ApplyBuffer) {
    this.#keys = keys;
    this.#buffer = buffer;
  }

  /** Moves a key from one deadline to another; 0: none. */
  update({ shard, keyspace, key }: KeyMutation, before: number, after: number): void {
    if (before === after) return;
    if (before !== 0) this.#buffer.delete(this.#keys.ofExpiryRow(shard, keyspace, before, key));
    if (after === 0) return;
    this.#buffer.put(this.#keys.ofExpiryRow(shard, keyspace, after, key), NO_BYTES);
    this.#moveBack(keyspaceShardOf(shard, keyspace), after);
  }

  /** A due key cannot be deleted now. `takeDue` returns it again after `retrySkipped`. */
  skip(keyspaceShard: number, deadline: number): void {
    this.#skipped ??= new Map();
    this.#skipped.set(keyspaceShard, Math.min(deadline, this.#skipped.get(keyspaceShard) ?? deadline));
  }

  /**
   * Makes `takeDue` return a key again, such as a hash that still has expired fields, and the keys after it.
   */
  putBack(keyspaceShard: number, deadline: number, key: Uint8Array): void {
    this.#moveBack(keyspaceShard, deadline, key);
  }

  retrySkipped(): void {
    for (const [keyspaceShard, deadline] of this.#skipped ?? []) this.#moveBack(keyspaceShard, deadline);
    this.#skipped = undefined;
  }

  /**
   * Searches the given positions from their start. A new leader must call it, because removals of an earlier
   * term may be lost.
   */
  rewind(keyspaceShards: Iterable<number>): void {
    this.#cursors.clear();
    this.#skipped = undefined;
    this.nextDeadline = Number.POSITIVE_INFINITY;
    for (const keyspaceShard of keyspaceShards) this.#moveBack(keyspaceShard, 0);
  }

  /** Stops searching the positions that match. */
  forget(matches: (keyspaceShard: number) => boolean): void {
    for (const keyspaceShard of this.#cursors.keys())
      if (matches(keyspaceShard)) this.#cursors.delete(keyspaceShard);
    for (const keyspaceShard of this.#skipped?.keys() ?? [])
      if (matches(keyspaceShard)) this.#skipped!.delete(keyspaceShard);
  }

  /**
   * Some of the keys that have expired at `nowMs`. Each is returned once. The keys of a shard that `isHeld`
   * wait for a later call.
   */
  takeDue(nowMs: number, isHeld: (shard: ShardId) => boolean): readonly DueKeys[] {
    const due: DueKeys[] = [];
    const budget = { bytes: DUE_BYTES_MAX };
    this.nextDeadline = Number.POSITIVE_INFINITY;
    this.isHolding = false;
    for (const [keyspaceShard, cursor] of this.#cursors) {
      if (cursor.deadline <= nowMs && budget.bytes > 0) {
        if (isHeld(shardAt(keyspaceShard))) {
          this.isHolding = true;
          this.nextDeadline = Math.min(this.nextDeadline, nowMs + HELD_RETRY_MS);
          continue;
        }
        const read = (skipsDamage: boolean): DueKeys =>
          this.#read(shardAt(keyspaceShard), keyspaceAt(keyspaceShard), cursor, nowMs, budget, skipsDamage);
        // Skipping damage may uncover outdated rows. That is harmless, because the key's own deadline
        // decides.
        const found = unlessDamaged(() => read(false)) ?? read(true);
        if (found.keys.length > 0) due.push(found);
      }
      if (cursor.deadline === Number.POSITIVE_INFINITY) this.#cursors.delete(keyspaceShard);
      this.nextDeadline = Math.min(this.nextDeadline, cursor.deadline);
    }
    return due;
  }

  #moveBack(keyspaceShard: number, deadline: number, key: Uint8Array = NO_BYTES): void {
    const cursor = this.#cursors.get(keyspaceShard);
    if (cursor !== undefined && (deadline - cursor.deadline || compareBytes(key, cursor.key)) > 0) return;
    this.#cursors.set(keyspaceShard, { deadline, key });
    this.nextDeadline = Math.min(this.nextDeadline, deadline);
  }

  #read(
    shard: ShardId,
    keyspace: KeyspaceId | undefined,
    cursor: RowCursor,
    nowMs: number,
    budget: { bytes: number },
    skipsDamage: boolean,
  ): DueKeys {
    const engine = this.#buffer.reader();
    const gte = this.#keys.ofExpiryRow(shard, keyspace, cursor.deadline, cursor.key).slice();
    const notDue = this.#keys.ofExpiryRow(shard, keyspace, nowMs + 1, NO_BYTES).slice();
    const keys: Uint8Array[] = [];
    let firstDeadline = 0;
    using rows = engine.iterate({ gte, lt: notDue, keysOnly: true, skipsDamage });
    while (rows.next()) {
      const { deadline, key } = parseExpiryRow(rows.key, keyspace);
      if (keys.length === 0) firstDeadline = deadline;
      keys.push(new Uint8Array(key));
      budget.bytes -= BYTES_PER_KEY + key.length;
      if (budget.bytes > 0) continue;
      cursor.deadline = deadline;
      cursor.key = concatBytes([key, ZERO]);
      return { shard, keyspace, keys, firstDeadline };
    }
    const [, lt] = this.#keys.keyspaceSpan(shard, keyspace, SECTIONS.expiry);
    using later = engine.iterate({
      gte: notDue,
      lt,
      keysOnly: true,
      deletedKeysMax: DELETED_ROWS_MAX,
      skipsDamage,
    });
    cursor.key = NO_BYTES;
    if (later.next()) cursor.deadline = parseExpiryRow(later.key, keyspace).deadline;
    else cursor.deadline = later.isInterrupted ? nowMs + 1 : Number.POSITIVE_INFINITY;
    return { shard, keyspace, keys, firstDeadline };
  }
}
