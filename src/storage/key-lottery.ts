import { compareBytes } from "../lib/bytes.ts";
import type { Random } from "../lib/prng.ts";

/** What a lottery spreads its chances over: the stored bytes, or the keys. */
export type Measure = "bytes" | "keys";

/**
 * Chooses a place in [gte, lt) at which to begin a sample. Memtables and tables offer their parts of the
 * range, and the chance of a part is proportional to its weight.
 */
export class KeyLottery {
  readonly gte: Uint8Array;
  readonly lt: Uint8Array;
  readonly measure: Measure;
  readonly random: Random;
  /** The weight of all offers, which is a rough estimate of the bytes or keys in the range. */
  total = 0;
  #winner: (() => Uint8Array | undefined) | undefined;

  constructor(gte: Uint8Array, lt: Uint8Array, measure: Measure, random: Random) {
    this.gte = gte;
    this.lt = lt;
    this.measure = measure;
    this.random = random;
  }

  /** `place` chooses within the part. It is called only for the winner, because it may read from the disk. */
  offer(weight: number, place: () => Uint8Array | undefined): void {
    this.total += weight;
    if (this.random.float() * this.total < weight) this.#winner = place;
  }

  /**
   * Returns the chosen place, which need not be a key that exists. `undefined`: the start of the range. Call
   * it in the same turn as `Engine.offerKeys`.
   */
  draw(): Uint8Array | undefined {
    const key = this.#winner?.();
    const isInside = key !== undefined && compareBytes(key, this.gte) > 0 && compareBytes(key, this.lt) < 0;
    return isInside ? key : undefined;
  }
}
