/** Maximum length of a `ReadBuffer`, in bytes. */
export const READ_BUFFER_BYTES = 64 * 1024;

/**
 * The buffer that blocks are read into before they are checked. Making a view of a byte array is expensive,
 * and the first view of an array costs as much as reading a block. So all tables share one array, and keep
 * one view of it for each length.
 */
export class ReadBuffer {
  #bytes = new Uint8Array(8192);
  #data = new DataView(this.#bytes.buffer);
  readonly #views = new Map<number, Uint8Array>();

  /**
   * The first `length` bytes, borrowed until the next read; at most `READ_BUFFER_BYTES`. A view that is
   * longer than all before may replace the buffer, so request the longest first.
   */
  view(length: number): Uint8Array {
    let view = this.#views.get(length);
    if (view === undefined) {
      if (length > this.#bytes.length) this.#grow(length);
      else if (this.#views.size >= 4096) this.#views.clear();
      view = this.#bytes.subarray(0, length);
      this.#views.set(length, view);
    }
    return view;
  }

  /** Whether `bytes` is a view of this buffer, which the next read overwrites. */
  holds(bytes: Uint8Array): boolean {
    return bytes.buffer === this.#bytes.buffer;
  }

  #grow(length: number): void {
    let size = this.#bytes.length;
    while (size < length) size *= 2;
    this.#bytes = new Uint8Array(size);
    this.#data = new DataView(this.#bytes.buffer);
    this.#views.clear();
  }

  /** The little-endian u64 at `at`, all 64 bits. */
  bigU64(at: number): bigint {
    return this.#data.getBigUint64(at, true);
  }
}
