/** Formats and parses times as `strftime` and `strptime` of glibc do, in UTC and the C locale. */
import { SearchError, shown } from "../errors.ts";

export const DAY_SECONDS = 86_400;
/** Redis has a buffer of this size for the result, including a final zero. */
const TEXT_BYTES_MAX = 1024;

const WEEKDAYS = "Sunday Monday Tuesday Wednesday Thursday Friday Saturday".split(" ");
const MONTHS = "January February March April May June July August September October November December".split(
  " ",
);
const MONTH_STARTS = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334];
/** A directive has an optional flag, and a letter. */
const DIRECTIVE = /%([-_0^]?)(.?)/gs;
/** The directives that stand for others. */
const COMPOSITES: Readonly<Record<string, string>> = {
  c: "%a %b %e %H:%M:%S %Y",
  D: "%m/%d/%y",
  F: "%Y-%m-%d",
  h: "%b",
  n: "\n",
  r: "%I:%M:%S %p",
  R: "%H:%M",
  t: "\t",
  T: "%H:%M:%S",
  x: "%m/%d/%y",
  X: "%H:%M:%S",
};

/** As in C, all parts but `year` and `day` count from 0, and a week begins on Sunday. */
export interface Time {
  /** Since the epoch. */
  readonly seconds: number;
  readonly year: number;
  readonly month: number;
  readonly day: number;
  readonly dayOfYear: number;
  readonly weekday: number;
  readonly hour: number;
}

/** `seconds` is a safe integer. */
export function timeOf(seconds: number): Time {
  const days = (seconds - modulo(seconds, DAY_SECONDS)) / DAY_SECONDS;
  let year = 1971 + Math.floor(days / 365.2425);
  while (daysBefore(year, 0) > days) year--;
  const month = MONTH_STARTS.findLastIndex((_, month) => daysBefore(year, month) <= days);
  return {
    seconds,
    year,
    month,
    day: days - daysBefore(year, month) + 1,
    dayOfYear: days - daysBefore(year, 0),
    weekday: modulo(days + 4, 7),
    hour: Math.floor(modulo(seconds, DAY_SECONDS) / 3600),
  };
}

/** The days from the epoch to the beginning of a month. */
function daysBefore(year: number, month: number): number {
  const last = month < 2 ? year - 1 : year;
  const leapDays = Math.floor(last / 4) - Math.floor(last / 100) + Math.floor(last / 400) - 477;
  return 365 * (year - 1970) + leapDays + MONTH_STARTS[month]!;
}

function modulo(number: number, divisor: number): number {
  return ((number % divisor) + divisor) % divisor;
}

/** An ISO week belongs to the year of its Thursday. */
function thursdayOf({ seconds, weekday }: Time): Time {
  return timeOf(seconds + (3 - modulo(weekday - 1, 7)) * DAY_SECONDS);
}

/** Each returns a text, or a number with its width and its default flag. */
const PRINTERS: Readonly<Record<string, (time: Time) => string | readonly [number, number, "_"?]>> = {
  a: ({ weekday }) => WEEKDAYS[weekday]!.slice(0, 3),
  A: ({ weekday }) => WEEKDAYS[weekday]!,
  b: ({ month }) => MONTHS[month]!.slice(0, 3),
  B: ({ month }) => MONTHS[month]!,
  C: ({ year }) => [Math.floor(year / 100), 1],
  d: ({ day }) => [day, 2],
  e: ({ day }) => [day, 2, "_"],
  g: (time) => [modulo(thursdayOf(time).year, 100), 2],
  G: (time) => [thursdayOf(time).year, 1],
  H: ({ hour }) => [hour, 2],
  I: ({ hour }) => [hour % 12 || 12, 2],
  j: ({ dayOfYear }) => [dayOfYear + 1, 3],
  k: ({ hour }) => [hour, 2, "_"],
  l: ({ hour }) => [hour % 12 || 12, 2, "_"],
  m: ({ month }) => [month + 1, 2],
  M: ({ seconds }) => [Math.floor(modulo(seconds, 3600) / 60), 2],
  p: ({ hour }) => (hour < 12 ? "AM" : "PM"),
  P: ({ hour }) => (hour < 12 ? "am" : "pm"),
  s: ({ seconds }) => [seconds, 1],
  S: ({ seconds }) => [modulo(seconds, 60), 2],
  u: ({ weekday }) => [weekday || 7, 1],
  U: ({ dayOfYear, weekday }) => [Math.floor((dayOfYear + 7 - weekday) / 7), 2],
  V: (time) => [Math.floor(thursdayOf(time).dayOfYear / 7) + 1, 2],
  w: ({ weekday }) => [weekday, 1],
  W: ({ dayOfYear, weekday }) => [Math.floor((dayOfYear + 7 - modulo(weekday - 1, 7)) / 7), 2],
  y: ({ year }) => [modulo(year, 100), 2],
  Y: ({ year }) => [year, 1],
  z: () => [0, 4],
  Z: () => "GMT",
  "%": () => "%",
};

/** As in Redis, the result is null if it would be empty or too long. Throws `SearchError`. */
export function formatTime(time: Time, format: string): string | null {
  if (format.length >= TEXT_BYTES_MAX) return null;
  let bytes = 0;
  const text = format.replace(DIRECTIVE, (directive, flag: string, letter: string) => {
    if (bytes >= TEXT_BYTES_MAX) return "";
    const composite = COMPOSITES[letter];
    let part = composite ? formatTime(time, composite)! : (PRINTERS[letter] ?? refuse(directive))(time);
    if (typeof part !== "string") {
      const padding = flag === "" || flag === "^" ? part[2] : flag;
      part = String(part[0]).padStart(padding === "-" ? 0 : part[1], padding === "_" ? " " : "0");
    }
    bytes += part.length;
    return letter === "z" ? `+${part}` : flag === "^" && letter !== "P" ? part.toUpperCase() : part;
  });
  return text.length > 0 && text.length < TEXT_BYTES_MAX ? text : null;
}

function refuse(directive: string): never {
  throw new SearchError(`ERR search does not support the time directive \`${shown(directive)}\``);
}

/** For each directive with a number: the letter under which it is noted, and its range. */
const NUMBERS: Readonly<Record<string, readonly [string, number, number]>> = {
  C: ["C", 0, 99],
  d: ["d", 1, 31],
  e: ["d", 1, 31],
  g: ["g", 0, 99],
  H: ["H", 0, 23],
  I: ["I", 1, 12],
  j: ["j", 1, 366],
  k: ["H", 0, 23],
  l: ["I", 1, 12],
  m: ["m", 1, 12],
  M: ["M", 0, 59],
  S: ["S", 0, 61],
  u: ["w", 1, 7],
  U: ["U", 0, 53],
  V: ["V", 0, 53],
  w: ["w", 0, 6],
  W: ["W", 0, 53],
  y: ["y", 0, 99],
  Y: ["Y", 0, 9999],
};
const namesOf = (names: readonly string[]): RegExp =>
  new RegExp(names.map((name) => `(${name}|${name.slice(0, 3)})`).join("|"), "iy");
const WEEKDAY = namesOf([...WEEKDAYS.slice(1), "Sunday"]);
/** For each other directive: its letter, and a pattern. The number of the matching group is noted. */
const PATTERNS: Readonly<Record<string, readonly [string, RegExp]>> = {
  a: ["w", WEEKDAY],
  A: ["w", WEEKDAY],
  b: ["m", namesOf(MONTHS)],
  B: ["m", namesOf(MONTHS)],
  G: ["G", /\d+/y],
  p: ["p", /(AM)|(PM)/iy],
  s: ["s", /\d+/y],
  // Redis ignores the zone.
  z: ["z", /[\t-\r ]*(?:Z|[+-]\d\d(?::?[0-5]\d|(?!:?\d)(?::(?=.))?))/sy],
  Z: ["Z", /[\t-\r ]*[^\t-\r ]*/y],
  "%": ["%", /%/y],
};
const SPACES = /[\t-\r ]*/y;

/** Returns the seconds since the epoch, or null. It ignores the rest of `text`. Throws `SearchError`. */
export function parseTime(text: string, format: string): number | null {
  const expanded = format.replace(DIRECTIVE, (directive, _, letter: string) =>
    letter in NUMBERS || letter in PATTERNS ? `%${letter}` : (COMPOSITES[letter] ?? refuse(directive)),
  );
  const noted = new Map<string, number>();
  let at = 0;
  const take = (pattern: RegExp): RegExpExecArray | null => {
    pattern.lastIndex = at;
    const match = pattern.exec(text);
    at += match?.[0].length ?? 0;
    return match;
  };
  for (const [part, letter] of expanded.matchAll(/%(.)|./gs)) {
    if (letter === undefined) {
      if (/[\t-\r ]/.test(part)) take(SPACES);
      else if (text[at++] !== part) return null;
    } else if (letter in NUMBERS) {
      const [name, min, max] = NUMBERS[letter]!;
      take(SPACES);
      // A number ends where another digit would exceed the range.
      let [number, digits] = [0, 0];
      for (; digits < String(max).length && 10 * number <= max && take(/\d/y); digits++)
        number = 10 * number + Number(text[at - 1]);
      if (digits === 0 || number < min || number > max) return null;
      noted.set(name, number);
      // The last of two directives for the hour or the year counts.
      if (name === "H" || name === "Y") noted.delete(name === "H" ? "I" : "y");
    } else {
      const [name, pattern] = PATTERNS[letter]!;
      const match = take(pattern);
      if (match === null) return null;
      noted.set(name, name === "s" ? Number(match[0]) : match.indexOf(match[0], 1));
    }
  }
  return secondsOf(Object.fromEntries(noted));
}

/**
 * The parts that are missing are 0 in C. So the year is 1900, and the day is the last of the month before.
 */
function secondsOf(noted: Readonly<Record<string, number>>): number | null {
  const { C, d, H = 0, I, j, m, M = 0, p, s, S = 0, U, w, W, y, Y = 1900 } = noted;
  if (s !== undefined) return Number.isSafeInteger(s) ? s : null;
  const year = C !== undefined ? 100 * C + (y ?? 0) : y !== undefined ? y + (y < 69 ? 2000 : 1900) : Y;
  const start = daysBefore(year, 0);
  // A day of the year needs another part of the date, and a weekday needs a week.
  let dayOfYear = w === undefined && (C ?? d ?? m ?? y ?? noted.Y) !== undefined ? j : undefined;
  const [week, first] = U === undefined ? [W, 1] : [U, 0];
  if (w !== undefined && week !== undefined)
    dayOfYear = j ?? modulo(first - start - 4, 7) + 7 * (week - 1) + modulo(w - first, 7) + 1;
  const date =
    dayOfYear === undefined ? { year, month: 0, day: 0 } : timeOf((start + dayOfYear - 1) * DAY_SECONDS);
  const days =
    (m === undefined ? daysBefore(date.year, date.month) : daysBefore(year, m - 1)) + (d ?? date.day) - 1;
  const hour = I === undefined ? H : (I % 12) + (p === 2 ? 12 : 0);
  return days * DAY_SECONDS + hour * 3600 + M * 60 + S;
}
