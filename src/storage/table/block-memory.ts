/** Buffer lengths are multiples of this many bytes, so that a buffer fits most other blocks. */
const STEP_BYTES = 512;
/** Longer buffers are rare, and not kept. */
const STEPS_MAX = 128;

/**
 * Reuses the memory of evicted blocks. Otherwise each block would soon be garbage: a store with random reads
 * would produce half a gigabyte per second, and the garbage collector would let it grow to several times the
 * size of the cache.
 */
export class BlockMemory {
  readonly #capacityBytes: number;
  /** Free buffers, by length in steps. */
  readonly #free: Uint8Array[][] = [];
  #bytes = 0;

  /** `capacityBytes`: maximum length of all free buffers. */
  constructor(capacityBytes: number) {
    this.#capacityBytes = capacityBytes;
  }

  /** Bytes of all free buffers. */
  get bytes(): number {
    return this.#bytes;
  }

  /** A buffer of at least `length` bytes with any content. The caller owns it until `give`. */
  take(length: number): Uint8Array {
    const steps = Math.ceil(length / STEP_BYTES);
    const free = this.#free[steps];
    const buffer = free === undefined ? undefined : free.pop();
    if (buffer === undefined) return new Uint8Array(steps * STEP_BYTES);
    this.#bytes -= buffer.length;
    return buffer;
  }

  /** Takes back a buffer that is no longer used. Ignores buffers that `take` could not have made. */
  give(buffer: Uint8Array): void {
    const steps = buffer.length / STEP_BYTES;
    if (!Number.isInteger(steps) || steps > STEPS_MAX) return;
    if (this.#bytes + buffer.length > this.#capacityBytes) return;
    while (this.#free.length <= steps) this.#free.push([]);
    this.#free[steps]!.push(buffer);
    this.#bytes += buffer.length;
  }
}
