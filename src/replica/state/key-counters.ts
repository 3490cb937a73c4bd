import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import type { KeyMutation } from "../../../protocol/log/mutations.ts";
import type { Work } from "../../data/work-meter.ts";
import type { StoredEntry } from "../../storage/engine.ts";
import type { ApplyBuffer } from "./apply-buffer.ts";
import { type EngineKeys, partsOf, shardOfEngineKey } from "./engine-keys.ts";
import { BYTES_PER_ENTRY, type CounterDump, KeyCounter } from "./key-counter.ts";
import { keyspaceAt, keyspaceShardOf, shardAt } from "./keyspace-shards.ts";

/**
 * A temporary counter is dropped after this much log time without use, because a counter makes each write
 * look up the value that it replaces.
 */
export const UNUSED_MS_MAX = 10 * 60_000;

/**
 * The brief counters are dropped after this many writes without a use. By then they have cost about as much
 * as counting a small database again.
 */
export const BRIEF_WRITES_MAX = 2000;
/** A transaction checks its CPU time after counting this many entries. */
const ENTRIES_PER_CHECK = 1000;

/** The stored counter of each keyspace shard. */
export type CountersDump = readonly (readonly [keyspaceShard: number, ...CounterDump])[];

/**
 * A replica's counters of keys (`docs/internals/decisions/reads.md#key-counts`). A keyspace with a size limit
 * has permanent ("kept") counters, which are stored with the group's state. Other counters are temporary.
 */
export class KeyCounters {
  /** Changes whenever a counter is removed or replaced, so that code that holds a counter can notice. */
  version = 0;
  readonly #keys: EngineKeys;
  readonly #buffer: ApplyBuffer;
  readonly #counters = new Map<number, KeyCounter>();
  /**
   * When each temporary counter was last used, in log time. Log time stands still while the group is idle, so
   * the time of a use is known only when the next entry arrives. Until then the value is `undefined`, and
   * `dropUnused` fills it in.
   */
  readonly #usedAtMs = new Map<number, number | undefined>();
  /** The temporary counters that only `useBriefly` has asked for, and the writes since its last call. */
  readonly #brief = new Set<number>();
  #writes = 0;

  constructor(keys: EngineKeys, buffer: ApplyBuffer) {
    this.#keys = keys;
    this.#buffer = buffer;
  }

  get isEmpty(): boolean {
    return this.#counters.size === 0;
  }

  find(shard: ShardId, keyspace: KeyspaceId | undefined): KeyCounter | undefined {
    return this.isEmpty ? undefined : this.#counters.get(keyspaceShardOf(shard, keyspace));
  }

  /** Returns the counter, creating a temporary one if necessary. Each use restarts its time to expiry. */
  use(shard: ShardId, keyspace: KeyspaceId | undefined): KeyCounter {
    const keyspaceShard = keyspaceShardOf(shard, keyspace);
    if (!this.#isKept(keyspaceShard)) this.#usedAtMs.set(keyspaceShard, undefined);
    this.#brief.delete(keyspaceShard);
    return this.#counters.get(keyspaceShard) ?? this.#create(keyspaceShard);
  }

  /** Like `use`, but a counter that it creates does not outlast many writes, and it prolongs no other. */
  useBriefly(shard: ShardId, keyspace: KeyspaceId | undefined): KeyCounter {
    const keyspaceShard = keyspaceShardOf(shard, keyspace);
    const known = this.#counters.get(keyspaceShard);
    if (known === undefined) this.#brief.add(keyspaceShard);
    if (this.#brief.has(keyspaceShard)) this.#usedAtMs.set(keyspaceShard, undefined);
    this.#writes = 0;
    return known ?? this.#create(keyspaceShard);
  }

  /**
   * Like `use`, and finishes `KeyCounter.advance` at once, for a transaction. If `work` ends that, the
   * counter keeps its progress. `undefined`: the shard must be scanned.
   */
  advanced(
    shard: ShardId,
    keyspace: KeyspaceId | undefined,
    logMs: number,
    untilMs: number,
    work: Work,
  ): KeyCounter | undefined {
    const counter = this.use(shard, keyspace);
    for (;;) {
      const budget = { entries: ENTRIES_PER_CHECK };
      const state = counter.advance(logMs, untilMs, budget);
      work.chargeBytes(BYTES_PER_ENTRY * (ENTRIES_PER_CHECK - (state === "paused" ? 0 : budget.entries)));
      if (state !== "paused") return state === "done" ? counter : undefined;
    }
  }

  /** Returns the counter, creating it if necessary, and makes it permanent until `release` is called. */
  keep(shard: ShardId, keyspace: KeyspaceId | undefined): KeyCounter {
    const keyspaceShard = keyspaceShardOf(shard, keyspace);
    this.#usedAtMs.delete(keyspaceShard);
    this.#brief.delete(keyspaceShard);
    return this.#counters.get(keyspaceShard) ?? this.#create(keyspaceShard);
  }

  /** Turns the permanent counters of the matching keyspace shards into temporary ones. */
  release(matches: (keyspaceShard: number) => boolean): void {
    for (const keyspaceShard of this.#counters.keys())
      if (this.#isKept(keyspaceShard) && matches(keyspaceShard)) this.#usedAtMs.set(keyspaceShard, undefined);
  }

  /** Whether `beforeWrite` will look up the key. */
  covers({ shard, keyspace, key }: KeyMutation): boolean {
    return this.find(shard, keyspace)?.covers(key) === true;
  }

  /** To be called before the engine gets a new value of a key, or its deletion. */
  beforeWrite(engineKey: Uint8Array, entry: StoredEntry | undefined): void {
    this.#writes++;
    const { keyspace, key } = partsOf(engineKey);
    const counter = this.find(shardOfEngineKey(engineKey), keyspace);
    if (!counter?.covers(key)) return;
    const stored = this.#buffer.findStored(engineKey);
    counter.change(key, stored && this.#buffer.chunks.entryOf(engineKey, stored), -1);
    counter.change(key, entry, 1);
  }

  /** To be called with -1 before a key that a counter `covers` is edited, and with 1 afterwards. */
  change(mutation: KeyMutation, entry: StoredEntry, sign: 1 | -1): void {
    if (sign === 1) this.#writes++;
    this.find(mutation.shard, mutation.keyspace)!.change(mutation.key, entry, sign);
  }

  /** Drops the temporary counters that were unused for too long. Call it with the time of each entry. */
  dropUnused(logMs: number): void {
    if (this.#usedAtMs.size === 0) return;
    if (this.#writes > BRIEF_WRITES_MAX) for (const keyspaceShard of this.#brief) this.#remove(keyspaceShard);
    for (const [keyspaceShard, usedAtMs] of this.#usedAtMs) {
      if (usedAtMs === undefined) this.#usedAtMs.set(keyspaceShard, logMs);
      else if (logMs - usedAtMs > UNUSED_MS_MAX) this.#remove(keyspaceShard);
    }
  }

  /** To be called after all keys of the matching keyspace shards were deleted. */
  emptied(matches: (keyspaceShard: number) => boolean): void {
    for (const keyspaceShard of [...this.#counters.keys()].filter(matches)) {
      const isKept = this.#isKept(keyspaceShard);
      this.#remove(keyspaceShard);
      if (isKept) this.#create(keyspaceShard).restore();
    }
  }

  /** Moves the counters of the matching keyspace shards to `heir`. */
  move(matches: (keyspaceShard: number) => boolean, heir: KeyCounters): void {
    for (const [keyspaceShard, counter] of this.#counters) {
      if (!matches(keyspaceShard)) continue;
      heir.#counters.set(keyspaceShard, counter);
      if (this.#brief.has(keyspaceShard)) heir.#brief.add(keyspaceShard);
      if (!this.#isKept(keyspaceShard)) heir.#usedAtMs.set(keyspaceShard, this.#usedAtMs.get(keyspaceShard));
      this.#remove(keyspaceShard);
    }
  }

  dump(): CountersDump {
    return [...this.#counters].flatMap(([keyspaceShard, counter]) =>
      counter.isComplete && this.#isKept(keyspaceShard) ? [[keyspaceShard, ...counter.dump()] as const] : [],
    );
  }

  restore(dump: CountersDump = []): void {
    for (const keyspaceShard of this.#counters.keys()) this.#remove(keyspaceShard);
    for (const [keyspaceShard, ...counter] of dump) this.#create(keyspaceShard).restore(counter);
  }

  #isKept(keyspaceShard: number): boolean {
    return this.#counters.has(keyspaceShard) && !this.#usedAtMs.has(keyspaceShard);
  }

  #create(keyspaceShard: number): KeyCounter {
    const counter = new KeyCounter(
      shardAt(keyspaceShard),
      keyspaceAt(keyspaceShard),
      this.#keys,
      this.#buffer,
    );
    this.#counters.set(keyspaceShard, counter);
    return counter;
  }

  #remove(keyspaceShard: number): void {
    this.#counters.delete(keyspaceShard);
    this.#usedAtMs.delete(keyspaceShard);
    this.#brief.delete(keyspaceShard);
    this.version++;
  }
}
