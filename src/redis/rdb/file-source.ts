import type { FileHandle } from "../../env/env.ts";
import { ArraySource, type ByteSource, ENDS_EARLY } from "./byte-source.ts";
import { crc64 } from "./crc64.ts";
import { malformed } from "./value.ts";

export type ReadableFile = Pick<FileHandle, "read" | "size">;

/** Small, because each key that a caller still holds keeps its window alive. */
const WINDOW_BYTES = 16 * 1024;
const CHECKSUM_SLICE_BYTES = 256 * 1024;
const NO_BYTES = new Uint8Array(0);

/** A range of a file, read through a window. Each window is a new buffer, so earlier results stay valid. */
export class FileSource implements ByteSource {
  offset: number;
  readonly #file: ReadableFile;
  readonly #end: number;
  #window = NO_BYTES;
  #windowStart = 0;

  constructor(file: ReadableFile, start = 0, end = file.size()) {
    this.#file = file;
    this.offset = start;
    this.#end = end;
  }

  get remaining(): number {
    return this.#end - this.offset;
  }

  byte(): number {
    if (!this.#holds(this.offset, this.offset + 1)) this.#fill(1);
    return this.#window[this.offset++ - this.#windowStart]!;
  }

  bytes(length: number): Uint8Array {
    if (!this.#holds(this.offset, this.offset + length)) this.#fill(length);
    const start = this.offset - this.#windowStart;
    this.offset += length;
    return this.#window.subarray(start, start + length);
  }

  skip(length: number): void {
    if (length > this.remaining) malformed(ENDS_EARLY);
    this.offset += length;
  }

  range(start: number, end: number): ByteSource {
    const base = this.#windowStart;
    return this.#holds(start, end)
      ? new ArraySource(this.#window.subarray(start - base, end - base))
      : new FileSource(this.#file, start, end);
  }

  #holds(start: number, end: number): boolean {
    return start >= this.#windowStart && end <= this.#windowStart + this.#window.length;
  }

  #fill(needed: number): void {
    if (needed > this.remaining) malformed(ENDS_EARLY);
    const window = new Uint8Array(Math.max(needed, Math.min(WINDOW_BYTES, this.remaining)));
    if (this.#file.read(window, 0, window.length, this.offset) < window.length) malformed(ENDS_EARLY);
    this.#window = window;
    this.#windowStart = this.offset;
  }
}

/** The checksum of the first `length` bytes of a file. Yields the number of bytes of each step. */
export function* checksumOfFile(file: ReadableFile, length: number): Generator<number, bigint> {
  const buffer = new Uint8Array(Math.min(CHECKSUM_SLICE_BYTES, length));
  let checksum = 0n;
  for (let at = 0; at < length; at += buffer.length) {
    const read = file.read(buffer, 0, Math.min(buffer.length, length - at), at);
    checksum = crc64(buffer.subarray(0, read), checksum);
    yield read;
  }
  return checksum;
}
