import { countGarbage } from "./garbage.ts";

/**
 * Packs copies of many small byte strings into a few large buffers. The garbage collector visits every
 * buffer, so a hundred thousand small buffers would make its pauses long. A large buffer stays in memory as
 * long as any copy in it is referenced.
 */
export class Slab {
  readonly #chunkBytes: number;
  #chunk: Uint8Array = new Uint8Array(0);
  #used = 0;

  /**
   * `chunkBytes` is the size of the large buffers. A copy longer than a quarter of that size gets its own
   * buffer.
   */
  constructor(chunkBytes: number) {
    this.#chunkBytes = chunkBytes;
  }

  /** A copy of `bytes`, owned by the caller. */
  copy(bytes: Uint8Array): Uint8Array {
    const { length } = bytes;
    countGarbage(length);
    if (length * 4 > this.#chunkBytes) return new Uint8Array(bytes);
    if (this.#used + length > this.#chunk.length) {
      this.#chunk = new Uint8Array(this.#chunkBytes);
      this.#used = 0;
    }
    const copy = this.#chunk.subarray(this.#used, this.#used + length);
    copy.set(bytes);
    this.#used += length;
    return copy;
  }
}
