import { malformed } from "./value.ts";

/** Bytes that are read in order. The methods throw `RdbError` at the end, before they allocate anything. */
export interface ByteSource {
  byte(): number;
  /** The result stays valid and must not be modified. */
  bytes(length: number): Uint8Array;
  skip(length: number): void;
  readonly offset: number;
  readonly remaining: number;
  /** Another source, for the bytes between two offsets of this one. */
  range(start: number, end: number): ByteSource;
}

export const ENDS_EARLY = "the data ends too early";

export class ArraySource implements ByteSource {
  offset = 0;
  readonly #array: Uint8Array;

  constructor(array: Uint8Array) {
    this.#array = array;
  }

  get remaining(): number {
    return this.#array.length - this.offset;
  }

  byte(): number {
    return this.#array[this.offset++] ?? malformed(ENDS_EARLY);
  }

  bytes(length: number): Uint8Array {
    this.skip(length);
    return this.#array.subarray(this.offset - length, this.offset);
  }

  skip(length: number): void {
    if (length > this.remaining) malformed(ENDS_EARLY);
    this.offset += length;
  }

  range(start: number, end: number): ByteSource {
    return new ArraySource(this.#array.subarray(start, end));
  }
}

/** An unsigned little-endian integer of up to four bytes. */
export function readUnsigned(source: ByteSource, length: number): number {
  let value = 0;
  for (let i = 0; i < length; i++) value |= source.byte() << (8 * i);
  return value >>> 0;
}

/** A signed little-endian integer of up to four bytes, or of eight. */
export function readSigned(source: ByteSource, length: number): number | bigint {
  if (length === 8) return viewOf(source.bytes(8)).getBigInt64(0, true);
  const unused = 32 - 8 * length;
  return (readUnsigned(source, length) << unused) >> unused;
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}
