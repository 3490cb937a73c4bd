/**
 * Chooses the key of the next operation. In real traffic a few keys get most requests. The distributions are
 * those of the Yahoo! Cloud Serving Benchmark (Cooper et al., SoCC 2010, §4): uniform; zipfian, with the hot
 * keys spread over the key space so that they fall into different shards and blocks; and latest, in which the
 * newest keys are hot.
 */
import { assert } from "../lib/assert.ts";
import type { Random } from "../lib/prng.ts";

export const DISTRIBUTIONS = ["uniform", "zipfian", "latest"] as const;
export type Distribution = (typeof DISTRIBUTIONS)[number];

/** Draws key numbers between 0 and the current number of keys, which is excluded. */
export interface KeyChooser {
  next(): number;
}

/** The current number of keys, at least 1. It may grow, but never shrink. */
export interface KeyCount {
  readonly count: number;
}

/**
 * Creates the chooser for a distribution. `zipfian` uses the keys that exist now. The others also use keys
 * that are added.
 */
export function createChooser(distribution: Distribution, keys: KeyCount, random: Random): KeyChooser {
  assert(keys.count >= 1, `a key can't be chosen among ${keys.count}`);
  switch (distribution) {
    case "uniform":
      return { next: () => random.below(keys.count) };
    case "zipfian":
      return scrambled(new Zipfian(keys.count, random), keys.count);
    case "latest":
      return latest(new Zipfian(keys.count, random), keys);
  }
}

/** The skew of YCSB: the hottest of 100,000 keys takes about 8 % of the requests. */
const THETA = 0.99;

/**
 * Draws ranks by Zipf's law: rank `r` (from 0) has a probability proportional to `1 / (r + 1)^0.99`. The
 * method is from Gray et al., "Quickly generating billion-record synthetic databases" (SIGMOD 1994): one sum
 * over all ranks, then constant time per draw. It is exact for the first two ranks and a close approximation
 * for the others.
 */
export class Zipfian {
  readonly #random: Random;
  #count = 0;
  #zeta = 0;
  #eta = 0;

  constructor(count: number, random: Random) {
    this.#random = random;
    this.grow(count);
  }

  /** Extends the range to `count` ranks. The time depends on the number of new ones. */
  grow(count: number): void {
    if (count <= this.#count) return;
    for (let rank = this.#count; rank < count; rank++) this.#zeta += (rank + 1) ** -THETA;
    this.#count = count;
    // With one or two ranks this divides by zero, but `next` then returns before it uses the result.
    this.#eta = (1 - (2 / count) ** (1 - THETA)) / (1 - ZETA_OF_TWO / this.#zeta);
  }

  next(): number {
    const drawn = this.#random.float();
    const scaled = drawn * this.#zeta;
    if (scaled < 1) return 0;
    if (scaled < ZETA_OF_TWO || this.#count === 2) return 1;
    const rank = Math.floor(this.#count * (this.#eta * drawn - this.#eta + 1) ** (1 / (1 - THETA)));
    return Math.min(rank, this.#count - 1);
  }
}

const ZETA_OF_TWO = 1 + 2 ** -THETA;

/**
 * Maps a rank to the key `(rank · step + offset) mod count`, with a step near the golden section that is
 * coprime to the count. So each rank has its own key, which a hash could not guarantee, and adjacent ranks
 * are far apart, without a table.
 */
function scrambled(ranks: Zipfian, count: number): KeyChooser {
  let step = Math.max(1, Math.floor(count * 0.618_033_988_749_895));
  while (greatestCommonDivisor(step, count) !== 1) step++;
  const offset = Math.floor(count / 3);
  return { next: () => (ranks.next() * step + offset) % count };
}

function latest(ranks: Zipfian, keys: KeyCount): KeyChooser {
  return {
    next: () => {
      const count = keys.count;
      ranks.grow(count);
      return count - 1 - ranks.next();
    },
  };
}

function greatestCommonDivisor(a: number, b: number): number {
  return b === 0 ? a : greatestCommonDivisor(b, a % b);
}
