/**
 * The numbers of JSON documents. As in Redis, a number is either an integer from -2^63 to 2^64 - 1, which is
 * a `bigint` here, or a finite double. The text of a double always has a point or an exponent.
 */

import { isInt64, SAFE_DIGITS } from "../integer.ts";
import { JsonError, latin1Of, type Range } from "./text.ts";

export type JsonNumber = bigint | number;

const INTEGER = /^(0|-?[1-9]\d{0,19})$/;

/** Parses the text of a valid JSON number. `-0` and an integer beyond 64 bits become doubles. */
export function numberOf(range: Range): JsonNumber {
  const { text, start, end } = range;
  // A filter may read millions of numbers. Most are a few digits, which need no string.
  let small = end - start <= SAFE_DIGITS ? 0 : -1;
  for (let at = start; at < end && small >= 0; at++)
    small = isDigit(text[at]!) ? 10 * small + text[at]! - 0x30 : -1;
  if (small >= 0) return BigInt(small);
  const digits = latin1Of(range);
  const integer = INTEGER.test(digits) ? BigInt(digits) : undefined;
  return integer !== undefined && isJsonInteger(integer) ? integer : Number(digits);
}

export function isDigit(byte: number): boolean {
  return byte >= 0x30 && byte <= 0x39;
}

function isJsonInteger(value: bigint): boolean {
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

export type Operation = "add" | "multiply" | "power";

/**
 * Calculates with integers if both operands are signed 64-bit integers, and else with doubles. Redis stores
 * arrays of integers in a form that also calculates up to 2^64 - 1, which `allowsUnsigned` selects. Throws
 * `JsonError` if the result is out of range.
 */
export function calculate(
  operation: Operation,
  a: JsonNumber,
  b: JsonNumber,
  allowsUnsigned: boolean,
): JsonNumber {
  const fits = allowsUnsigned ? isJsonInteger : isInt64;
  if (typeof a === "bigint" && typeof b === "bigint" && fits(a) && fits(b)) {
    const result = operation === "add" ? a + b : operation === "multiply" ? a * b : power(a, b);
    if (result === undefined || !fits(result)) throw new JsonError("ERR numeric overflow");
    return result;
  }
  const [x, y] = [Number(a), Number(b)];
  const result = operation === "add" ? x + y : operation === "multiply" ? x * y : powerOfDouble(x, y);
  if (!Number.isFinite(result)) throw new JsonError("ERR result is not a number");
  return result;
}

function power(base: bigint, exponent: bigint): bigint | undefined {
  if (exponent < 0n || exponent > 0xffff_ffffn) return undefined;
  // Beyond 64, only the parity matters: the result is 0, 1 or -1, or it overflows.
  return base ** (exponent > 64n ? 64n + (exponent % 2n) : exponent);
}

/**
 * For whole exponents up to 1,000, Bun's `**` multiplies repeatedly and accumulates rounding errors, so that
 * `10 ** 308` is not `1e308`. This function calculates those powers with 128 bits after the binary point.
 */
function powerOfDouble(base: number, exponent: number): number {
  const estimate = base ** exponent;
  const isMultiplied = Number.isInteger(exponent) && exponent > 2 && exponent <= 1000;
  if (!isMultiplied || estimate === 0 || !Number.isFinite(estimate)) return estimate;
  const [baseScale, scale] = [binaryExponentOf(base), binaryExponentOf(estimate)];
  const significand = BigInt(base * 2 ** (128 - baseScale));
  let product = 1n << 128n;
  for (const bit of exponent.toString(2)) {
    product = (product * product) >> 128n;
    if (bit === "1") product = (product * significand) >> 128n;
  }
  return Number(product >> BigInt(scale - baseScale * exponent)) * 2 ** -128 * 2 ** scale;
}

function binaryExponentOf(value: number): number {
  // The logarithm of the largest doubles is rounded up to 1024.
  return Math.min(Math.floor(Math.log2(Math.abs(value))), 1023);
}
