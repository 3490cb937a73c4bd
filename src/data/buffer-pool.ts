/** Memory for a page and for the offsets of its items. Both arrays may hold leftovers of earlier uses. */
export interface PageBuffer {
  readonly bytes: Uint8Array;
  readonly offsets: number[];
}

export interface BufferSource {
  /** A buffer with more than `size` bytes. */
  take(size: number): PageBuffer;
}

/** The size of a reusable buffer, which holds a full page and one more item. */
export const BUFFER_BYTES = 3072;
const BUFFERS_MAX = 192;
/** Extra bytes in a buffer that is allocated for one page, so that the page can grow. */
const SPARE_BYTES = 128;
/** The sizes that `roomFor` chooses are multiples of this, so that their buffers can be reused. */
export const SIZE_STEP = 256;

/**
 * Buffers for short-lived copies of pages. A reused buffer is in the CPU's cache, and costs a tenth of a new
 * one.
 */
export class BufferPool implements BufferSource {
  #buffers: PageBuffer[] = [];
  #used = 0;

  /** The buffer is valid until `reset`. */
  take(size: number): PageBuffer {
    if (size >= BUFFER_BYTES || this.#used === BUFFERS_MAX) return newBuffer(size + SPARE_BYTES);
    this.#buffers[this.#used] ??= newBuffer(BUFFER_BYTES);
    return this.#buffers[this.#used++]!;
  }

  reset(): void {
    this.#used = 0;
  }

  /** Gives up the buffers that have been taken so far, so that they stay valid even after `reset`. */
  release(): void {
    this.#buffers = this.#buffers.slice(this.#used);
    this.#used = BUFFERS_MAX;
  }
}

/** The size of a buffer in which a page of `size` bytes can grow for a while. */
export function roomFor(size: number): number {
  const bytes = Math.ceil((size + size / 4 + 1) / SIZE_STEP) * SIZE_STEP;
  return size < BUFFER_BYTES ? Math.min(bytes, BUFFER_BYTES) : bytes;
}

export function newBuffer(size: number): PageBuffer {
  return { bytes: new Uint8Array(size), offsets: [] };
}
