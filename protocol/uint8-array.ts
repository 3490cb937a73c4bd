/**
 * `bytes` as a plain `Uint8Array`. Sockets deliver Buffers, and `Buffer.slice` does not copy: code that
 * slices a key to keep it would keep the whole buffer in memory.
 */
export function asUint8Array(bytes: Uint8Array): Uint8Array {
  return bytes.constructor === Uint8Array
    ? bytes
    : new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/**
 * Shorter parts are copied: that is cheaper than a view, and a small key does not keep a large buffer in
 * memory.
 */
const COPIED_BYTES_MAX = 256;
/**
 * Up to this length a loop copies faster than a call of `slice`. With that, a pipelined GET takes 12 % less
 * time.
 */
const LOOPED_BYTES_MAX = 48;

/** `buffer[from, to)`, as a copy or as a view. */
export function partOf(buffer: Uint8Array, from: number, to: number): Uint8Array {
  const length = to - from;
  if (length > COPIED_BYTES_MAX) return buffer.subarray(from, to);
  if (length > LOOPED_BYTES_MAX) return buffer.slice(from, to);
  const copy = new Uint8Array(length);
  for (let i = 0; i < length; i++) copy[i] = buffer[from + i]!;
  return copy;
}

/** A result of `partOf`, or a copy of it if it is a view and would keep a much larger buffer in memory. */
export function ownedPart(part: Uint8Array): Uint8Array {
  const isOwned = part.length <= COPIED_BYTES_MAX || part.length * 2 > part.buffer.byteLength;
  return isOwned ? part : new Uint8Array(part);
}
