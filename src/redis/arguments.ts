/**
 * The arguments of a Redis command: how many and which are keys, and how options and numbers are read from
 * them.
 */

import { parseInt64 } from "../data/integer.ts";
import { fromUtf8, nameOfBytes } from "../lib/bytes.ts";
import { CommandError, NOT_AN_INTEGER } from "./errors.ts";

/** The command's name first. Views of received bytes: nothing may write to them. */
export type Arguments = readonly Uint8Array[];

/**
 * Whether `args` has as many arguments as `arity` asks for: `n` is exactly n with the name, `-n` is at least
 * n.
 */
export function hasArity(args: Arguments, arity: number): boolean {
  return arity >= 0 ? args.length === arity : args.length >= -arity;
}

/** An option's name in upper case. Only the first 64 bytes count: no option is that long. */
export function optionName(bytes: Uint8Array): string {
  // Faster than a decoder for short words. As in Redis, only ASCII letters have a case.
  let name = "";
  for (let i = 0; i < bytes.length && i < 64; i++) {
    const byte = bytes[i]!;
    name += String.fromCharCode(byte >= 0x61 && byte <= 0x7a ? byte - 0x20 : byte);
  }
  return name;
}

/**
 * An argument as Redis shows it in an error: the first `length` bytes up to a zero, which ends a string in C.
 */
export function shownText(bytes: Uint8Array, length = 128): string {
  const zero = bytes.indexOf(0);
  return fromUtf8(bytes.subarray(0, Math.min(length, zero < 0 ? bytes.length : zero)));
}

/** Like `parseInt64`, as a number: exact up to ±2^53. */
export function parseCount(bytes: Uint8Array): number | undefined {
  const value = parseInt64(bytes);
  return value === undefined ? undefined : Number(value);
}

/** Throws `CommandError` if an argument is not an integer. */
export function integer(argument: Uint8Array): number {
  const value = parseCount(argument);
  if (value === undefined) throw new CommandError(NOT_AN_INTEGER);
  return value;
}

const DECIMAL = /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i;
const HEXADECIMAL = /^([+-]?)0x(?=\.?[\da-f])([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i;
const INFINITY = /^[+-]?inf(inity)?$/i;

/**
 * Parses a double as Redis does. `undefined`: the text is not a number, has spaces, or is beyond the range of
 * the type.
 */
export function parseDouble(bytes: Uint8Array): number | undefined {
  const text = nameOfBytes(bytes);
  if (DECIMAL.test(text)) {
    const value = Number(text);
    return Number.isFinite(value) && (value !== 0 || !/^[^e]*[1-9]/i.test(text)) ? value : undefined;
  }
  if (INFINITY.test(text)) return text.startsWith("-") ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  const [, sign, whole, fraction = "", power = "0"] = HEXADECIMAL.exec(text) ?? [];
  const value =
    Number.parseInt(`${sign}${whole}${fraction}`, 16) * 2 ** (Number(power) - 4 * fraction.length);
  return Number.isFinite(value) ? value : undefined;
}
