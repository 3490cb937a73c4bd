/**
 * The current tables of the store by level, and reads from them. A change replaces the whole `Version`, so an
 * iterator keeps the tables that it started with.
 *
 * Tables are reference-counted: the engine holds every table that the manifest names, and an iterator holds
 * the tables that it reads. The file of a dropped table is removed when its last holder releases it.
 */

import { FileError } from "../env/env.ts";
import { assert } from "../lib/assert.ts";
import { compareBytes, nameOfBytes } from "../lib/bytes.ts";
import { type Attributes, copyAttributes } from "./attributes.ts";
import { Entry, isGone, SEQUENCE_MAX } from "./entry.ts";
import type { Cursor } from "./iterator/cursor.ts";
import { LevelCursor } from "./iterator/level-cursor.ts";
import type { KeyLottery } from "./key-lottery.ts";
import { endsBefore, type KeyRange, overlap } from "./key-range.ts";
import { type KeyTraceStep, settles, verdictOf } from "./key-trace.ts";
import type { TableMeta } from "./manifest/manifest.ts";
import { LEVELS } from "./manifest/manifest.ts";
import { addEstimate, estimateTable, type RangeEstimate } from "./range-estimate.ts";
import type { FragmentedTombstones } from "./range-tombstones/fragmented-tombstones.ts";
import { LevelTombstones, type TombstoneSource } from "./range-tombstones/tombstone-aggregator.ts";
import { StorageError } from "./storage-error.ts";
import { bloomHash } from "./table/bloom.ts";
import { SortedRun } from "./table/sorted-run.ts";
import { Table } from "./table/table.ts";
import type { TableCache } from "./table/table-cache.ts";
import { ValueCache } from "./value-cache.ts";

/** A seek counts as this many gets: searching one more table costs a seek 1.5 µs, and a get 0.2 µs. */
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
  /**
   * The number of reads in level 0 at which `#readsDone` is called; see `afterReadsOfLevel0`. Each seek
   * lowers this number by `GETS_PER_SEEK`.
   */
  #readsDueAt = Number.POSITIVE_INFINITY;
  #readsDone = (): void => {};

  constructor(cache: TableCache, tables: readonly TableMeta[], values = new ValueCache(0)) {
    this.#cache = cache;
    this.#values = values;
    this.change(tables, []);
  }

  /** The tables by level. The same object until the next change. */
  get metas(): readonly (readonly TableMeta[])[] {
    return this.#version.metas;
  }

  /** For each level, how often `get` has searched a table, even if only the bloom filter was checked. */
  get reads(): number[] {
    return [...this.#reads];
  }

  /**
   * Calls `done` after `count` more gets have searched tables of level 0. An iterator's seek counts as
   * several gets. A new call replaces the previous `count` and `done`.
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
    for (const table of gone.values()) table!.drop();
    for (const { largestSequence } of added) {
      if (largestSequence <= this.#largestSequence) continue;
      // The table has new writes, so cached values may be stale. The output of a compaction has no new
      // writes, and leaves the cache intact.
      this.#largestSequence = largestSequence;
      this.#values.clear();
    }
    this.#replace(new Version(levels));
  }

  /**
   * Returns the value of `key` in the tables at `sequence` and the time `now`, or `undefined` if there is
   * none. The value is borrowed until the next block is read. The first table with an entry or a range
   * tombstone for the key decides, because deeper tables hold older versions. `hash` is the key's
   * `bloomHash`. The value's attributes are copied into `attributes`.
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
    // The first view of a block makes JavaScriptCore allocate a buffer object for it, which costs more than
    // copying a few kilobytes.
    return valueEnd - valueStart <= VIEW_BYTES_MIN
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
   * Searches like `get`, and appends each table that it searches to `steps`. Returns the entry that decides
   * the result, which is borrowed as in `TableReader.get`.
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

  /**
   * Estimate of the bytes that the versions of `key` take in tables: the average entry of each table that
   * probably has the key.
   */
  bytesOf(key: Uint8Array): number {
    const hash = bloomHash(key);
    let bytes = 0;
    for (const run of this.#version.runs) {
      const table = run.tableOf(key);
      if (table !== undefined) bytes += estimated(() => bytesOfEntry(table, key, hash));
    }
    return bytes;
  }

  /** Adds the tables' part of `Engine.estimate` to `sum`. */
  estimate(gte: Uint8Array, lt: Uint8Array, sum: RangeEstimate): void {
    const name = `${gte.length} ${nameOfBytes(gte)}${nameOfBytes(lt)}`;
    for (const run of this.#version.runs) {
      for (const table of run.tables.slice(run.firstNotBelow(gte))) {
        if (compareBytes(table.meta.smallestKey, lt) >= 0) break;
        const known = this.#estimates.get(table) ?? new Map<string, RangeEstimate>();
        const part = known.get(name) ?? estimateTable(table, gte, lt);
        this.#estimates.set(table, known.set(name, part));
        addEstimate(sum, part);
      }
      const first = run.tableOf(gte);
      if (first !== undefined && newestCovering(first, gte, SEQUENCE_MAX) !== 0) return;
    }
  }

  /**
   * Enters the tables' keys in [gte, lt) into the `lottery` of `Engine.randomKey`, weighted by their bytes.
   */
  offerKeys(gte: Uint8Array, lt: Uint8Array, lottery: KeyLottery): void {
    for (const run of this.#version.runs) {
      for (const table of run.tables.slice(run.firstNotBelow(gte))) {
        const { meta } = table;
        if (compareBytes(meta.smallestKey, lt) >= 0) break;
        const start = compareBytes(gte, meta.smallestKey) <= 0 ? 0 : table.reader.bytesBefore(gte);
        const bytes = (endsBefore(meta, lt) ? meta.bytes : table.reader.bytesBefore(lt)) - start;
        lottery.offer(
          bytes,
          () => table.reader.keyBefore(start + lottery.random.float() * bytes) ?? meta.smallestKey,
        );
      }
    }
  }

  /**
   * Estimate of the bytes that range tombstones hide in tables whose entries are all older than `sequence`.
   */
  bytesHiddenBy({ starts, ends }: FragmentedTombstones, sequence: number): number {
    let bytes = 0;
    for (const [i, start] of starts.entries()) {
      const range = { smallestKey: start, largestKey: ends[i]!, largestKeyIncluded: false };
      for (const run of this.#version.runs) {
        for (let at = run.firstNotBelow(start); at < run.tables.length; at++) {
          const table = run.tables[at]!;
          if (endsBefore(range, table.meta.smallestKey)) break;
          if (table.meta.largestSequence < sequence && overlap(table.meta, range))
            bytes += estimated(() => bytesIn(table, range));
        }
      }
    }
    return bytes;
  }

  /** As `bytesHiddenBy`, for the range tombstones of a table of level 0. */
  bytesHiddenByTable({ number, largestSequence }: TableMeta): number {
    const table = this.#version.levels[0]!.find(({ meta }) => meta.number === number);
    if (table === undefined) return 0;
    return estimated(() => this.bytesHiddenBy(table.rangeTombstones, largestSequence));
  }

  /** The range tombstones of all tables. They stay valid until the result of `cursors` is released. */
  get rangeTombstones(): readonly TombstoneSource[] {
    return this.#version.rangeTombstones;
  }

  /** Cursors over all tables, newest first, and a function that releases the tables. */
  cursors(): { cursors: Cursor[]; release: () => void } {
    const version = this.#version;
    const cursors = version.runs.map(
      (run) => new LevelCursor(run, run.level === 0 ? this.#soughtInLevel0 : undefined),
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

  /** Keeps the files of all current tables until the returned function is called. */
  hold(): () => void {
    const version = this.#version;
    version.hold();
    return () => version.release();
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
 * The tables at one moment: level 0 newest first, the others by key. Immutable. Iterators hold a version, and
 * a version holds its tables.
 */
class Version {
  readonly levels: readonly (readonly Table[])[];
  readonly metas: readonly (readonly TableMeta[])[];
  /** Newest first: each table of level 0 alone, then each deeper level. */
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

/**
 * Runs an estimate that reads a table, and returns 0 if the table cannot be read. The error is left for a
 * later read that needs the table.
 */
function estimated(estimate: () => number): number {
  try {
    return estimate();
  } catch (error) {
    if (error instanceof StorageError || error instanceof FileError) return 0;
    throw error;
  }
}

function bytesOfEntry({ meta, reader }: Table, key: Uint8Array, hash: number): number {
  return reader.mayContain(key, hash) ? meta.bytes / meta.entries : 0;
}

/** About how many of a table's bytes are in `range`, which overlaps it. */
function bytesIn(table: Table, { smallestKey, largestKey }: KeyRange): number {
  const { meta } = table;
  const from = compareBytes(smallestKey, meta.smallestKey) <= 0 ? 0 : table.reader.bytesBefore(smallestKey);
  const to = endsBefore(meta, largestKey) ? meta.bytes : table.reader.bytesBefore(largestKey);
  return to - from;
}

function newestCovering(table: Table, key: Uint8Array, sequence: number): number {
  if (table.meta.rangeTombstones === 0) return 0;
  return table.rangeTombstones.newestOver(key, 0, key.length, sequence);
}

/** `get` returns a value of more than this many bytes as a view of its block, and copies a shorter one. */
const VIEW_BYTES_MIN = 8192;

function newestFirst(a: Table, b: Table): number {
  return b.meta.largestSequence - a.meta.largestSequence;
}

function byKey(a: Table, b: Table): number {
  return compareBytes(a.meta.smallestKey, b.meta.smallestKey);
}
