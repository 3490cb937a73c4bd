import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import type { KeyMutation } from "../../../protocol/log/mutations.ts";
import type { StoredEntry } from "../../storage/engine.ts";
import type { ApplyBuffer } from "./apply-buffer.ts";
import { type EngineKeys, partsOf, shardOfEngineKey } from "./engine-keys.ts";
import { type CounterDump, KeyCounter } from "./key-counter.ts";
import { keyspaceAt, positionOf, shardAt } from "./positions.ts";

/** A counter makes each write look up the value that it replaces. So it is dropped after this much log time without a use. */
export const UNUSED_MS_MAX = 10 * 60_000;

/** For each position, its counter. */
export type CountersDump = readonly (readonly [position: number, ...CounterDump])[];

/**
 * The counters that a replica has at present (`docs/internals/decisions/key-counts.md`). Those of keyspaces with a size limit are kept for
 * good, and are part of the group's stored state. The others are temporary.
 */
export class KeyCounters {
  /** Changes whenever a counter is removed or replaced. */
  version = 0;
  readonly #keys: EngineKeys;
  readonly #buffer: ApplyBuffer;
  /** By position. */
  readonly #counters = new Map<number, KeyCounter>();
  /** For the temporary ones: the log time of the first entry after their last use. The log time of an idle group is too old to date the use itself. */
  readonly #usedAtMs = new Map<number, number | undefined>();

  constructor(keys: EngineKeys, buffer: ApplyBuffer) {
    this.#keys = keys;
    this.#buffer = buffer;
  }

  get isEmpty(): boolean {
    return this.#counters.size === 0;
  }

  find(shard: ShardId, keyspace: KeyspaceId | undefined): KeyCounter | undefined {
    return this.isEmpty ? undefined : this.#counters.get(positionOf(shard, keyspace));
  }

  /** Starts the counter if there is none, and keeps it for `UNUSED_MS_MAX`. */
  use(shard: ShardId, keyspace: KeyspaceId | undefined): KeyCounter {
    const position = positionOf(shard, keyspace);
    if (!this.#isKept(position)) this.#usedAtMs.set(position, undefined);
    return this.#counters.get(position) ?? this.#create(position);
  }

  /** Starts the counter if there is none, and keeps it until `release`. */
  keep(shard: ShardId, keyspace: KeyspaceId | undefined): KeyCounter {
    const position = positionOf(shard, keyspace);
    this.#usedAtMs.delete(position);
    return this.#counters.get(position) ?? this.#create(position);
  }

  /** Makes the kept counters of the positions that match temporary. */
  release(matches: (position: number) => boolean): void {
    for (const position of this.#counters.keys())
      if (this.#isKept(position) && matches(position)) this.#usedAtMs.set(position, undefined);
  }

  /** Whether `beforeWrite` will look up the key. */
  covers({ shard, keyspace, key }: KeyMutation): boolean {
    return this.find(shard, keyspace)?.covers(key) === true;
  }

  /** To be called before the engine gets a new value of a key, or its deletion. */
  beforeWrite(engineKey: Uint8Array, entry: StoredEntry | undefined): void {
    const { keyspace, key } = partsOf(engineKey);
    const counter = this.find(shardOfEngineKey(engineKey), keyspace);
    if (!counter?.covers(key)) return;
    counter.change(key, this.#buffer.reader().getEntry(engineKey), -1);
    counter.change(key, entry, 1);
  }

  /** To be called for each log entry, with its time. */
  dropUnused(logMs: number): void {
    if (this.#usedAtMs.size === 0) return;
    for (const [position, usedAtMs] of this.#usedAtMs) {
      if (usedAtMs === undefined) this.#usedAtMs.set(position, logMs);
      else if (logMs - usedAtMs > UNUSED_MS_MAX) this.#remove(position);
    }
  }

  /** All keys of the positions that match were deleted. */
  emptied(matches: (position: number) => boolean): void {
    for (const position of [...this.#counters.keys()].filter(matches)) {
      const isKept = this.#isKept(position);
      this.#remove(position);
      if (isKept) this.#create(position).restore();
    }
  }

  /** Gives the counters of the positions that match to `heir`. */
  move(matches: (position: number) => boolean, heir: KeyCounters): void {
    for (const [position, counter] of this.#counters) {
      if (!matches(position)) continue;
      heir.#counters.set(position, counter);
      if (!this.#isKept(position)) heir.#usedAtMs.set(position, this.#usedAtMs.get(position));
      this.#remove(position);
    }
  }

  dump(): CountersDump {
    return [...this.#counters].flatMap(([position, counter]) =>
      counter.isComplete && this.#isKept(position) ? [[position, ...counter.dump()] as const] : [],
    );
  }

  /** Replaces all counters. */
  restore(dump: CountersDump = []): void {
    for (const position of this.#counters.keys()) this.#remove(position);
    for (const [position, ...counter] of dump) this.#create(position).restore(counter);
  }

  #isKept(position: number): boolean {
    return this.#counters.has(position) && !this.#usedAtMs.has(position);
  }

  #create(position: number): KeyCounter {
    const counter = new KeyCounter(shardAt(position), keyspaceAt(position), this.#keys, this.#buffer);
    this.#counters.set(position, counter);
    return counter;
  }

  #remove(position: number): void {
    this.#counters.delete(position);
    this.#usedAtMs.delete(position);
    this.version++;
  }
}
