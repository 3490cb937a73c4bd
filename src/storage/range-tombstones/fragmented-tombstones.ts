/**
 * Fragmented range tombstones: overlapping tombstones are cut into disjoint, sorted fragments, each with the
 * sequence numbers of all tombstones that cover it. One binary search then finds the newest tombstone over a
 * key that a reader can see. RocksDB and Pebble do the same.
 *
 * A set never changes, so an iterator keeps the one that it started with. `mergeTombstones` combines sets.
 * Within a fragment, it drops each older sequence number that no snapshot needs. Otherwise n nested ranges
 * would store n² sequence numbers.
 */
import { compareBytes } from "../../lib/bytes.ts";
import { compareRanges } from "../entry.ts";
import { endsBefore, type KeyRange } from "../key-range.ts";
import type { RangeTombstone } from "./range-tombstone.ts";

/**
 * Given the sequence numbers of two tombstones over the same keys, says whether some snapshot sees `older`
 * but not `newer`. If none does, the older tombstone can be dropped.
 */
export type StillRead = (older: number, newer: number) => boolean;

/** Assumes a snapshot at every sequence number, so that no tombstone is dropped. */
export const READ_EVERYWHERE: StillRead = () => true;

export class FragmentedTombstones {
  /**
   * Fragment i covers `starts[i]` up to, but not including, `ends[i]`. The fragments are sorted, disjoint and
   * not empty.
   */
  readonly starts: readonly Uint8Array[];
  readonly ends: readonly Uint8Array[];
  /** For each fragment, the sequence numbers of its tombstones, highest first. No list is empty. */
  readonly sequences: readonly (readonly number[])[];

  constructor(
    starts: readonly Uint8Array[],
    ends: readonly Uint8Array[],
    sequences: readonly (readonly number[])[],
  ) {
    this.starts = starts;
    this.ends = ends;
    this.sequences = sequences;
  }

  /** Makes a set from tombstones in any order. Keeps their keys without a copy. */
  static of(tombstones: readonly RangeTombstone[], stillRead = READ_EVERYWHERE): FragmentedTombstones {
    return mergeTombstones(
      tombstones.map(({ start, end, sequence }) => new FragmentedTombstones([start], [end], [[sequence]])),
      stillRead,
    );
  }

  get count(): number {
    return this.starts.length;
  }

  /**
   * Returns the index of the first fragment that ends after `key[start, end)`, or `count` if there is none.
   */
  indexOf(key: Uint8Array, start: number, end: number): number {
    const { ends } = this;
    let low = 0;
    let high = ends.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const other = ends[middle]!;
      if (compareRanges(other, 0, other.length, key, start, end) <= 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /**
   * Returns the sequence number of the newest tombstone that covers `key[start, end)` and is visible at
   * `sequence`, or 0 if there is none.
   */
  newestOver(key: Uint8Array, start: number, end: number, sequence: number): number {
    const index = this.indexOf(key, start, end);
    if (index === this.starts.length) return 0;
    const from = this.starts[index]!;
    return compareRanges(from, 0, from.length, key, start, end) > 0 ? 0 : this.newestIn(index, sequence);
  }

  /** Whether a tombstone covers any key of `range`. */
  overlaps(range: KeyRange): boolean {
    const start = this.starts[this.indexOf(range.smallestKey, 0, range.smallestKey.length)];
    return start !== undefined && !endsBefore(range, start);
  }

  /**
   * The sequence number of the newest tombstone in fragment `index` that a reader at `sequence` sees, or 0.
   */
  newestIn(index: number, sequence: number): number {
    for (const one of this.sequences[index]!) if (one <= sequence) return one;
    return 0;
  }
}

export const NO_TOMBSTONES = new FragmentedTombstones([], [], []);

/** Merges `sets` into one. Of overlapping tombstones, the older one is kept only if a snapshot needs it. */
export function mergeTombstones(
  sets: readonly FragmentedTombstones[],
  stillRead: StillRead,
): FragmentedTombstones {
  if (sets.length === 0) return NO_TOMBSTONES;
  if (sets.length === 1) return sets[0]!;
  const middle = sets.length >> 1;
  return mergeTwo(
    mergeTombstones(sets.slice(0, middle), stillRead),
    mergeTombstones(sets.slice(middle), stillRead),
    stillRead,
  );
}

function mergeTwo(
  a: FragmentedTombstones,
  b: FragmentedTombstones,
  stillRead: StillRead,
): FragmentedTombstones {
  if (a.count === 0) return b;
  if (b.count === 0) return a;
  const out = new Fragments();
  let i = 0;
  let j = 0;
  // Where the unmerged part of `a` and of `b` begins, or `undefined` once that set is fully merged.
  let aStart = a.starts[0];
  let bStart = b.starts[0];
  while (aStart !== undefined && bStart !== undefined) {
    const order = compareBytes(aStart, bStart);
    if (order < 0) {
      if (compareBytes(a.ends[i]!, bStart) <= 0) {
        out.add(aStart, a.ends[i]!, a.sequences[i]!);
        aStart = a.starts[++i];
      } else {
        out.add(aStart, bStart, a.sequences[i]!);
        aStart = bStart;
      }
    } else if (order > 0) {
      if (compareBytes(b.ends[j]!, aStart) <= 0) {
        out.add(bStart, b.ends[j]!, b.sequences[j]!);
        bStart = b.starts[++j];
      } else {
        out.add(bStart, aStart, b.sequences[j]!);
        bStart = aStart;
      }
    } else {
      const ends = compareBytes(a.ends[i]!, b.ends[j]!);
      const end = ends <= 0 ? a.ends[i]! : b.ends[j]!;
      out.add(aStart, end, mergeSequences(a.sequences[i]!, b.sequences[j]!, stillRead));
      aStart = ends <= 0 ? a.starts[++i] : end;
      bStart = ends >= 0 ? b.starts[++j] : end;
    }
  }
  for (; aStart !== undefined; aStart = a.starts[++i]) out.add(aStart, a.ends[i]!, a.sequences[i]!);
  for (; bStart !== undefined; bStart = b.starts[++j]) out.add(bStart, b.ends[j]!, b.sequences[j]!);
  return out.take();
}

function mergeSequences(a: readonly number[], b: readonly number[], stillRead: StillRead): readonly number[] {
  const merged: number[] = [];
  let i = 0;
  let j = 0;
  while (i < a.length || j < b.length) {
    const next = j === b.length || (i < a.length && a[i]! >= b[j]!) ? a[i++]! : b[j++]!;
    const newer = merged.at(-1);
    if (newer === undefined || (next < newer && stillRead(next, newer))) merged.push(next);
  }
  return merged;
}

/** Collects fragments in order, and joins neighbours with the same sequence numbers. */
class Fragments {
  readonly #starts: Uint8Array[] = [];
  readonly #ends: Uint8Array[] = [];
  readonly #sequences: (readonly number[])[] = [];

  add(start: Uint8Array, end: Uint8Array, sequences: readonly number[]): void {
    const last = this.#starts.length - 1;
    if (
      last >= 0 &&
      sameNumbers(this.#sequences[last]!, sequences) &&
      compareBytes(this.#ends[last]!, start) === 0
    ) {
      this.#ends[last] = end;
      return;
    }
    this.#starts.push(start);
    this.#ends.push(end);
    this.#sequences.push(sequences);
  }

  take(): FragmentedTombstones {
    return new FragmentedTombstones(this.#starts, this.#ends, this.#sequences);
  }
}

function sameNumbers(a: readonly number[], b: readonly number[]): boolean {
  if (a === b) return true;
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}
