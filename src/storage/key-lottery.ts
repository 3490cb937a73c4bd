import { compareBytes } from "../lib/bytes.ts";
import type { Random } from "../lib/prng.ts";
import { compareEntryKey, type Entry } from "./entry.ts";

/** What a lottery spreads its chances over: the stored bytes, or the keys. */
export type Measure = "bytes" | "keys";
type Range = readonly [gte: Uint8Array, lt: Uint8Array];

/**
 * Chooses a place in one of several ranges at which to begin a sample. Memtables and tables offer their parts
 * of the ranges, and the chance of a part is proportional to its weight.
 */
export class KeyLottery {
  /** In ascending order. */
  readonly ranges: readonly Range[];
  readonly measure: Measure;
  readonly random: Random;
  /** The weight of all offers, which is a rough estimate of the bytes or keys in the ranges. */
  total = 0;
  /**
   * The number of entries that one sample of a memtable stands for. About as many keys may have been missed.
   */
  resolution = 0;
  /** The index of the range that wins so far; -1 before the first offer with a weight. */
  winningRange = -1;
  #winner: (() => Uint8Array | undefined) | undefined;

  constructor(ranges: readonly Range[], measure: Measure, random: Random) {
    this.ranges = ranges;
    this.measure = measure;
    this.random = random;
  }

  /** Returns the index of the range that has the entry, or -1. */
  rangeOf(entry: Entry): number {
    for (let low = 0, high = this.ranges.length; low < high; ) {
      const middle = (low + high) >>> 1;
      if (compareEntryKey(entry, this.ranges[middle]![0]) < 0) high = middle;
      else if (compareEntryKey(entry, this.ranges[middle]![1]) < 0) return middle;
      else low = middle + 1;
    }
    return -1;
  }

  /** `place` chooses within the part. It is called only for the winner, because it may read from the disk. */
  offer(range: number, weight: number, place: () => Uint8Array | undefined): void {
    this.total += weight;
    if (this.random.float() * this.total >= weight) return;
    this.winningRange = range;
    this.#winner = place;
  }

  /**
   * Returns the chosen place, which need not be a key that exists. `undefined`: the start of the winning
   * range. Call it in the same turn as `Engine.offerKeys`.
   */
  draw(): Uint8Array | undefined {
    const key = this.#winner?.();
    if (key === undefined) return undefined;
    const [gte, lt] = this.ranges[this.winningRange]!;
    return compareBytes(key, gte) > 0 && compareBytes(key, lt) < 0 ? key : undefined;
  }
}
