import { SearchError, shown } from "../errors.ts";
import { WILDCARD } from "./tokens.ts";

/** White space, and the punctuation without a meaning in queries. Both only separate words. */
const SEPARATORS = /[^\w\x80-\xff\\"$%()*\-:;@[\]{|}~=']*/y;
/** `\s` would also match the byte A0, which occurs within UTF-8 characters. */
const SPACE = /[\t-\r ]*/y;
const PARAMETER = /\$(\w+)/y;
/** Parsing cannot pause, so its work is limited. This suffices for a list of about 40,000 tags. */
const MATCHES_MAX = 500_000;
const SUBSTITUTED_BYTES_MAX = 2 * 1024 * 1024;

/** Reads the text of a query. Tokens depend on their context, so the parser says which ones it expects. */
export class Scanner {
  at = 0;
  #matches = 0;
  #substitutedBytes = 0;
  readonly #text: string;
  readonly #parameters: ReadonlyMap<string, string>;

  constructor(text: string, parameters: ReadonlyMap<string, string>) {
    this.#text = text;
    this.#parameters = parameters;
  }

  /** The next character, or an empty string at the end. */
  get next(): string {
    return this.#text[this.at] ?? "";
  }

  /** Whether the previous character belongs to a word. */
  get followsWord(): boolean {
    return /[\w\x80-\xff]/.test(this.#text[this.at - 1] ?? "");
  }

  /** The text from an earlier place up to the current one. */
  textFrom(start: number): string {
    return this.#text.slice(start, this.at);
  }

  skipSeparators(): void {
    this.match(SEPARATORS);
  }

  /** Matches a sticky pattern at the current place, and moves past the match. */
  match(pattern: RegExp): RegExpExecArray | undefined {
    if (++this.#matches > MATCHES_MAX) throw new SearchError("ERR the query has too many parts");
    pattern.lastIndex = this.at;
    const found = pattern.exec(this.#text) ?? undefined;
    if (found !== undefined) this.at = pattern.lastIndex;
    return found;
  }

  /** Like `match`, after white space. */
  token(pattern: RegExp): RegExpExecArray | undefined {
    const { at } = this;
    this.match(SPACE);
    const found = this.match(pattern);
    if (found === undefined) this.at = at;
    return found;
  }

  expect(pattern: RegExp, expected: string): RegExpExecArray {
    return this.token(pattern) ?? this.fail(expected);
  }

  /** Reads `$name`, and returns the value that PARAMS gives it. Vectors have a limit of their own. */
  parameter(isVector = false): string | undefined {
    const name = this.token(PARAMETER)?.[1];
    return name === undefined ? undefined : this.#valueOf(name, isVector);
  }

  /** Whether a word has the name of a given parameter after a `$` that is not escaped. */
  hasParameterIn(word: string): boolean {
    for (const [, name] of word.includes("$") ? word.matchAll(/\\[\s\S]|\$(\w+)/g) : [])
      if (name !== undefined && this.#parameters.has(name)) return true;
    return false;
  }

  /** Reads `w'...'`, and returns its pattern with its escapes. The pattern may be a parameter. */
  wildcard(): string | undefined {
    const found = this.token(WILDCARD);
    const glob = found?.[1] ?? found?.[2];
    return glob?.startsWith("$") ? this.#valueOf(glob.slice(1)) : glob;
  }

  /**
   * Decodes a quoted text or the value of a parameter. As in Redis, a backslash escapes only punctuation and
   * white space there.
   */
  unescaped(text: string): string {
    return text.includes("\\") ? text.replace(/\\([\t-\r -/:-@[-`{-~])/g, "$1") : text;
  }

  /** Reads a parameter, or else text that matches `pattern`. */
  value(pattern: RegExp, expected: string): string {
    return this.parameter() ?? withoutEscapes(this.expect(pattern, expected)[0]);
  }

  fail(expected: string): never {
    this.match(SPACE);
    const near = shown(this.#text.slice(this.at, this.at + 32));
    throw new SearchError(
      `Syntax error at offset ${this.at} near ${near || "the end"}: expected ${expected}`,
    );
  }

  #valueOf(name: string, isVector = false): string {
    const value = this.#parameters.get(name);
    if (value === undefined) throw new SearchError(`No such parameter \`${shown(name)}\``);
    this.#substitutedBytes += isVector ? 0 : value.length;
    if (this.#substitutedBytes > SUBSTITUTED_BYTES_MAX)
      throw new SearchError(
        `ERR the parameters in a query may have at most ${SUBSTITUTED_BYTES_MAX} bytes, counting each use`,
      );
    return value;
  }
}

export function withoutEscapes(text: string): string {
  return text.includes("\\") ? text.replace(/\\([\s\S])/g, "$1") : text;
}
