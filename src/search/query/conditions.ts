/** Parses the conditions on numeric and geo fields. */
import { LATITUDE_MAX, LONGITUDE_MAX } from "../../data/geo/geohash.ts";
import type { Definition, Field, FieldType } from "../definition.ts";
import { SearchError, shown } from "../errors.ts";
import { numberOf } from "../words.ts";
import { NONE, type Query } from "./query.ts";
import type { Scanner } from "./scanner.ts";
import { BOUND } from "./tokens.ts";

const METERS_PER_UNIT: ReadonlyMap<string, number> = new Map(
  Object.entries({ m: 1, km: 1000, mi: 1609.34, ft: 0.3048 }),
);

/** Returns the field that a condition names. It may throw `SearchError` if that field lacks the type. */
export type FindField = (type: FieldType) => Field | undefined;

/**
 * Looks up the field of a condition. As in Redis, dialect 1 ignores a mistake, so that the condition matches
 * nothing. `place` is for the message.
 */
export function fieldFor(
  { fieldsByName }: Definition,
  dialect: number,
  name: string,
  type: FieldType,
  place = "",
): Field | undefined {
  const field = fieldsByName.get(name);
  if (field?.type === type || dialect === 1) return field;
  const problem = field === undefined ? "Unknown field" : `Expected a ${type} field`;
  throw new SearchError(`${problem}${place} near ${shown(name)}`);
}

/** If not, a condition on the field matches nothing. */
export function isSearchable(field: Field | undefined, type: FieldType): field is Field {
  return field?.type === type && !field.flags.has("NOINDEX");
}

export function expectEmpty(fields: readonly Field[]): void {
  if (!fields.some(({ flags }) => flags.has("INDEXEMPTY")))
    throw new SearchError("Use `INDEXEMPTY` in field creation in order to index and query for empty strings");
}

/**
 * Parses what follows the opening bracket of `[low high]`, `[value]` or `[longitude latitude radius unit]`.
 */
export function parseBrackets(scanner: Scanner, find: FindField): Query {
  const words: string[] = [];
  while (words.length === 0 || !scanner.token(/\]/y)) {
    if (words.length === 4) scanner.fail("]");
    if (words.length > 0) scanner.token(/,/y);
    words.push(parseBound(scanner));
  }
  if (words.length === 3) scanner.fail("two bounds, or a place with a radius and a unit");
  if (words.length === 1) expectIncluded(scanner, words[0]!);
  return words.length === 4
    ? radiusOf(find("GEO"), words)
    : rangeOf(find("NUMERIC"), words[0]!, words.at(-1)!);
}

/** Parses what follows the operator of `@field >= value`. */
export function parseComparison(scanner: Scanner, field: Field | undefined, operator: string): Query {
  const value = parseBound(scanner);
  expectIncluded(scanner, value);
  const bound = operator.endsWith("=") ? value : `(${value}`;
  if (operator.startsWith("<")) return rangeOf(field, "-inf", bound);
  if (operator.startsWith(">")) return rangeOf(field, bound, "inf");
  const equal = rangeOf(field, value, value);
  return operator === "==" ? equal : { kind: "not", child: equal };
}

/** Only a range of two bounds can exclude one. */
function expectIncluded(scanner: Scanner, bound: string): void {
  if (bound.startsWith("(")) scanner.fail("a number without a parenthesis before this");
}

function parseBound(scanner: Scanner): string {
  const [, parenthesis = "", sign = ""] = scanner.token(/(\(?)\s*([+-](?=\$))?/y)!;
  const value = scanner.value(BOUND, "a number");
  return (
    parenthesis +
    (sign === "-" ? (value.startsWith("-") ? value.slice(1) : `-${value.replace(/^\+/, "")}`) : value)
  );
}

/** A bound that begins with `(` is excluded. */
export function rangeOf(field: Field | undefined, lowBound: string, highBound: string): Query {
  const [low, high] = [boundOf(lowBound, 1), boundOf(highBound, -1)];
  return isSearchable(field, "NUMERIC") && low <= high ? { kind: "range", field, low, high } : NONE;
}

function boundOf(word: string, inwards: 1 | -1): number {
  if (!word.startsWith("(")) return numberIn(word);
  const excluded = numberIn(word.slice(1));
  if (excluded === 0) return inwards * Number.MIN_VALUE;
  // The next double. Beyond an infinity that is NaN, so that the range is empty.
  const next = Float64Array.of(excluded);
  new BigInt64Array(next.buffer)[0]! += BigInt(inwards * Math.sign(excluded));
  return next[0]!;
}

/** `words` are the longitude, the latitude, the radius and its unit. */
export function radiusOf(field: Field | undefined, words: readonly string[]): Query {
  const [longitude, latitude, radius] = words.slice(0, 3).map(numberIn) as [number, number, number];
  const unit = METERS_PER_UNIT.get(words[3]!.toLowerCase());
  if (unit === undefined) throw new SearchError("Invalid GeoFilter unit: use m, km, mi or ft");
  if (Math.abs(longitude) > LONGITUDE_MAX || Math.abs(latitude) > LATITUDE_MAX)
    throw new SearchError("Invalid GeoFilter lat/lon");
  if (radius < 0) throw new SearchError("Invalid GeoFilter radius");
  if (!isSearchable(field, "GEO")) return NONE;
  return { kind: "radius", field, center: { longitude, latitude }, meters: radius * unit };
}

function numberIn(word: string): number {
  const number = numberOf(word);
  if (number === undefined) throw new SearchError(`Syntax error: \`${shown(word)}\` is not a number`);
  return number;
}
