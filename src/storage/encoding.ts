/**
 * Encoding of numbers and bytes in all file formats, little-endian. The caller guarantees that offsets are in
 * range: it checks bounds or verifies a checksum before it calls these functions.
 */

import { broken } from "../lib/assert.ts";
import { copyBytes } from "../lib/copy-bytes.ts";

export function readU32(bytes: Uint8Array, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
}

export function writeU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
  bytes[at + 2] = value >>> 16;
  bytes[at + 3] = value >>> 24;
}

/** Reads a u64 as a number. Asserts that it is a safe integer. */
export function readU64(bytes: Uint8Array, at: number): number {
  const value = readU32(bytes, at + 4) * 0x1_0000_0000 + readU32(bytes, at);
  if (!Number.isSafeInteger(value)) broken(`u64 at ${at} is above 2^53`);
  return value;
}

export function writeU64(bytes: Uint8Array, at: number, value: number): void {
  writeU32(bytes, at, value >>> 0);
  writeU32(bytes, at + 4, Math.floor(value / 0x1_0000_0000));
}

/**
 * A 64-bit integer and a view of its two 32-bit halves. The low half comes first on all machines that Bun
 * supports. Converting through this buffer avoids BigInt arithmetic, which allocates for every operation.
 */
const whole = new BigUint64Array(1);
const halves = new Uint32Array(whole.buffer);

/** Reads a checksum, for which all 64 bits matter. */
export function readBigU64(bytes: Uint8Array, at: number): bigint {
  halves[0] = readU32(bytes, at);
  halves[1] = readU32(bytes, at + 4);
  return whole[0]!;
}

export function writeBigU64(bytes: Uint8Array, at: number, value: bigint): void {
  whole[0] = value;
  writeU32(bytes, at, halves[0]!);
  writeU32(bytes, at + 4, halves[1]!);
}

/** A growing byte array, in which blocks, records and edits are built. */
export class GrowingBytes {
  bytes: Uint8Array;
  length = 0;

  constructor(capacity = 256) {
    this.bytes = new Uint8Array(capacity);
  }

  reserve(more: number): void {
    const needed = this.length + more;
    if (needed <= this.bytes.length) return;
    // The few bytes after a long value, such as a checksum, must not force another copy.
    const larger = new Uint8Array(Math.max(needed + Math.floor(needed / 64), this.bytes.length * 2));
    larger.set(this.bytes.subarray(0, this.length));
    this.bytes = larger;
  }

  u8(value: number): void {
    this.reserve(1);
    this.bytes[this.length++] = value;
  }

  u32(value: number): void {
    this.reserve(4);
    writeU32(this.bytes, this.length, value);
    this.length += 4;
  }

  u64(value: number): void {
    this.reserve(8);
    writeU64(this.bytes, this.length, value);
    this.length += 8;
  }

  /** Appends a copy of `source[start, end)`. */
  append(source: Uint8Array, start = 0, end = source.length): void {
    this.reserve(end - start);
    copyBytes(this.bytes, this.length, source, start, end);
    this.length += end - start;
  }

  /** Appends the length as u32, then the bytes. */
  prefixed(source: Uint8Array): void {
    this.u32(source.length);
    this.append(source);
  }

  /** The written bytes, borrowed until the next write. */
  view(): Uint8Array {
    return this.bytes.subarray(0, this.length);
  }
}
