/**
 * The functions and comparisons of grammar 1. They differ from Redis as those of 0.8.0 do, so that all
 * replicas agree.
 */
import { utcFormat, utcParse } from "d3-time-format";
import { bytesOfName, fromUtf8, nameOfBytes, utf8 } from "../../lib/bytes.ts";
import { formatNumber } from "../../lib/format-number.ts";
import { folded } from "../text.ts";
import { placeOf } from "../words.ts";
import {
  type Function as Builtin,
  FUNCTIONS,
  format,
  metersBetween,
  occurrences,
  TIME_PARTS,
  timeFormatOf,
} from "./functions.ts";
import { asNumber, compareValues, expectNumber, textOf, type Value } from "./values.ts";

const YEAR_10000_SECONDS = 253_402_300_800;
/** The directives of `strftime` that the library lacks, or names differently. */
const TIME_DIRECTIVES: Readonly<Record<string, string>> = {
  F: "%Y-%m-%d",
  T: "%H:%M:%S",
  R: "%H:%M",
  D: "%m/%d/%y",
  z: "%Z",
  Z: "GMT",
};

const DIFFERENT: Record<string, Builtin["run"]> = {
  to_str: textOf,
  lower: (text) => (text === null ? null : folded(textOf(text))),
  upper: (text) =>
    text === null ? null : nameOfBytes(utf8(fromUtf8(bytesOfName(textOf(text))).toUpperCase())),
  contains: (text, part) => occurrences(textOf(text), textOf(part), textOf(part).length),
  substr(value, at, length) {
    const [text, offset, count] = [textOf(value), expectNumber(at), expectNumber(length)];
    const start = Math.trunc(offset < 0 ? text.length + offset : offset);
    return start < 0 ? "" : text.slice(start, count < 0 ? count : start + count);
  },
  format,
  timefmt(time, pattern = "%FT%TZ") {
    const seconds = secondsOf(time);
    // The library also takes milliseconds, which its types do not say.
    return seconds === null ? null : utcFormat(specifierOf(pattern))((1000 * seconds) as never);
  },
  parsetime(text, pattern) {
    const date = utcParse(specifierOf(pattern))(textOf(text));
    return date && date.getTime() / 1000;
  },
  geodistance(...args) {
    const numbers = args.flatMap((value) =>
      typeof value === "number" ? value : (placeOf(textOf(value)) ?? []),
    );
    const [from, to] = [0, 2].map((at) => ({ longitude: numbers[at]!, latitude: numbers[at + 1]! }));
    return numbers.length === 4 ? metersBetween(from!, to!) : Number.NaN;
  },
  ...Object.fromEntries(
    Object.entries(TIME_PARTS).map(([name, { run }]) => [name, (time: Value) => run(secondsOf(time))]),
  ),
};

export const FUNCTIONS_1: ReadonlyMap<string, Builtin> = new Map(
  [...FUNCTIONS].map(([name, { arity, types, run: same }]) => {
    const run = DIFFERENT[name] ?? same;
    const takesText = types !== undefined || ["to_str", "lower", "upper"].includes(name);
    return [name, { arity, run: takesText ? (...args) => run(...args.map(rounded)) : run }];
  }),
);

/** Two values are compared as texts unless both are numbers. */
export function orderOf1(a: Value, b: Value): number {
  const isText = a !== null && b !== null && (asNumber(a) === undefined || asNumber(b) === undefined);
  return isText ? compareValues(textOf(rounded(a)), textOf(rounded(b))) : compareValues(a, b);
}

/** As a text, an integer beyond 2^53 has 12 digits. */
function rounded(value: Value): Value {
  return typeof value === "number" && Math.abs(value) >= 2 ** 53 ? formatNumber(value, 12) : value;
}

function secondsOf(value: Value): number | null {
  const seconds = Math.floor(asNumber(value) ?? -1);
  return seconds >= 0 && seconds < YEAR_10000_SECONDS ? seconds : null;
}

function specifierOf(pattern: Value): string {
  return timeFormatOf(pattern).replace(/%(.)/g, (directive, letter) => TIME_DIRECTIVES[letter] ?? directive);
}
