import { prefixEnd } from "../src/lib/bytes.ts";
import { KEY_BYTES_MAX } from "./limits.ts";

/** The smallest legal key greater than `key`, as a copy; `undefined` if there is none. */
export function keyAfter(key: Uint8Array): Uint8Array | undefined {
  // No key begins with a key of the greatest length, except that key itself.
  if (key.length >= KEY_BYTES_MAX) return prefixEnd(new Uint8Array(key));
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}

export interface KeyRange {
  readonly start: Uint8Array;
  /** Excluded; `undefined` is after the last key. */
  readonly end: Uint8Array | undefined;
}

/** A range with the same keys whose bounds are within the key size limit, as scan requests require. */
export function legalRange({ start, end }: KeyRange): KeyRange {
  const first = ceilingKey(start);
  if (first === undefined) return { start: Uint8Array.of(0), end: Uint8Array.of(0) };
  return { start: first, end: end && ceilingKey(end) };
}

function ceilingKey(bound: Uint8Array): Uint8Array | undefined {
  return bound.length <= KEY_BYTES_MAX ? bound : keyAfter(bound.subarray(0, KEY_BYTES_MAX));
}
