/**
 * The current tables of the store by level, and reads from them. A change replaces the whole `Version`, so an
 * iterator keeps the tables that it started with.
 *
 * Tables are reference-counted: the engine holds every table that the manifest names, and an iterator holds
 * the tables that it reads. The file of a dropped table is removed when its last holder releases it.
 */

import { assert, broken } from "../lib/assert.ts";
import { compareBytes, nameOfBytes } from "../lib/bytes.ts";
import { type Attributes, copyAttributes } from "./attributes.ts";
import { Entry, isGone, SEQUENCE_MAX } from "./entry.ts";
import { type Cursor, hasEntryIn } from "./iterator/cursor.ts";
import { LevelCursor } from "./iterator/level-cursor.ts";
import { SkippingCursor } from "./iterator/skipping-cursor.ts";
import type { KeyLottery } from "./key-lottery.ts";
import { endsBefore, type KeyRange, overlap } from "./key-range.ts";
import { type KeyTraceStep, settles, verdictOf } from "./key-trace.ts";
import type { TableMeta } from "./manifest/manifest.ts";
import { LEVELS } from "./manifest/manifest.ts";
import { addEstimate, estimateTable, type RangeEstimate } from "./range-estimate.ts";
import { LevelTombstones, type TombstoneSource } from "./range-tombstones/tombstone-aggregator.ts";
import { bloomHash } from "./table/bloom.ts";
import { SortedRun } from "./table/sorted-run.ts";
import { Table } from "./table/table.ts";
import type { TableCache } from "./table/table-cache.ts";
import { ValueCache } from "./value-cache.ts";

/** A lottery counts the keys of a range up to this size, because sizes are known only in whole blocks. */
const COUNTED_BYTES_MAX = 16 * 1024;

/** A seek counts as this many gets, because searching a table takes 1.5 µs in a seek and 0.2 µs in a get. */
const GETS_PER_SEEK = 8;

export class Levels {
  readonly #cache: TableCache;
  readonly #values: ValueCache;
  readonly #reads = new Float64Array(LEVELS);
  /** Caches the results of `estimate` by table and key range, so that a repeated estimate reads nothing. */
  readonly #estimates = new WeakMap<Table, Map<string, RangeEstimate>>();
  #version = new Version(NO_TABLES);
  /** The largest sequence number in any table so far, including tables that were removed. */
  #largestSequence = 0;
  #readsDueAt = Number.POSITIVE_INFINITY;
  #readsDone = (): void => {};

  constructor(cache: TableCache, tables: readonly TableMeta[], values = new ValueCache(0)) {
    this.#cache = cache;
    this.#values = values;
    this.change(tables, []);
  }

  /**
   * The tables by level. The array is replaced on every change, so `===` tells whether the tables changed.
   */
  get metas(): readonly (readonly TableMeta[])[] {
    return this.#version.metas;
  }

  /** For each level, how often `get` has searched a table, even if only the bloom filter was checked. */
  get reads(): number[] {
    return [...this.#reads];
  }

  /**
   * Calls `done` after `count` more searches in tables of level 0, so that the compactor can merge level 0
   * when reads visit it often. A seek counts as `GETS_PER_SEEK` searches. Only the latest `done` is kept.
   */
  afterReadsOfLevel0(count: number, done: () => void): void {
    this.#readsDueAt = this.#reads[0]! + count;
    this.#readsDone = done;
  }

  tableCount(level: number): number {
    return this.#version.levels[level]!.length;
  }

  /**
   * Applies a durable manifest edit. A table that is both removed and added has moved to another level, and
   * keeps its file and its reader.
   */
  change(added: readonly TableMeta[], removed: readonly number[]): void {
    const gone = new Map<number, Table | undefined>(removed.map((number) => [number, undefined]));
    const kept = this.#version.levels.map((tables) =>
      tables.filter((table) => {
        if (!gone.has(table.meta.number)) return true;
        gone.set(table.meta.number, table);
        return false;
      }),
    );
    const missing = removed.filter((number) => gone.get(number) === undefined);
    assert(missing.length === 0, `an edit removes tables that do not exist: ${missing.join(", ")}`);
    for (const meta of added) {
      const moved = gone.get(meta.number);
      gone.delete(meta.number);
      if (moved !== undefined) moved.meta = meta;
      kept[meta.level]!.push(moved ?? new Table(meta, this.#cache));
    }
    const levels = kept.map((tables, level) => tables.sort(level === 0 ? newestFirst : byKey));
    for (const level of new Set(added.map((meta) => meta.level)))
      if (level > 0) assertDisjoint(levels[level]!);
    for (const table of gone.values()) table!.drop();
    for (const { largestSequence } of added) {
      if (largestSequence <= this.#largestSequence) continue;
      // The table has new writes, not just compacted ones. The new writes may make cached values stale.
      this.#largestSequence = largestSequence;
      this.#values.clear();
    }
    this.#replace(new Version(levels));
  }

  /**
   * Returns the newest value of `key` whose sequence number is at most `sequence`. Returns `undefined` if the
   * key is missing, deleted, or expired at the time `now`. `hash` is the key's `bloomHash`.
   *
   * The value is valid only until the next block is read. Its attributes are copied into `attributes`.
   */
  get(
    key: Uint8Array,
    sequence: number,
    now: number,
    hash = bloomHash(key),
    attributes: Attributes = new Entry(),
  ): Uint8Array | undefined {
    const isLatest = sequence === SEQUENCE_MAX;
    if (isLatest) {
      const value = this.#values.get(key, hash, now, attributes);
      if (value !== undefined) return value;
    }
    const entry = this.#find(key, sequence, now, hash);
    if (entry === undefined) return undefined;
    const { valueBytes, valueStart, valueEnd } = entry;
    if (isLatest) this.#values.found(key, hash, entry);
    copyAttributes(entry, attributes);
    // Copy small values. The first `subarray` of a block makes JavaScriptCore allocate an `ArrayBuffer`
    // object, which costs more than copying a few kilobytes.
    return valueEnd - valueStart <= VIEW_BYTES_MIN || this.#cache.isTransient(valueBytes)
      ? valueBytes.slice(valueStart, valueEnd)
      : valueBytes.subarray(valueStart, valueEnd);
  }

  #find(key: Uint8Array, sequence: number, now: number, hash: number): Entry | undefined {
    this.#checkReads();
    for (const run of this.#version.runs) {
      const table = run.tableOf(key);
      if (table === undefined) continue;
      this.#reads[run.level]!++;
      const coveringSequence = newestCovering(table, key, sequence);
      const entry = table.reader.get(key, sequence, hash);
      if (entry !== undefined) return isGone(entry, coveringSequence, now) ? undefined : entry;
      if (coveringSequence !== 0) return undefined;
    }
    return undefined;
  }

  #checkReads(): void {
    if (this.#reads[0]! < this.#readsDueAt) return;
    this.#readsDueAt = Number.POSITIVE_INFINITY;
    this.#readsDone();
  }

  readonly #soughtInLevel0 = (): void => {
    this.#readsDueAt -= GETS_PER_SEEK;
    this.#checkReads();
  };

  /**
   * Searches like `get`, and appends each searched table to `steps`. Returns the entry that it finds, which
   * is valid only until the next read.
   */
  trace(key: Uint8Array, now: number, steps: KeyTraceStep[]): Entry | undefined {
    const hash = bloomHash(key);
    for (const run of this.#version.runs) {
      const table = run.tableOf(key);
      if (table === undefined) continue;
      const coveringSequence = newestCovering(table, key, SEQUENCE_MAX);
      const entry = table.reader.get(key, SEQUENCE_MAX, hash);
      let verdict = verdictOf(entry, coveringSequence, now);
      if (verdict === "nothing" && !table.reader.mayContain(key, hash)) verdict = "filtered";
      steps.push({ place: "table", level: run.level, table: table.meta.number, verdict });
      if (settles(verdict)) return entry;
    }
    return undefined;
  }

  estimate(gte: Uint8Array, lt: Uint8Array, sum: RangeEstimate): void {
    for (const run of this.#version.runs) {
      for (const table of run.tables.slice(run.firstNotBelow(gte))) {
        if (compareBytes(table.meta.smallestKey, lt) >= 0) break;
        addEstimate(sum, this.#estimateOf(table, gte, lt));
      }
      const first = run.tableOf(gte);
      if (first !== undefined && newestCovering(first, gte, SEQUENCE_MAX) !== 0) return;
    }
  }

  #estimateOf(table: Table, gte: Uint8Array, lt: Uint8Array): RangeEstimate {
    const name = `${gte.length} ${nameOfBytes(gte)}${nameOfBytes(lt)}`;
    const known = this.#estimates.get(table) ?? new Map<string, RangeEstimate>();
    const part = known.get(name) ?? estimateTable(table, gte, lt);
    this.#estimates.set(table, known.set(name, part));
    return part;
  }

  /** Offers each table for each range of `lottery` in which it has keys. */
  offerKeys(lottery: KeyLottery): void {
    for (const [range, [gte, lt]] of lottery.ranges.entries()) {
      for (const run of this.#version.runs) {
        for (const table of run.tables.slice(run.firstNotBelow(gte))) {
          if (compareBytes(table.meta.smallestKey, lt) >= 0) break;
          this.#offerTable(table, lottery, range);
        }
      }
    }
  }

  #offerTable(table: Table, lottery: KeyLottery, range: number): void {
    const { meta, reader } = table;
    const { random } = lottery;
    const [gte, lt] = lottery.ranges[range]!;
    const start = compareBytes(gte, meta.smallestKey) <= 0 ? 0 : reader.bytesBefore(gte);
    const bytes = (endsBefore(meta, lt) ? meta.bytes : reader.bytesBefore(lt)) - start;
    if (lottery.measure === "bytes") {
      lottery.offer(range, bytes, () => reader.keyBefore(start + random.float() * bytes) ?? meta.smallestKey);
      return;
    }
    const keys =
      bytes <= COUNTED_BYTES_MAX
        ? this.#estimateOf(table, gte, lt).keys
        : ((meta.entries - meta.overwritten - meta.tombstones) * bytes) / meta.bytes;
    // Both estimates can be negative in a table of mostly tombstones.
    lottery.offer(range, Math.max(0, keys), () => reader.placeAmongKeys(gte, lt, random) ?? meta.smallestKey);
  }

  /**
   * The range tombstones of all tables. They are valid only while the tables stay open, which `cursors` and
   * `hold` ensure.
   */
  get rangeTombstones(): readonly TombstoneSource[] {
    return this.#version.rangeTombstones;
  }

  /**
   * Cursors over all tables, newest first, and a function that releases the tables. With `survives`, the
   * cursors skip damage.
   */
  cursors(
    survives?: (error: unknown) => boolean,
    onDamagedIndex?: (table: number) => void,
  ): { cursors: Cursor[]; release: () => void } {
    const version = this.#version;
    const cursors = version.runs.map((run) =>
      survives === undefined
        ? new LevelCursor(run, run.level === 0 ? this.#soughtInLevel0 : undefined)
        : new SkippingCursor(run, survives, onDamagedIndex),
    );
    version.hold();
    return {
      // Return a copy, because the caller appends its own cursors, which `release` must not close.
      cursors: cursors.slice(),
      release: () => {
        for (const cursor of cursors) cursor.close();
        version.release();
      },
    };
  }

  /** Whether a table has an entry or a range tombstone in `range`. Throws `CORRUPT` or `FileError`. */
  holdsAny(range: KeyRange): boolean {
    const isDeleting = (table: Table): boolean =>
      table.meta.rangeTombstones > 0 && overlap(table.meta, range) && table.rangeTombstones.overlaps(range);
    if (this.#version.levels.some((tables) => tables.some(isDeleting))) return true;
    const { cursors, release } = this.cursors();
    try {
      return cursors.some((cursor) => hasEntryIn(cursor, range));
    } finally {
      release();
    }
  }

  /** Keeps the files of all current tables until the returned function is called. */
  hold(): () => void {
    const version = this.#version;
    version.hold();
    return () => version.release();
  }

  /** Forgets the cached values, because tables with live keys were removed. */
  forgetValues(): void {
    this.#values.clear();
  }

  close(): void {
    this.#replace(new Version(NO_TABLES));
  }

  #replace(version: Version): void {
    const before = this.#version;
    this.#version = version;
    before.release();
  }
}

const NO_TABLES: readonly (readonly Table[])[] = Array.from({ length: LEVELS }, () => []);

/**
 * An immutable list of the store's tables. Level 0 is sorted newest first, and the other levels by key. The
 * files of the tables are kept as long as anything, such as an iterator, holds the version.
 */
class Version {
  readonly levels: readonly (readonly Table[])[];
  readonly metas: readonly (readonly TableMeta[])[];
  /**
   * The sorted runs, in the order of a lookup: one for each table of level 0, then one for each deeper level.
   */
  readonly runs: readonly SortedRun[];
  /** The range tombstones of the tables. The array is usually empty. */
  readonly rangeTombstones: readonly TombstoneSource[];
  #holders = 1;

  constructor(levels: readonly (readonly Table[])[]) {
    this.levels = levels;
    this.metas = levels.map((tables) => tables.map((table) => table.meta));
    const [level0, ...sorted] = levels;
    const runs = [
      ...level0!.map((table) => new SortedRun(0, [table])),
      ...sorted.flatMap((tables, i) => (tables.length === 0 ? [] : [new SortedRun(i + 1, tables)])),
    ];
    this.runs = runs;
    this.rangeTombstones = runs.flatMap(({ level, tables }, i) => {
      const deleting = tables.filter(({ meta }) => meta.rangeTombstones > 0);
      return deleting.length === 0
        ? []
        : [new LevelTombstones(new SortedRun(level, deleting), i + 1, runs.length)];
    });
    for (const tables of levels) for (const table of tables) table.hold();
  }

  hold(): void {
    this.#holders++;
  }

  release(): void {
    this.#holders--;
    if (this.#holders > 0) return;
    for (const tables of this.levels) for (const table of tables) table.release();
  }
}

function newestCovering(table: Table, key: Uint8Array, sequence: number): number {
  if (table.meta.rangeTombstones === 0) return 0;
  return table.rangeTombstones.newestOver(key, 0, key.length, sequence);
}

/**
 * `get` returns a value of more than this many bytes as a view of a cached block, and copies a shorter one.
 */
const VIEW_BYTES_MIN = 8192;

function assertDisjoint(tables: readonly Table[]): void {
  for (let i = 1; i < tables.length; i++) {
    const [a, b] = [tables[i - 1]!.meta, tables[i]!.meta];
    if (overlap(a, b)) broken(`tables ${a.number} and ${b.number} of level ${a.level} overlap`);
  }
}

function newestFirst(a: Table, b: Table): number {
  return b.meta.largestSequence - a.meta.largestSequence;
}

function byKey(a: Table, b: Table): number {
  return compareBytes(a.meta.smallestKey, b.meta.smallestKey);
}
