import { compareBytes } from "../../lib/bytes.ts";
import { compareRanges } from "../entry.ts";
import type { MergeCursor } from "../iterator/merge-cursor.ts";
import type { SortedRun } from "../table/sorted-run.ts";
import type { FragmentedTombstones } from "./fragmented-tombstones.ts";

/**
 * Combines the range tombstones of all sources of a scan (RocksDB: `RangeDelAggregator`). An answer for one
 * key holds up to the next fragment boundary, so most steps of a scan cost one comparison. A scan over
 * sources without range tombstones has no aggregator.
 *
 * Where much was deleted at once, `skipRange` moves the sources that are older than the tombstone to the end
 * of its range: for every key, all their entries are older.
 */
export class TombstoneAggregator {
  readonly #cursor: MergeCursor;
  readonly #sources: readonly TombstoneSource[];
  readonly #sequence: number;
  readonly #reverse: boolean;
  /** Of the fragments over the last key: the one with the most older sources. */
  #skipOver: FragmentedTombstones | undefined;
  #skipFragment = 0;
  #skipBy: TombstoneSource | undefined;
  #locating: TombstoneSource | undefined;
  #known = false;
  #newest = 0;
  /** The answer holds from `#from` up to, but not including, `#until`. `undefined`: no bound. */
  #from: Uint8Array | undefined;
  #until: Uint8Array | undefined;

  /**
   * `cursor`: the merged sources of the scan. `sequence`: what the scan reads at. `reverse`: keys come in
   * descending order.
   */
  constructor(cursor: MergeCursor, sources: readonly TombstoneSource[], sequence: number, reverse: boolean) {
    this.#cursor = cursor;
    this.#sources = sources;
    this.#sequence = sequence;
    this.#reverse = reverse;
  }

  /** The sequence number of the newest range tombstone over `key[start, end)`; 0 if there is none. */
  newestOver(key: Uint8Array, start: number, end: number): number {
    if (!this.#holdsFor(key, start, end)) this.#find(key, start, end);
    return this.#newest;
  }

  /** The scan was repositioned. */
  forget(): void {
    this.#known = false;
  }

  /** Moves the sources that are older than the tombstone over the last key to the end of its range. */
  skipRange(): void {
    const over = this.#skipOver;
    if (over === undefined) return;
    const { olderFrom, olderTo } = this.#skipBy!;
    if (this.#reverse) this.#cursor.skipBefore(olderFrom, olderTo, over.starts[this.#skipFragment]!);
    else this.#cursor.skipTo(olderFrom, olderTo, over.ends[this.#skipFragment]!);
  }

  /**
   * Called by a source: none of its tombstones covers the key, and none begins or ends between `from` and
   * `until`.
   */
  outside(from: Uint8Array | undefined, until: Uint8Array | undefined): void {
    if (from !== undefined && (this.#from === undefined || isBelow(this.#from, from))) this.#from = from;
    if (until !== undefined && (this.#until === undefined || isBelow(until, this.#until)))
      this.#until = until;
  }

  /** Called by a source: the key lies in this fragment. */
  inside(deletes: FragmentedTombstones, fragment: number): void {
    this.outside(deletes.starts[fragment], deletes.ends[fragment]);
    const newest = deletes.newestIn(fragment, this.#sequence);
    if (newest > this.#newest) this.#newest = newest;
    const source = this.#locating!;
    if (newest > 0 && (this.#skipBy === undefined || olderThan(source) > olderThan(this.#skipBy))) {
      this.#skipBy = source;
      this.#skipOver = deletes;
      this.#skipFragment = fragment;
    }
  }

  /** Keys come in one direction, so only one of the two bounds can be crossed. */
  #holdsFor(key: Uint8Array, start: number, end: number): boolean {
    if (!this.#known) return false;
    if (this.#reverse) {
      const from = this.#from;
      return from === undefined || compareRanges(from, 0, from.length, key, start, end) <= 0;
    }
    const until = this.#until;
    return until === undefined || compareRanges(until, 0, until.length, key, start, end) > 0;
  }

  #find(key: Uint8Array, start: number, end: number): void {
    this.#known = true;
    this.#newest = 0;
    this.#from = undefined;
    this.#until = undefined;
    this.#skipBy = undefined;
    this.#skipOver = undefined;
    for (const source of this.#sources) {
      this.#locating = source;
      source.locate(key, start, end, this);
    }
  }
}

/** A source with range tombstones. Tells `cover` which of them are over a key, and how far that holds. */
export interface TombstoneSource {
  /**
   * Of the cursors that the scan merges, `[olderFrom, olderTo)` have only entries that are older than this
   * source.
   */
  readonly olderFrom: number;
  readonly olderTo: number;
  locate(key: Uint8Array, start: number, end: number, cover: TombstoneAggregator): void;
}

function olderThan({ olderFrom, olderTo }: TombstoneSource): number {
  return olderTo - olderFrom;
}

/** The range tombstones of one set of a memtable. */
export class MemtableTombstones implements TombstoneSource {
  readonly olderFrom = 0;
  readonly olderTo: number;
  readonly #deletes: FragmentedTombstones;

  /** The cursors below `olderTo` are older. */
  constructor(deletes: FragmentedTombstones, olderTo: number) {
    this.#deletes = deletes;
    this.olderTo = olderTo;
  }

  locate(key: Uint8Array, start: number, end: number, cover: TombstoneAggregator): void {
    locateIn(this.#deletes, key, start, end, cover);
  }
}

/** The range tombstones of disjoint tables in key order. A table's are read when a scan gets there. */
export class LevelTombstones implements TombstoneSource {
  readonly olderFrom: number;
  readonly olderTo: number;
  readonly #run: SortedRun;

  /**
   * All tables of `run` have range tombstones, and are held by the caller. The cursors `[olderFrom, olderTo)`
   * are older.
   */
  constructor(run: SortedRun, olderFrom: number, olderTo: number) {
    this.#run = run;
    this.olderFrom = olderFrom;
    this.olderTo = olderTo;
  }

  locate(key: Uint8Array, start: number, end: number, cover: TombstoneAggregator): void {
    const { tables } = this.#run;
    const sought = key.subarray(start, end);
    const index = this.#run.firstNotBelow(sought);
    const table = tables[index];
    // A table whose largest key is included has no tombstone over that key, or it would end behind it.
    const before = tables[index - 1]?.meta.largestKey;
    if (table === undefined || isBelow(sought, table.meta.smallestKey)) {
      cover.outside(before, table?.meta.smallestKey);
    } else {
      cover.outside(table.meta.smallestKey, table.meta.largestKey);
      locateIn(table.rangeTombstones, key, start, end, cover);
    }
  }
}

function locateIn(
  deletes: FragmentedTombstones,
  key: Uint8Array,
  start: number,
  end: number,
  cover: TombstoneAggregator,
): void {
  const index = deletes.indexOf(key, start, end);
  const from = deletes.starts[index];
  if (from !== undefined && compareRanges(from, 0, from.length, key, start, end) <= 0) {
    cover.inside(deletes, index);
  } else {
    cover.outside(deletes.ends[index - 1], from);
  }
}

function isBelow(a: Uint8Array, b: Uint8Array): boolean {
  return compareBytes(a, b) < 0;
}
