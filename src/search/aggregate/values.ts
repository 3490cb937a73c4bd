/** The values in the rows of an aggregation. */
import { formatNumber } from "../../lib/format-number.ts";
import type { Charge } from "../../time/time-budget.ts";
import { SearchError, shown } from "../errors.ts";
import { numberOf } from "../words.ts";
import { limited } from "../work-limit.ts";

/** A string is a byte string. */
export type Value = string | number | null | readonly Value[];
/** A property that a document lacks is missing from its row. */
export type Row = Map<string, Value>;

const VALUE_BYTES = 64;
const ROW_BYTES = 192;
const BYTE_US = 0.002;

/** As Redis prints it: an integer of 64 bits in full, and another number with 12 digits. */
export function textOfNumber(number: number): string {
  if (Number.isSafeInteger(number)) return String(number);
  const isInteger = Number.isInteger(number) && number >= -(2 ** 63) && number < 2 ** 63;
  return isInteger ? String(BigInt(number)) : formatNumber(number, 12);
}

export function isList(value: Value): value is readonly Value[] {
  return Array.isArray(value);
}

export function textOf(value: Value): string {
  if (typeof value === "string") return value;
  return typeof value === "number" ? textOfNumber(value) : (value?.map(textOf).join(",") ?? "");
}

/** `undefined` if the value is no number. */
export function asNumber(value: Value | undefined): number | undefined {
  return typeof value === "string" ? numberOf(value) : typeof value === "number" ? value : undefined;
}

/** No UTF-8 text has this byte. See `Source.marksNumbers`. */
export const NUMBER_MARK = "\xff";

/** The value of a property, from the text that its document gives. */
export function valueOfText(text: string, isNumeric: boolean, marksNumbers: boolean | undefined): Value {
  if (marksNumbers && text.startsWith(NUMBER_MARK)) return numberOf(text.slice(1)) ?? text.slice(1);
  return isNumeric ? (numberOf(text) ?? text) : text;
}

export function expectNumber(value: Value): number {
  const number = asNumber(value);
  if (number === undefined)
    throw new SearchError(`Error converting value \`${shown(textOf(value))}\` to a number`);
  return number;
}

export function isTrue(value: Value): boolean {
  return typeof value === "number" ? value !== 0 : value !== null && value.length > 0;
}

/**
 * Null comes first. A string is compared with a number as a number, if it is one. Two lists are compared item
 * by item.
 */
export function compareValues(a: Value, b: Value): number {
  if (a === null || b === null) return Number(b === null) - Number(a === null);
  if (isList(a) && isList(b)) {
    for (let at = 0; at < a.length && at < b.length; at++) {
      const order = compareValues(a[at]!, b[at]!);
      if (order !== 0) return order;
    }
    return Math.sign(a.length - b.length);
  }
  const hasNumber = typeof a === "number" || typeof b === "number";
  let [x, y]: (number | string | undefined)[] = hasNumber ? [asNumber(a), asNumber(b)] : [];
  if (x === undefined || y === undefined) [x, y] = [textOf(a), textOf(b)];
  return Number(x > y) - Number(x < y);
}

/** Equal values have the same identity, and others do not. */
export function identityOf(value: Value): string {
  if (typeof value === "string") return `${value.length}:${value}`;
  return typeof value === "number" || value === null ? `${value};` : `[${value.map(identityOf).join("")}]`;
}

/** Estimates the memory of a value. */
export function bytesOfValue(value: Value): number {
  if (typeof value === "number" || value === null) return VALUE_BYTES;
  if (typeof value === "string") return VALUE_BYTES + value.length;
  return value.reduce<number>((sum, item) => sum + bytesOfValue(item), VALUE_BYTES);
}

export function bytesOfRow(row: Row): number {
  let bytes = ROW_BYTES;
  for (const [name, value] of row) bytes += name.length + bytesOfValue(value);
  return bytes;
}

/** Charges for reading a value, and returns it. */
export function charged<Read extends Value>(value: Read, charge: Charge): Read {
  if (typeof value !== "number") charge(bytesOfValue(value) * BYTE_US);
  return value;
}

/** The `Charge` for the expressions and reducers of one row. */
export function chargeOfRow(charge: Charge): Charge {
  return limited(charge, () => new SearchError("ERR the aggregation needs too much work for one row"));
}
