/** The functions of APPLY and FILTER. */
import { type Coordinates, positionOfScore } from "../../data/geo/geohash.ts";
import { distanceBetween } from "../../data/geo/search.ts";
import { bytesOfName } from "../../lib/bytes.ts";
import { SearchError, shown } from "../errors.ts";
import { DAY_SECONDS, formatTime, parseTime, type Time, timeOf } from "./times.ts";
import { asNumber, expectNumber, isList, textOf, type Value } from "./values.ts";

/** The longest string that `format` may return, and the most items of `split`. Functions cannot pause. */
const TEXT_BYTES_MAX = 1024 * 1024;
const ITEMS_MAX = 1024;
/** The search in a string may compare the whole part at each position. The search in a buffer is linear. */
const SHORT_PART_BYTES = 8;
const TIME_FORMAT_BYTES_MAX = 256;
const PLACE_BYTES_MAX = 128;

interface Function {
  /** The fewest and the most arguments. */
  readonly arity: readonly [number, number];
  /** The types that Redis demands of the first arguments. `run` converts other values. */
  readonly types?: readonly ("string" | "number" | undefined)[];
  readonly run: (...args: Value[]) => Value;
}

function unary(run: (value: Value) => Value): Function {
  return { arity: [1, 1], run };
}

function ofNumber(run: (number: number) => number): Function {
  return unary((value) => run(asNumber(value) ?? Number.NaN));
}

/** As in Redis, only the letters of ASCII change. */
function ofLetters(letters: RegExp, run: (text: string) => string): Function {
  return unary((value) => {
    if (typeof value !== "string") return null;
    return /[\x80-\xff]/.test(value) ? value.replace(letters, run) : run(value);
  });
}

function ofTexts(min: number, max: number, run: (...texts: string[]) => Value): Function {
  return { arity: [min, max], types: Array(max).fill("string"), run: (...args) => run(...args.map(textOf)) };
}

function ofTime(run: (time: Time) => number): Function {
  return unary((value) => {
    const time = (asNumber(value) ?? -1) < 0 ? undefined : asTime(value);
    return time === undefined ? null : run(time);
  });
}

/** The functions that take a part of a time, or round it down. */
const TIME_PARTS: Readonly<Record<string, Function>> = {
  minute: ofTime(({ seconds }) => seconds - (seconds % 60)),
  hour: ofTime(({ seconds }) => seconds - (seconds % 3600)),
  day: ofTime(({ seconds }) => seconds - (seconds % DAY_SECONDS)),
  month: ofTime(({ seconds, day }) => seconds - (seconds % DAY_SECONDS) - (day - 1) * DAY_SECONDS),
  year: ofTime(({ year }) => year),
  monthofyear: ofTime(({ month }) => month),
  dayofmonth: ofTime(({ day }) => day),
  dayofweek: ofTime(({ weekday }) => weekday),
  dayofyear: ofTime(({ dayOfYear }) => dayOfYear),
};

export const FUNCTIONS: ReadonlyMap<string, Function> = new Map(
  Object.entries<Function>({
    log: ofNumber(Math.log),
    log2: ofNumber(Math.log2),
    abs: ofNumber(Math.abs),
    ceil: ofNumber(Math.ceil),
    floor: ofNumber(Math.floor),
    exp: ofNumber(Math.exp),
    sqrt: ofNumber(Math.sqrt),
    to_number: unary(toNumber),
    to_str: unary((value) => (isList(value) ? "" : textOf(value))),
    lower: ofLetters(/[A-Z]+/g, (text) => text.toLowerCase()),
    upper: ofLetters(/[a-z]+/g, (text) => text.toUpperCase()),
    strlen: { arity: [1, 1], types: ["string"], run: (text) => (text === null ? null : textOf(text).length) },
    startswith: ofTexts(2, 2, (text, start) => Number(text.startsWith(start))),
    contains: ofTexts(2, 2, occurrences),
    substr: { arity: [3, 3], types: ["string", "number", "number"], run: substring },
    format: {
      arity: [1, ITEMS_MAX],
      types: ["string"],
      run: (pattern, ...args) => format(pattern, ...args.map((value) => (isList(value) ? "" : value))),
    },
    split: ofTexts(1, 3, split),
    timefmt: {
      arity: [1, 2],
      types: [undefined, "string"],
      run: (value, pattern = "%FT%TZ") => {
        const time = asTime(value);
        return time === undefined ? null : formatTime(time, textOf(pattern));
      },
    },
    parsetime: ofTexts(2, 2, (text, pattern) => parseTime(text, timeFormatOf(pattern))),
    ...TIME_PARTS,
    geodistance: { arity: [2, 4], run: geoDistance },
  }),
);

function toNumber(value: Value): number {
  const number = asNumber(value);
  if (number !== undefined) return number;
  throw new SearchError(`to_number: cannot convert string '${shown(textOf(value))}'`);
}

/** Counts the occurrences of `part`, also those that overlap. */
function occurrences(text: string, part: string): number {
  if (part === "") return text.length + 1;
  const bytes =
    part.length > SHORT_PART_BYTES ? ([Buffer.from(text, "latin1"), bytesOfName(part)] as const) : undefined;
  const find = (from: number): number => bytes?.[0].indexOf(bytes[1], from) ?? text.indexOf(part, from);
  let count = 0;
  for (let at = find(0), before = -part.length; at >= 0; count++) {
    // If two occurrences overlap, the part is periodic. One more period then makes the next occurrence.
    const period = at - before;
    const repeats = period < part.length && text.startsWith(part.slice(-period), at + part.length);
    before = at;
    at = repeats ? at + period : find(at + 1);
  }
  return count;
}

/** A negative offset counts from the end, and a negative count leaves out that many bytes at the end. */
function substring(value: Value, offset: Value, count: Value): string {
  const rest = textOf(value).slice(expectNumber(offset));
  return rest.slice(0, expectNumber(count));
}

function format(pattern: Value, ...args: Value[]): string {
  let [next, bytes] = [0, textOf(pattern).length];
  return textOf(pattern).replace(/%[\s\S]?/g, (directive) => {
    if (directive === "%%") return "%";
    if (directive !== "%s") throw new SearchError("Unknown format specifier passed");
    if (next === args.length) throw new SearchError("Not enough arguments for format");
    const value = args[next++]!;
    const text = value === null ? "(null)" : textOf(value);
    bytes += text.length;
    if (bytes > TEXT_BYTES_MAX)
      throw new SearchError(`ERR format may return at most ${TEXT_BYTES_MAX} bytes`);
    return text;
  });
}

function split(text: string, separators = ",", spaces = " "): Value {
  const [ends, stripped] = [new Set(separators), new Set(spaces)];
  const items: string[] = [];
  for (let from = 0, at = 0; at <= text.length; at++) {
    if (at < text.length && !ends.has(text[at]!)) continue;
    let end = at;
    while (from < end && stripped.has(text[from]!)) from++;
    while (from < end && stripped.has(text[end - 1]!)) end--;
    if (from < end && items.push(text.slice(from, end)) > ITEMS_MAX)
      throw new SearchError(`ERR split may return at most ${ITEMS_MAX} items`);
    from = at + 1;
  }
  return items;
}

function asTime(value: Value): Time | undefined {
  // The sum turns -0 into 0.
  const seconds = Math.trunc(asNumber(value) ?? Number.NaN) + 0;
  return Number.isSafeInteger(seconds) ? timeOf(seconds) : undefined;
}

function timeFormatOf(pattern: Value): string {
  if (textOf(pattern).length <= TIME_FORMAT_BYTES_MAX) return textOf(pattern);
  throw new SearchError(`ERR a time format may have at most ${TIME_FORMAT_BYTES_MAX} bytes`);
}

/** Each of the two places is one value, or a longitude and a latitude. The result is in meters. */
function geoDistance(...args: Value[]): number {
  const cut = args.length === 4 || (args.length === 3 && asNumber(args[0]) !== undefined) ? 2 : 1;
  return metersBetween(placeIn(args.slice(0, cut)), placeIn(args.slice(cut)));
}

/** A single number is a geohash. An invalid place has coordinates that are NaN. */
function placeIn(values: readonly Value[]): Coordinates {
  const [first] = values;
  if (values.length === 1 && typeof first === "number") return positionOfScore(first);
  const isText = values.length === 1 && typeof first === "string" && first.length <= PLACE_BYTES_MAX;
  const parts = isText ? first.trim().split(/\s*,\s*|\s+/) : values;
  const [longitude = Number.NaN, latitude = Number.NaN] = parts.length === 2 ? parts.map(asNumber) : [];
  return { longitude, latitude };
}

function metersBetween(from: Coordinates, to: Coordinates): number {
  return Math.round(100 * distanceBetween(from, to)) / 100;
}
