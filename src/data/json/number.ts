/**
 * The numbers of JSON documents. As in Redis, a number is either an integer from -2^63 to 2^64 - 1, which is
 * a `bigint` here, or a finite double. The text of a double always has a point or an exponent.
 */

export type JsonNumber = bigint | number;

const INTEGER = /^(0|-?[1-9]\d{0,19})$/;

/** Parses the text of a valid JSON number. `-0` and an integer beyond 64 bits become doubles. */
export function parseNumber(text: string): JsonNumber {
  const integer = INTEGER.test(text) ? BigInt(text) : undefined;
  return integer !== undefined && isJsonInteger(integer) ? integer : Number(text);
}

export function isJsonInteger(value: bigint): boolean {
  return value >= -0x8000_0000_0000_0000n && value <= 0xffff_ffff_ffff_ffffn;
}

/** Prints a finite number as Redis does: `1`, `1.0`, `0.00001`, `1e-6`, `1e16`. */
export function formatNumber(value: JsonNumber): string {
  if (typeof value === "bigint") return String(value);
  if (value === 0) return Object.is(value, -0) ? "-0.0" : "0.0";
  const magnitude = Math.abs(value);
  if (magnitude < 1e-5 || magnitude >= 1e16) return value.toExponential().replace("+", "");
  return Number.isInteger(value) ? `${value}.0` : String(value);
}
