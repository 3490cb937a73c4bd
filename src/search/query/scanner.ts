import { SearchError, shown } from "../errors.ts";

/** The characters that a backslash must precede to be a part of a word. */
export const WORD = /(?:[\w\x80-\xff]|\\[\s\S])+/y;
/** White space, and the punctuation without a meaning in queries. Both only separate words. */
const SEPARATORS = /[^\w\x80-\xff\\"$%()*\-:;@[\]{|}~=']*/y;
/** `\s` would also match the byte A0, which occurs within UTF-8 characters. */
const SPACE = /[\t-\r ]*/y;
const PARAMETER = /\$(\w+)/y;
/** Parsing cannot pause, so its work is limited. This suffices for a list of about 40,000 tags. */
const MATCHES_MAX = 500_000;

/** Reads the text of a query. Tokens depend on their context, so the parser says which ones it expects. */
export class Scanner {
  at = 0;
  #matches = 0;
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

  /** Reads `$name`, and returns the value that PARAMS gives it. */
  parameter(): string | undefined {
    const name = this.token(PARAMETER)?.[1];
    if (name === undefined) return undefined;
    const value = this.#parameters.get(name);
    if (value === undefined) throw new SearchError(`No such parameter \`${shown(name)}\``);
    return value;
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
}

export function withoutEscapes(text: string): string {
  return text.includes("\\") ? text.replace(/\\([\s\S])/g, "$1") : text;
}
