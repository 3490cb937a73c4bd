/** Reads a big-endian unsigned integer of `length` bytes. */
export function readUint(bytes: Uint8Array, at: number, length: number): number {
  let value = 0;
  for (let i = 0; i < length; i++) value = value * 256 + bytes[at + i]!;
  return value;
}

/** Writes a non-negative safe integer that fits into `length` bytes. Returns the offset after it. */
export function writeUint(bytes: Uint8Array, at: number, length: number, value: number): number {
  let low = value >>> 0;
  let high = (value - low) / 2 ** 32;
  for (let i = length - 1; i >= 0; i--) {
    bytes[at + i] = low;
    low = (low >>> 8) | (high << 24);
    high >>>= 8;
  }
  return at + length;
}
