import { copyBytes } from "./copy-bytes.ts";

/** Replaces `length` bytes at `offset`. If the offset lies beyond the end, zeros fill the gap. */
export interface Splice {
  readonly offset: number;
  readonly length: number;
  readonly value: Uint8Array;
}

/**
 * The length of a value of `before` bytes after up to `removed` bytes at `offset` are replaced with
 * `inserted` bytes.
 */
export function lengthAfterSplice(before: number, offset: number, removed: number, inserted: number): number {
  return offset + inserted + Math.max(0, before - offset - removed);
}

/**
 * Applies a splice to the value in `bytes[start, end)`, which must have room to grow. Returns the number of
 * bytes that it has moved or filled with zeros.
 */
export function spliceInPlace(bytes: Uint8Array, start: number, end: number, splice: Splice): number {
  const { offset, length, value } = splice;
  const at = start + offset;
  let movedBytes = 0;
  if (at > end) {
    bytes.fill(0, end, at);
    movedBytes = at - end;
  } else if (length !== value.length && at + length < end) {
    bytes.copyWithin(at + value.length, at + length, end);
    movedBytes = end - at - length;
  }
  copyBytes(bytes, at, value, 0, value.length);
  return movedBytes;
}
