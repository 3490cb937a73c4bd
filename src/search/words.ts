import { LATITUDE_MAX, LONGITUDE_MAX } from "../data/geo/geohash.ts";
import { SearchError, shown } from "./errors.ts";

const NUMBER = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
const INFINITY = /^[+-]?inf(?:inity)?$/i;
const NUMBER_LENGTH_MAX = 1024;

/** Parses a decimal number or an infinity. */
export function numberOf(word: string): number | undefined {
  if (word.length > NUMBER_LENGTH_MAX) return undefined;
  if (NUMBER.test(word)) return Number(word);
  if (!INFINITY.test(word)) return undefined;
  return word.startsWith("-") ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
}

/** Parses `longitude,latitude`. */
export function placeOf(text: string): readonly number[] | undefined {
  const parts = text.length > 128 ? [] : text.trim().split(/\s*,\s*|\s+/);
  const [longitude = Number.NaN, latitude = Number.NaN] = parts.map(numberOf);
  const isValid =
    parts.length === 2 && Math.abs(longitude) <= LONGITUDE_MAX && Math.abs(latitude) <= LATITUDE_MAX;
  return isValid ? [longitude, latitude] : undefined;
}

/** Reads the arguments of a command in order. Methods throw `SearchError` that names the current option. */
export class Words {
  readonly #words: readonly string[];
  #at = 0;
  #option: string;

  constructor(words: readonly string[], option: string) {
    this.#words = words;
    this.#option = option;
  }

  get isDone(): boolean {
    return this.#at === this.#words.length;
  }

  /** The next word in upper case, or an empty string at the end. */
  peek(): string {
    return (this.#words[this.#at] ?? "").slice(0, 64).toUpperCase();
  }

  /** Skips the next word if it is `keyword`. */
  take(keyword: string): boolean {
    const isNext = this.peek() === keyword;
    if (isNext) this.#at++;
    return isNext;
  }

  /** Reads the name of an option, in upper case. */
  option(): string {
    const name = this.peek();
    this.next();
    this.#option = name;
    return name;
  }

  next(): string {
    return this.#words[this.#at++] ?? this.fail("an argument is missing");
  }

  number(): number {
    const word = this.next();
    return numberOf(word) ?? this.fail(`\`${shown(word)}\` is not a number`);
  }

  integer(min = 0, max = Number.MAX_SAFE_INTEGER): number {
    const word = this.next();
    const value = /^[+-]?\d+$/.test(word) ? Number(word) : Number.NaN;
    if (value >= min && value <= max) return value;
    const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
    return this.fail(`\`${shown(word)}\` is not a whole number ${range}`);
  }

  /** Reads a count, and then that many words. */
  list(): readonly string[] {
    if (/^[A-Z@]/.test(this.peek()))
      this.fail(`the number of arguments must come before \`${shown(this.next())}\``);
    const count = this.integer();
    const words = this.#words.slice(this.#at, this.#at + count);
    if (words.length < count) this.fail(`${count} arguments were announced, but ${words.length} follow`);
    this.#at += count;
    return words;
  }

  /** Like `list`, for words that have a structure of their own. */
  nested(): Words {
    return new Words(this.list(), this.#option);
  }

  oneOf<const Choice extends string>(choices: readonly Choice[]): Choice {
    const choice = choices.find((known) => this.take(known));
    return choice ?? this.fail(`\`${shown(this.next())}\` is none of ${choices.join(", ")}`);
  }

  /** The error for the word that `option` has just read. */
  unknownOption(clause?: string): SearchError {
    const place = clause === undefined ? "" : ` in ${clause}`;
    return new SearchError(`Unknown argument \`${shown(this.#words[this.#at - 1]!)}\`${place}`);
  }

  fail(problem: string): never {
    throw new SearchError(`Bad arguments for ${this.#option}: ${problem}`);
  }
}
