/**
 * Remembers recently evicted or refused blocks (S3-FIFO: ghost queue). It stores only a fingerprint and a
 * time for each, in two flat arrays; a new one overwrites another at the same position. So it forgets some
 * blocks and rarely confuses two, which only costs a little speed.
 */
export class GhostList {
  readonly #fingerprints: Uint32Array;
  readonly #times: Uint32Array;
  #now = 1;

  /** `places`: maximum number of blocks; rounded up to a power of two. */
  constructor(places: number) {
    const size = 1 << Math.max(4, Math.ceil(Math.log2(places)));
    this.#fingerprints = new Uint32Array(size);
    this.#times = new Uint32Array(size);
  }

  /**
   * `id`: a 32-bit hash. `weight`: a whole number, by which the block counts toward the `depth` of `take`.
   */
  add(id: number, weight = 1): void {
    const place = id & (this.#times.length - 1);
    this.#fingerprints[place] = id;
    this.#times[place] = this.#now;
    this.#now = (this.#now + weight) >>> 0;
  }

  /** Whether `id` is among the last `depth` blocks that were added. Removes it. */
  take(id: number, depth: number): boolean {
    const place = id & (this.#times.length - 1);
    const time = this.#times[place]!;
    if (time === 0 || this.#fingerprints[place] !== id || (this.#now - time) >>> 0 > depth) return false;
    this.#times[place] = 0;
    return true;
  }
}
