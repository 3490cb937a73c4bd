/**
 * Parses paths in the dialect of Redis, which `docs/reference/json.md` describes. A path that begins with
 * `$.` or `$[`, or is just `$`, is a JSONPath. Any other is a legacy path: `a.b` and `.a.b` mean `$.a.b`.
 */
import { isUtf8 } from "node:buffer";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { HELD_ITEM_BYTES, type Work } from "../work-meter.ts";
import { NOT_UTF8, normalizeJson } from "./normalize.ts";
import { JsonError, latin1Of, quoted, rootOf, type Value } from "./text.ts";

export interface Path {
  /** A command with a legacy path replies with one result, instead of one for each match. */
  readonly isLegacy: boolean;
  /** Empty for the root. */
  readonly segments: readonly Segment[];
}

export type Segment =
  /** The names are canonical strings, with quotes. */
  | { readonly kind: "names"; readonly names: readonly Uint8Array[] }
  | { readonly kind: "indexes"; readonly indexes: readonly number[] }
  | { readonly kind: "slice"; readonly start: number; readonly end: number; readonly step: number }
  | { readonly kind: "children" }
  /** Selects a value and all arrays and objects within it. Another segment always follows. */
  | { readonly kind: "descendants" }
  | { readonly kind: "filter"; readonly condition: Condition };

export type Condition =
  | { readonly kind: "or" | "and"; readonly conditions: readonly Condition[] }
  | { readonly kind: "exists"; readonly operand: Operand }
  | {
      readonly kind: "compare";
      readonly left: Operand;
      readonly operator: Operator;
      readonly right: Operand;
    };

export type Operator = "==" | "!=" | "<" | "<=" | ">" | ">=" | "=~";

export type Operand =
  | { readonly kind: "@" | "$"; readonly segments: readonly Segment[] }
  | { readonly kind: "literal"; readonly value: Value };

const PATH_BYTES_MAX = 64 * 1024;
/** How deep filters and parentheses may be nested. */
const NESTING_MAX = 64;

export const LEGACY_ROOT: Path = { isLegacy: true, segments: [] };
const ROOT: Path = { isLegacy: false, segments: [] };

const NAME = /[\w`~+#%$^/:-]+/y;
const STRING = /"(?:[^"\\]|\\["\\])*"|'(?:[^'\\]|\\['\\])*'/y;
const INTEGER = /-?(?:0|[1-9]\d*)/y;
const STEP = /[1-9]\d*/y;
const LITERAL = /-?(?:0|[1-9]\d*)(?:\.\d+)?|true|false|null/y;
const OPERATOR = /[<>]=?|[=!]=|=~/y;

/** Programs repeat a few short paths, and parsing one takes about as long as evaluating it. */
const CACHE = new Map<string, Path>();
const CACHED_PATHS_MAX = 256;
const CACHED_BYTES_MAX = 128;

/** Throws `JsonError`. */
export function parsePath(bytes: Uint8Array, work: Work): Path {
  if (bytes.length === 1 && bytes[0] === 0x24) return ROOT;
  if (bytes.length === 1 && bytes[0] === 0x2e) return LEGACY_ROOT;
  if (bytes.length > PATH_BYTES_MAX)
    throw new JsonError(`ERR a path may have at most ${PATH_BYTES_MAX} bytes`);
  work.chargeBytes(bytes.length * HELD_ITEM_BYTES);
  work.hold(bytes.length * HELD_ITEM_BYTES);
  if (bytes.length > CACHED_BYTES_MAX) return parse(bytes);
  const name = latin1Of({ text: bytes, start: 0, end: bytes.length });
  let path = CACHE.get(name);
  if (path === undefined) {
    if (CACHE.size === CACHED_PATHS_MAX) CACHE.clear();
    path = parse(bytes);
    CACHE.set(name, path);
  }
  return path;
}

function parse(bytes: Uint8Array): Path {
  if (!isUtf8(bytes)) throw new JsonError(NOT_UTF8);
  const text = fromUtf8(bytes);
  const isLegacy = !text.startsWith("$.") && !text.startsWith("$[");
  const source = !isLegacy ? text : text.startsWith(".") ? `$${text}` : `$.${text}`;
  return { isLegacy, segments: new PathParser(source).run() };
}

/** A recursive descent parser. Spaces may stand between any two tokens. */
class PathParser {
  readonly #source: string;
  #at = 1;
  #nesting = 0;
  /** The operands that begin with `@`, and enclose the current position. */
  #relativeOperands = 0;

  constructor(source: string) {
    this.#source = source;
  }

  run(): Segment[] {
    const segments = this.#segments([]);
    if (this.#at < this.#source.length) this.#fail("'.', '..', '[', the end of the path");
    return segments;
  }

  #segments(segments: Segment[]): Segment[] {
    for (;;) {
      const descends = this.#take("..");
      if (descends) segments.push({ kind: "descendants" });
      const hasDot = descends || this.#take(".");
      if (this.#take("[")) segments.push(this.#bracket());
      else if (hasDot) segments.push(this.#shorthand() ?? this.#fail("<string>, '*', '['"));
      else return segments;
    }
  }

  #shorthand(): Segment | undefined {
    const name = this.#match(NAME);
    if (name !== undefined) return { kind: "names", names: [quoted(name)] };
    return this.#take("*") ? { kind: "children" } : undefined;
  }

  #bracket(): Segment {
    const segment = this.#selector();
    return this.#take("]") ? segment : this.#fail("']'");
  }

  #selector(): Segment {
    if (this.#take("*")) return { kind: "children" };
    if (this.#take("?")) return { kind: "filter", condition: this.#condition() };
    const name = this.#string();
    if (name !== undefined)
      return { kind: "names", names: this.#list(name, ",", () => this.#string() ?? this.#fail("<string>")) };
    const start = this.#number(INTEGER);
    if (this.#take(":")) {
      const end = this.#number(INTEGER) ?? Number.POSITIVE_INFINITY;
      const step = this.#take(":") ? this.#number(STEP) : undefined;
      return { kind: "slice", start: start ?? 0, end, step: step ?? 1 };
    }
    if (start === undefined) return this.#fail("<number>, <string>, ':', '*', '?'");
    const indexes = this.#list(start, ",", () => this.#number(INTEGER) ?? this.#fail("<number>"));
    return { kind: "indexes", indexes };
  }

  #condition(): Condition {
    if (++this.#nesting > NESTING_MAX)
      throw new JsonError(`ERR a path may nest at most ${NESTING_MAX} filters and parentheses`);
    const conditions = this.#list(this.#conjunction(), "||", () => this.#conjunction());
    this.#nesting--;
    return conditions.length === 1 ? conditions[0]! : { kind: "or", conditions };
  }

  #conjunction(): Condition {
    const conditions = this.#list(this.#comparison(), "&&", () => this.#comparison());
    return conditions.length === 1 ? conditions[0]! : { kind: "and", conditions };
  }

  #comparison(): Condition {
    if (this.#take("(")) {
      const condition = this.#condition();
      return this.#take(")") ? condition : this.#fail("')'");
    }
    const left = this.#operand();
    const operator = this.#match(OPERATOR) as Operator | undefined;
    if (operator === undefined) return { kind: "exists", operand: left };
    return { kind: "compare", left, operator, right: this.#operand() };
  }

  #operand(): Operand {
    for (const kind of ["@", "$"] as const) {
      if (!this.#take(kind)) continue;
      // There, Redis takes `$` for the operand's candidate, and the standard takes it for the document.
      if (kind === "$" && this.#relativeOperands > 0)
        throw new JsonError("ERR $ is ambiguous in a filter within an operand that begins with @");
      if (kind === "@") this.#relativeOperands++;
      // The first dot is optional, as in `@price`.
      const first = this.#shorthand();
      const segments = this.#segments(first === undefined ? [] : [first]);
      if (kind === "@") this.#relativeOperands--;
      return { kind, segments };
    }
    const literal = this.#match(LITERAL);
    const text = literal === undefined ? this.#string() : normalizeJson(utf8(literal));
    if (text === undefined) return this.#fail("'@', '$', '(', <number>, <string>, true, false, null");
    return { kind: "literal", value: rootOf(text) };
  }

  #list<Item>(first: Item, separator: string, next: () => Item): Item[] {
    const items = [first];
    while (this.#take(separator)) items.push(next());
    return items;
  }

  #string(): Uint8Array | undefined {
    const string = this.#match(STRING);
    return string === undefined ? undefined : quoted(string.slice(1, -1).replace(/\\(.)/g, "$1"));
  }

  #number(pattern: RegExp): number | undefined {
    const digits = this.#match(pattern);
    return digits === undefined ? undefined : Number(digits);
  }

  #match(pattern: RegExp): string | undefined {
    const start = this.#skipSpaces();
    pattern.lastIndex = start;
    if (!pattern.test(this.#source)) return undefined;
    this.#at = pattern.lastIndex;
    return this.#source.slice(start, this.#at);
  }

  #take(token: string): boolean {
    if (!this.#source.startsWith(token, this.#skipSpaces())) return false;
    this.#at += token.length;
    return true;
  }

  #skipSpaces(): number {
    while (this.#source[this.#at] === " ") this.#at++;
    return this.#at;
  }

  #fail(expected: string): never {
    throw new JsonError(`Error occurred at position ${this.#at}, expected one of the following: ${expected}`);
  }
}

/** Whether the path names one value, by single names and indexes. */
export function isStatic({ segments }: Path): boolean {
  return segments.every((segment) =>
    segment.kind === "names"
      ? segment.names.length === 1
      : segment.kind === "indexes" && segment.indexes.length === 1,
  );
}
