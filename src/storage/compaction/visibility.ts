/**
 * Decides which entries a flush or a compaction keeps. The snapshots divide the sequence numbers into
 * stripes. A reader sees either all versions in a stripe or none, and uses the newest one that it sees. So
 * only the newest version of a key in each stripe is kept. For example, a key has the versions 3, 5 and 9,
 * and a snapshot reads at 6. The snapshot needs version 5, and other readers need 9, so 3 is dropped.
 *
 * - A range tombstone removes the older entries in its own stripe. Older stripes have readers that do not see
 *   the tombstone.
 * - A value that has expired at the store's time becomes a tombstone, because no reader is at an earlier
 *   time. It cannot simply be dropped, because it must still hide the values that it has overwritten.
 * - A tombstone, of a key or of a range, is removed only if it is in the oldest stripe and no deeper table
 *   can hold a key that it hides. Otherwise a deleted value would reappear.
 */

import { copyBytes } from "../../lib/copy-bytes.ts";
import { hasExpired } from "../attributes.ts";
import { compareRanges, type Entry, SEQUENCE_MAX } from "../entry.ts";
import { containsKey, endsBefore, type KeyRange, overlapping, rangeBetween } from "../key-range.ts";
import { FragmentedTombstones, type StillRead } from "../range-tombstones/fragmented-tombstones.ts";

/**
 * Snapshots divide the sequence numbers into ranges, called stripes. With snapshots at 6 and 10, stripe 0 is
 * up to 6, stripe 1 is 7 to 10, and stripe 2 is everything above.
 */
export class Stripes {
  /** The sequence numbers of the snapshots, ascending. */
  readonly #snapshots: readonly number[];

  constructor(snapshots: readonly number[]) {
    this.#snapshots = snapshots;
  }

  of(sequence: number): number {
    const snapshots = this.#snapshots;
    let low = 0;
    let high = snapshots.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (snapshots[middle]! < sequence) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The highest sequence number in a stripe. */
  top(stripe: number): number {
    return this.#snapshots[stripe] ?? SEQUENCE_MAX;
  }
}

/**
 * Returns a function that tells whether the older of two range tombstones over the same keys must be kept.
 * The older tombstone is needed only if a snapshot lies between the two sequence numbers.
 */
export function stillRead(stripes: Stripes): StillRead {
  return (older, newer) => stripes.of(older) !== stripes.of(newer);
}

export class Visibility {
  readonly #stripes: Stripes;
  readonly #now: number;
  readonly #rangeTombstones: FragmentedTombstones;
  readonly #deeper: readonly KeyRange[] | undefined;
  /** The index of the first range tombstone that ends after the current entry's key. */
  #range = 0;
  /**
   * The index in `#deeper` at which `#isDeeper` resumes its search. All earlier ranges end before the current
   * key.
   */
  #deeperAt = 0;
  #key = new Uint8Array(256);
  #keyLength = -1;
  #stripe = -1;
  #kept = false;
  #isFirstOfKey = false;

  /**
   * `now` is the store's time, and `rangeTombstones` holds the range tombstones of all inputs. `deeper` lists
   * the disjoint, sorted key ranges of the tables below the output level. If `deeper` is `undefined`, those
   * ranges are unknown, and every tombstone is kept.
   */
  constructor(
    stripes: Stripes,
    now: number,
    rangeTombstones: FragmentedTombstones,
    deeper: readonly KeyRange[] | undefined,
  ) {
    this.#stripes = stripes;
    this.#now = now;
    this.#rangeTombstones = rangeTombstones;
    this.#deeper = deeper;
  }

  /** Whether the entry that `keeps` accepted last is the first version of its key in the output. */
  get isFirstOfKey(): boolean {
    return this.#isFirstOfKey;
  }

  /**
   * Whether an entry must be kept. Call it for all entries in order. Turns an expired value into a tombstone.
   */
  keeps(entry: Entry): boolean {
    const { keyBytes, keyStart, keyEnd } = entry;
    const stripe = this.#stripes.of(entry.sequence);
    if (compareRanges(this.#key, 0, this.#keyLength, keyBytes, keyStart, keyEnd) !== 0) {
      this.#remember(entry);
      this.#kept = false;
    } else if (stripe === this.#stripe) {
      return false;
    }
    this.#stripe = stripe;
    if (this.#rangeTombstones.count > 0 && this.#newestCovering(entry, stripe) > entry.sequence) return false;
    if (hasExpired(entry, this.#now)) entry.tombstone = true;
    if (entry.tombstone && stripe === 0 && this.#deeper !== undefined && !this.#isDeeper()) return false;
    this.#isFirstOfKey = !this.#kept;
    this.#kept = true;
    return true;
  }

  /**
   * Returns the range tombstones to write. If several cover the same keys and no snapshot lies between them,
   * only the newest is kept.
   */
  keptRangeTombstones(): FragmentedTombstones {
    const starts: Uint8Array[] = [];
    const ends: Uint8Array[] = [];
    const sequences: number[][] = [];
    for (const [index, all] of this.#rangeTombstones.sequences.entries()) {
      const start = this.#rangeTombstones.starts[index]!;
      const end = this.#rangeTombstones.ends[index]!;
      const kept = all.filter((sequence, i) => {
        const stripe = this.#stripes.of(sequence);
        if (i > 0 && this.#stripes.of(all[i - 1]!) === stripe) return false;
        return stripe > 0 || this.#deeper === undefined || this.#isDeeperRange(start, end);
      });
      if (kept.length === 0) continue;
      starts.push(start);
      ends.push(end);
      sequences.push(kept);
    }
    return new FragmentedTombstones(starts, ends, sequences);
  }

  #newestCovering({ keyBytes, keyStart, keyEnd }: Entry, stripe: number): number {
    const { starts, ends } = this.#rangeTombstones;
    for (; this.#range < ends.length; this.#range++) {
      const end = ends[this.#range]!;
      if (compareRanges(end, 0, end.length, keyBytes, keyStart, keyEnd) > 0) break;
    }
    const start = starts[this.#range];
    if (start === undefined || compareRanges(start, 0, start.length, keyBytes, keyStart, keyEnd) > 0)
      return 0;
    return this.#rangeTombstones.newestIn(this.#range, this.#stripes.top(stripe));
  }

  /**
   * Whether a deeper table can hold the current key. Keys come in order, so the search only moves forward.
   */
  #isDeeper(): boolean {
    const deeper = this.#deeper!;
    const key = this.#key.subarray(0, this.#keyLength);
    while (this.#deeperAt < deeper.length && endsBefore(deeper[this.#deeperAt]!, key)) this.#deeperAt++;
    return this.#deeperAt < deeper.length && containsKey(deeper[this.#deeperAt]!, key);
  }

  #isDeeperRange(start: Uint8Array, end: Uint8Array): boolean {
    return overlapping(this.#deeper!, rangeBetween(start, end)).length > 0;
  }

  #remember({ keyBytes, keyStart, keyEnd }: Entry): void {
    const length = keyEnd - keyStart;
    if (length > this.#key.length) this.#key = new Uint8Array(length * 2);
    copyBytes(this.#key, 0, keyBytes, keyStart, keyEnd);
    this.#keyLength = length;
  }
}
