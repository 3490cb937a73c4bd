const MINUS = 0x2d;
const ZERO = 0x30;
const DIGITS_MAX = 19;
/** A `number` holds every integer of this many digits exactly. */
export const SAFE_DIGITS = 15;

/**
 * Parses a decimal 64-bit integer as strictly as Redis: no spaces, plus sign, leading zeros or `-0`.
 * `undefined`: it is invalid.
 */
export function parseInt64(bytes: Uint8Array): bigint | undefined {
  const rounded = parseRounded(bytes);
  if (rounded === undefined) return undefined;
  if (bytes.length <= SAFE_DIGITS) return BigInt(rounded);
  const value = BigInt(String.fromCharCode(...bytes));
  return isInt64(value) ? value : undefined;
}

/** Like `parseInt64`, but the result is exact and within its range only for at most `SAFE_DIGITS` digits. */
export function parseRounded(bytes: Uint8Array, start = 0, end = bytes.length): number | undefined {
  const first = bytes[start] === MINUS ? start + 1 : start;
  const digits = end - first;
  if (digits < 1 || digits > DIGITS_MAX) return undefined;
  if (bytes[first] === ZERO && end - start > 1) return undefined;
  let magnitude = 0;
  for (let i = first; i < end; i++) {
    const digit = bytes[i]! - ZERO;
    if (digit < 0 || digit > 9) return undefined;
    magnitude = magnitude * 10 + digit;
  }
  return first === start ? magnitude : -magnitude;
}

/** The decimal digits of an integer. The caller owns them. */
export function formatInt64(value: number | bigint): Uint8Array {
  const text = String(value);
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

export function isInt64(value: bigint): boolean {
  return BigInt.asIntN(64, value) === value;
}
