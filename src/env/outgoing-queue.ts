import { giveBuffer, LARGE_BUFFER_BYTES, takeBuffer } from "../lib/large-buffers.ts";

/**
 * The maximum size of a buffer in the queue. Buffers have at least `LARGE_BUFFER_BYTES`, so that many small
 * writes fit into one.
 */
const CHUNK_BYTES_MAX = 512 * 1024;

interface Chunk {
  readonly bytes: Uint8Array;
  /** Whether `bytes` is from `takeBuffer`. */
  readonly isPooled: boolean;
  start: number;
  end: number;
}

const CONSUMED: Chunk = { bytes: new Uint8Array(0), isPooled: false, start: 0, end: 0 };

/** A first-in, first-out queue of bytes that wait for a socket. Small writes share chunks. */
export class OutgoingQueue {
  #chunks: Chunk[] = [];
  /** The index of the first chunk in use. Advancing it is cheaper than calling `shift` for each chunk. */
  #head = 0;
  #byteLength = 0;

  get byteLength(): number {
    return this.#byteLength;
  }

  /** Copies `bytes[from, …)` to the end of the queue. */
  push(bytes: Uint8Array, from = 0): void {
    for (let at = from; at < bytes.length; ) {
      let tail = this.#chunks.at(-1);
      if (tail === undefined || tail.end === tail.bytes.length) {
        const wanted = Math.min(Math.max(bytes.length - at, LARGE_BUFFER_BYTES), CHUNK_BYTES_MAX);
        tail = { bytes: takeBuffer(wanted), isPooled: true, start: 0, end: 0 };
        this.#chunks.push(tail);
      }
      const end = Math.min(bytes.length, at + tail.bytes.length - tail.end);
      tail.bytes.set(at === 0 && end === bytes.length ? bytes : bytes.subarray(at, end), tail.end);
      tail.end += end - at;
      at = end;
    }
    this.#byteLength += bytes.length - from;
  }

  /** Adds `bytes[from, …)` without a copy. They must never change. */
  pushShared(bytes: Uint8Array, from: number): void {
    const tail = this.#chunks.at(-1);
    if (tail !== undefined && tail.end < tail.bytes.length) {
      // No later write can fill the last buffer, so its free space would be lost.
      const used = tail.bytes.slice(tail.start, tail.end);
      this.#chunks[this.#chunks.length - 1] = { bytes: used, isPooled: false, start: 0, end: used.length };
      release(tail);
    }
    this.#chunks.push({ bytes, isPooled: false, start: from, end: bytes.length });
    this.#byteLength += bytes.length - from;
  }

  /** The first contiguous bytes, or `undefined` if the queue is empty. Borrowed until `consume`. */
  front(): Uint8Array | undefined {
    const chunk = this.#chunks[this.#head];
    return chunk?.bytes.subarray(chunk.start, chunk.end);
  }

  /** Drops the first `count` bytes of `front()`. */
  consume(count: number): void {
    const chunk = this.#chunks[this.#head]!;
    chunk.start += count;
    this.#byteLength -= count;
    if (chunk.start < chunk.end) return;
    release(chunk);
    this.#chunks[this.#head] = CONSUMED;
    this.#head += 1;
    if (this.#head === this.#chunks.length) {
      this.#chunks = [];
      this.#head = 0;
    } else if (this.#head > 64 && this.#head * 2 > this.#chunks.length) {
      this.#chunks = this.#chunks.slice(this.#head);
      this.#head = 0;
    }
  }

  clear(): void {
    for (let at = this.#head; at < this.#chunks.length; at++) release(this.#chunks[at]!);
    this.#chunks = [];
    this.#head = 0;
    this.#byteLength = 0;
  }
}

function release({ bytes, isPooled }: Chunk): void {
  if (isPooled) giveBuffer(bytes as Uint8Array<ArrayBuffer>);
}
