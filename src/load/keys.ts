/**
 * The length of a key in bytes, without its prefix: three letters and thirteen digits, so that the byte order
 * is the order of the numbers.
 */
export const KEY_BYTES = 16;

/** Sorts after every key. */
export const KEYS_END = "key:";

const DIGIT_ZERO = 48;

/** Writes key number `key` (0 to 2^53) at `offset` as `key0000000000042`, without creating a string. */
export function writeKey(target: Uint8Array, offset: number, key: number): void {
  target[offset] = 0x6b;
  target[offset + 1] = 0x65;
  target[offset + 2] = 0x79;
  let at = offset + KEY_BYTES - 1;
  for (let rest = key; rest > 0 && at > offset + 2; at--) {
    const tenth = Math.floor(rest / 10);
    target[at] = DIGIT_ZERO + rest - tenth * 10;
    rest = tenth;
  }
  while (at > offset + 2) target[at--] = DIGIT_ZERO;
}

/**
 * Creates up to 256 random values of `bytes` bytes, at most 4 MiB in all. They are random, so that
 * compression gains nothing, and differ, so that a store sees changes.
 */
export function makeValues(bytes: number, below: (bound: number) => number): Uint8Array[] {
  const count = Math.max(1, Math.min(256, Math.floor((4 * 1024 * 1024) / Math.max(1, bytes))));
  return Array.from({ length: count }, () => {
    const value = new Uint8Array(bytes);
    for (let i = 0; i < bytes; i++) value[i] = below(256);
    return value;
  });
}
