/**
 * Conversions from `double` as C compiles them for x86-64. Scripts see their results in Redis, also for
 * values out of range.
 */

const LONG_MIN = -(2 ** 63);

/** `(long) value`. The result is exact. */
export function toLong(value: number): number {
  return Math.abs(value) < 2 ** 63 ? Math.trunc(value) : LONG_MIN;
}

/** `(int) (long) value`, which is how `luaL_checkint` reads an argument. */
export function toInt(value: number): number {
  return toLong(value) | 0;
}

/** `(unsigned long) value`. */
export function toUnsignedLong(value: number): bigint {
  if (value >= 2 ** 64) return 0n;
  return BigInt.asUintN(64, BigInt(value >= 2 ** 63 ? value : toLong(value)));
}
