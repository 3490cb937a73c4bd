/** The functions of APPLY and FILTER. */
import { utcFormat, utcParse } from "d3-time-format";
import { distanceBetween } from "../../data/geo/search.ts";
import { bytesOfName, fromUtf8, nameOfBytes, utf8 } from "../../lib/bytes.ts";
import { SearchError } from "../errors.ts";
import { folded } from "../text.ts";
import { placeOf } from "../words.ts";
import { asNumber, expectNumber, textOf, type Value } from "./values.ts";

/** The longest string that `format` may return, and the most items of `split`. Functions cannot pause. */
const TEXT_BYTES_MAX = 1024 * 1024;
const ITEMS_MAX = 1024;
/** The search in a string may compare the whole part at each position. The search in a buffer is linear. */
const SHORT_PART_BYTES = 8;
const DAY_SECONDS = 86_400;
const YEAR_10000_SECONDS = 253_402_300_800;
const TIME_FORMAT_BYTES_MAX = 256;
/** The directives of `strftime` that the library lacks, or names differently. */
const TIME_DIRECTIVES: Readonly<Record<string, string>> = {
  F: "%Y-%m-%d",
  T: "%H:%M:%S",
  R: "%H:%M",
  D: "%m/%d/%y",
  z: "%Z",
  Z: "GMT",
};

export interface Function {
  /** The fewest and the most arguments. */
  readonly arity: readonly [number, number];
  readonly run: (...args: Value[]) => Value;
}

function unary(run: (value: Value) => Value): Function {
  return { arity: [1, 1], run };
}

function ofNumber(run: (number: number) => number): Function {
  return unary((value) => run(asNumber(value) ?? Number.NaN));
}

function ofText(run: (text: string) => Value): Function {
  return unary((value) => (value === null ? null : run(textOf(value))));
}

/** `run` gets a time in seconds since the epoch, and a function that returns a part of it in UTC. */
function ofTime(run: (seconds: number, part: (directive: string) => number) => number): Function {
  return unary((value) => {
    const seconds = secondsOf(value);
    return seconds === undefined ? null : run(seconds, (directive) => Number(formatTime(seconds, directive)));
  });
}

export const FUNCTIONS: ReadonlyMap<string, Function> = new Map(
  Object.entries<Function>({
    log: ofNumber(Math.log),
    log2: ofNumber(Math.log2),
    abs: ofNumber(Math.abs),
    ceil: ofNumber(Math.ceil),
    floor: ofNumber(Math.floor),
    exp: ofNumber(Math.exp),
    sqrt: ofNumber(Math.sqrt),
    to_number: unary(expectNumber),
    to_str: unary(textOf),
    lower: ofText(folded),
    upper: ofText((text) => nameOfBytes(utf8(fromUtf8(bytesOfName(text)).toUpperCase()))),
    strlen: ofText(({ length }) => length),
    startswith: { arity: [2, 2], run: (text, start) => Number(textOf(text).startsWith(textOf(start))) },
    contains: { arity: [2, 2], run: (text, part) => occurrences(textOf(text), textOf(part)) },
    substr: {
      arity: [3, 3],
      run: (text, at, count) => part(textOf(text), expectNumber(at), expectNumber(count)),
    },
    format: { arity: [1, ITEMS_MAX], run: format },
    split: { arity: [1, 3], run: split },
    timefmt: { arity: [1, 2], run: formatTime },
    parsetime: { arity: [2, 2], run: parseTime },
    minute: ofTime((seconds) => seconds - (seconds % 60)),
    hour: ofTime((seconds) => seconds - (seconds % 3600)),
    day: ofTime((seconds) => seconds - (seconds % DAY_SECONDS)),
    month: ofTime((seconds, part) => seconds - (seconds % DAY_SECONDS) - (part("%d") - 1) * DAY_SECONDS),
    year: ofTime((_, part) => part("%Y")),
    monthofyear: ofTime((_, part) => part("%m") - 1),
    dayofmonth: ofTime((_, part) => part("%d")),
    dayofweek: ofTime((_, part) => part("%w")),
    dayofyear: ofTime((_, part) => part("%j") - 1),
    geodistance: { arity: [2, 4], run: geoDistance },
  }),
);

function occurrences(text: string, part: string): number {
  if (part === "") return text.length + 1;
  const bytes =
    part.length > SHORT_PART_BYTES ? ([Buffer.from(text, "latin1"), bytesOfName(part)] as const) : undefined;
  const find = (from: number): number => bytes?.[0].indexOf(bytes[1], from) ?? text.indexOf(part, from);
  let count = 0;
  for (let at = find(0); at >= 0; at = find(at + part.length)) count++;
  return count;
}

/** A negative offset counts from the end, and a negative count leaves out that many bytes at the end. */
function part(text: string, offset: number, count: number): string {
  const start = Math.trunc(offset < 0 ? text.length + offset : offset);
  return start < 0 ? "" : text.slice(start, count < 0 ? count : start + count);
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

function split(value: Value, separators: Value = ",", spaces: Value = " "): Value {
  const [text, ends, stripped] = [textOf(value), new Set(textOf(separators)), new Set(textOf(spaces))];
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

function secondsOf(value: Value): number | undefined {
  const seconds = Math.floor(asNumber(value) ?? -1);
  return seconds >= 0 && seconds < YEAR_10000_SECONDS ? seconds : undefined;
}

function specifierOf(pattern: Value): string {
  if (textOf(pattern).length > TIME_FORMAT_BYTES_MAX)
    throw new SearchError(`ERR a time format may have at most ${TIME_FORMAT_BYTES_MAX} bytes`);
  return textOf(pattern).replace(/%(.)/g, (directive, letter) => TIME_DIRECTIVES[letter] ?? directive);
}

function formatTime(time: Value, pattern: Value = "%FT%TZ"): Value {
  const seconds = secondsOf(time);
  // The library also takes milliseconds, which its types do not say.
  return seconds === undefined ? null : utcFormat(specifierOf(pattern))((1000 * seconds) as never);
}

function parseTime(text: Value, pattern: Value): Value {
  const date = utcParse(specifierOf(pattern))(textOf(text));
  return date && date.getTime() / 1000;
}

/** Each of the two places is one string or two numbers. The result is in meters. */
function geoDistance(...args: Value[]): number {
  const numbers = args.flatMap((value) =>
    typeof value === "number" ? value : (placeOf(textOf(value)) ?? []),
  );
  if (numbers.length !== 4) return Number.NaN;
  const [from, to] = [0, 2].map((at) => ({ longitude: numbers[at]!, latitude: numbers[at + 1]! }));
  return Math.round(100 * distanceBetween(from!, to!)) / 100;
}
