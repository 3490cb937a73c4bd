/**
 * Returns `bytes` as a plain `Uint8Array`, whose `slice` makes a copy. Sockets deliver Buffers, whose `slice`
 * makes only a view. A key that was stored as such a view would keep the whole buffer in memory.
 */
export function asUint8Array(bytes: Uint8Array): Uint8Array {
  return bytes.constructor === Uint8Array
    ? bytes
    : new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/**
 * `partOf` copies up to this many bytes instead of creating a view. A short copy is cheaper, and does not
 * keep a large buffer in memory.
 */
const COPIED_BYTES_MAX = 256;
/**
 * Up to this length a loop copies faster than a call of `slice`. The loop saves 12 % of the time of a
 * pipelined GET.
 */
const LOOPED_BYTES_MAX = 48;

/** Returns `buffer[from, to)`: a copy if the range is short, and otherwise a view. */
export function partOf(buffer: Uint8Array, from: number, to: number): Uint8Array {
  const length = to - from;
  if (length > COPIED_BYTES_MAX) return buffer.subarray(from, to);
  if (length > LOOPED_BYTES_MAX) return buffer.slice(from, to);
  const copy = new Uint8Array(length);
  for (let i = 0; i < length; i++) copy[i] = buffer[from + i]!;
  return copy;
}

/**
 * Prepares a result of `partOf` for being stored. If `part` is a view of a much larger buffer, returns a
 * copy, because the view would keep that whole buffer in memory.
 */
export function ownedPart(part: Uint8Array): Uint8Array {
  const isOwned = part.length <= COPIED_BYTES_MAX || part.length * 2 > part.buffer.byteLength;
  return isOwned ? part : new Uint8Array(part);
}
