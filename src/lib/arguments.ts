/** Parsers for the arguments of public functions, which JavaScript programs call without a type checker. */

/**
 * Returns the argument in its declared type, or throws `ArgumentError`. `name` and `method` appear in
 * messages.
 */
export type Parser<T = unknown> = (value: unknown, name: string, method: string) => T;

/** A parser for each property of `Options`. */
export type OptionParsers<Options> = { readonly [Name in keyof Options]-?: Parser };

/** For each option, the names that other libraries give it, in lower case. */
export type Synonyms = Readonly<Record<string, readonly string[]>>;

export class ArgumentError extends TypeError {
  constructor(message: string);
  constructor(name: string, expected: string, found: string);
  constructor(name: string, expected?: string, found?: string) {
    super(expected === undefined ? name : `${name} must be ${expected}, found ${found}`);
  }
}

const QUOTED_LENGTH_MAX = 64;

/** The type of a value, without its content, which may be secret: `number`, `null`, `Float32Array`. */
export function typeName(value: unknown): string {
  if (value === null) return "null";
  if (typeof value !== "object") return typeof value;
  const tag = Object.prototype.toString.call(value).slice("[object ".length, -1);
  return tag === "Object" ? "object" : tag;
}

/** The type of a value, and the content of a string or a number: `string "NX"`. */
export function describeValue(value: unknown): string {
  if (typeof value === "string") return `string ${quoted(value)}`;
  return typeof value === "number" ? `number ${value}` : typeName(value);
}

const quoted = (text: string): string => JSON.stringify(text.slice(0, QUOTED_LENGTH_MAX));

/** For a value that the called function checks itself. */
export const unchecked: Parser = (value) => value;

export const text: Parser<string> = (value, name) => {
  if (typeof value === "string") return value;
  throw new ArgumentError(name, "a string", typeName(value));
};

/** A boolean, also in the unambiguous forms that configuration files and environment variables have. */
export const flag: Parser<boolean | undefined> = (value, name) => {
  if (value === true || value === 1 || value === "true" || value === "1") return true;
  if (value === false || value === 0 || value === "false" || value === "0" || value === "") return false;
  if (value === null) return undefined;
  throw new ArgumentError(name, "a boolean", describeValue(value));
};

export const callback: Parser = (value, name) => {
  if (typeof value === "function") return value;
  throw new ArgumentError(name, "a function", typeName(value));
};

export function integer(min: number, max = Number.MAX_SAFE_INTEGER): Parser<number> {
  const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
  return (value, name) => {
    if (typeof value === "number" && Number.isInteger(value) && value >= min && value <= max) return value;
    throw new ArgumentError(name, `a whole number ${range}`, describeValue(value));
  };
}

export function oneOf(...choices: readonly string[]): Parser<string> {
  return (value, name) => {
    if (typeof value === "string" && choices.includes(value)) return value;
    throw new ArgumentError(name, `one of ${choices.map(quoted).join(", ")}`, describeValue(value));
  };
}

export function optional<T>(parse: Parser<T>): Parser<T | undefined> {
  return (value, name, method) => (value === undefined ? undefined : parse(value, name, method));
}

/**
 * Reads `null` as "not given". Not for an argument whose absence widens an operation, such as a prefix or a
 * shard.
 */
export function nullable<T>(parse: Parser<T>): Parser<T | undefined> {
  return (value, name, method) => (value === null ? undefined : parse(value, name, method));
}

/** Any iterable, as an array. Strings and typed arrays are iterable, but they are single values. */
export function listOf<T>(parse: Parser<T>): Parser<T[]> {
  return (value, name, method) => {
    if (
      typeof value !== "object" ||
      value === null ||
      !(Symbol.iterator in value) ||
      ArrayBuffer.isView(value)
    ) {
      throw new ArgumentError(name, "an array or another collection", typeName(value));
    }
    return Array.from(value as Iterable<unknown>, (item, index) => parse(item, `${name}[${index}]`, method));
  };
}

export const record: Parser<Readonly<Record<string, unknown>>> = (value, name) => {
  if (value?.constructor === Object || typeName(value) === "object") return value as Record<string, unknown>;
  throw new ArgumentError(name, "an object", typeName(value));
};

/**
 * An object of options, as a copy. An unknown option is an error, unless its value is `undefined`. `null` and
 * `false` mean no options, as in `isStale && { consistency: "stale" }`.
 */
export function optionsOf<Options>(
  parsers: OptionParsers<Options>,
  synonyms: Synonyms = {},
): Parser<Options | undefined> {
  const fields = Object.entries<Parser>(parsers).map(([option, parse]) => ({ option, parse }));
  const known = Object.keys(parsers);
  return (value, name, method) => {
    if (value === undefined || value === null || value === false) return undefined;
    const given = record(value, name, method);
    for (const option in given) {
      if (known.includes(option) || given[option] === undefined) continue;
      throw new ArgumentError(`unknown option ${quoted(option)}; ${adviceOn(option, known, synonyms)}`);
    }
    const parsed: Record<string, unknown> = {};
    for (const { option, parse } of fields) {
      const found = given[option];
      if (found !== undefined) parsed[option] = parse(found, option, method);
    }
    return parsed as Options;
  };
}

/**
 * For methods that can be callbacks, as in `keys.map(store.get, store)`: an index or a falsy value means no
 * options.
 */
export function ignoringIndex<T>(parse: Parser<T>): Parser<T | undefined> {
  return (value, name, method) =>
    !value || typeof value === "number" ? undefined : parse(value, name, method);
}

/** Names the option that the caller probably meant, or else all options. */
function adviceOn(unknown: string, known: readonly string[], synonyms: Synonyms): string {
  const word = unknown.toLowerCase().replaceAll(/[-_]/g, "");
  const meant =
    known.find((option) => synonyms[option]?.includes(word)) ??
    known.find((option) => word.length > 2 && option.toLowerCase().startsWith(word));
  return meant === undefined ? `the options are ${known.join(", ")}` : `did you mean ${meant}?`;
}
