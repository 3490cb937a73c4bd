/**
 * Parses an expression into a tree, in one pass.
 *
 * The FILTER of an index is stored, so every text that a release has ever accepted must still parse. Unless
 * it is strict, the parser therefore accepts oddities: stray separators as in `(@a;)`, arguments without
 * commas, and a call as in `(abs)?.(1)`.
 */
import { SearchError, shown } from "../errors.ts";

/** The parser and the compiler are recursive, so this also bounds their depth. */
const EXPRESSION_BYTES_MAX = 4096;

export type Syntax =
  | { readonly kind: "literal"; readonly value: string | number }
  | { readonly kind: "property" | "symbol"; readonly name: string }
  | { readonly kind: "unary"; readonly operator: string; readonly operand: Syntax }
  | { readonly kind: "binary"; readonly operator: string; readonly left: Syntax; readonly right: Syntax }
  | { readonly kind: "call"; readonly name: string; readonly args: readonly Syntax[] };

/** The binary operators by rising precedence. */
const LEVELS = ["||", "&&", "== !=", "< <= > >=", "+ -", "* / %", "^"].map((level) => level.split(" "));
const [EQUALITY, ORDER] = [2, 3];

const SPACES = /[ \t\n\r]*/y;
const BINARY = /\|\||&&|[=!<>]=|[<>+\-*/%^]/y;
const UNARY = /[!+-]/y;
const NUMBER = /(?:\d+\.?\d*|\.\d*)(?:e[+-]?\d+)?/iy;
const CALL = /(?:\?\.[ \t\n\r]*)?\(/y;
const NAME_PART = /[\w$@.\x80-\xff]/y;
/** As in Redis, the backslashes in a property remain a part of its name. */
const NAME = /(?:[\w$@.\x80-\xff]|\\[\t-\r -/:-@[-`{-~])+/y;
/** In Redis, a quote after a backslash ends the string if no other quote does. */
const STRING = /(["'])(?:(?:\\.|(?!\1)[^\\])*|(?:(?!\1).)*)\1/sy;

/** If `isStrict`, the forms that Redis refuses and that mislead are errors. Throws `SearchError`. */
export function parseExpression(text: string, isStrict: boolean): Syntax {
  if (text.length > EXPRESSION_BYTES_MAX)
    throw new SearchError(`ERR an expression may have at most ${EXPRESSION_BYTES_MAX} bytes`);
  let at = 0;

  function fail(problem: string): never {
    throw new SearchError(`Syntax error at offset ${at} near '${shown(text.slice(at))}': ${problem}`);
  }

  function peek(pattern: RegExp): string | undefined {
    pattern.lastIndex = at;
    return pattern.exec(text)?.[0];
  }

  function take(pattern: RegExp): string | undefined {
    const found = peek(pattern);
    at += found?.length ?? 0;
    return found;
  }

  function required(node: Syntax | undefined): Syntax {
    return node ?? fail("expected a value");
  }

  /** Reads the whole text, or the content of parentheses. */
  function content(end?: ")"): Syntax | undefined {
    let only: Syntax | undefined;
    while (at < text.length && text[at] !== end) {
      if (take(/[,;]/y)) continue;
      const start = at;
      const node = expression(0);
      if (node === undefined && at === text.length) break;
      required(node);
      if (only !== undefined) {
        at = start;
        fail("expected an operator");
      }
      only = node;
    }
    return only;
  }

  /** Reads operands that are joined by operators of `levelMin` and higher. */
  function expression(levelMin: number): Syntax | undefined {
    let left = operand();
    for (take(SPACES); left !== undefined; ) {
      const operator = peek(BINARY) ?? "";
      const level = LEVELS.findIndex((operators) => operators.includes(operator));
      if (level < levelMin) break;
      at += operator.length;
      const isSingle = isStrict && isComparison(operator);
      const right = required(expression(isSingle ? ORDER + 1 : operator === "^" ? level : level + 1));
      if (isSingle && isComparison(peek(BINARY) ?? "")) fail("join comparisons with && or ||");
      left = { kind: "binary", operator, left, right };
    }
    return left;
  }

  function operand(): Syntax | undefined {
    take(SPACES);
    const operator = take(UNARY);
    if (operator !== undefined) {
      const inner = required(operator === "!" ? expression(EQUALITY) : operand());
      return { kind: "unary", operator, operand: inner };
    }
    const number = take(NUMBER);
    if (number !== undefined) {
      const value = Number.parseFloat(number);
      if (number === "." || peek(NAME_PART) || (isStrict && Number.isNaN(value))) fail("invalid number");
      return { kind: "literal", value };
    }
    let node = primary();
    for (take(SPACES); node !== undefined && take(CALL); take(SPACES))
      node = node.kind === "symbol" ? call(node.name) : fail("only a function has arguments");
    return text[at] === "." ? fail("expected an operator") : node;
  }

  function primary(): Syntax | undefined {
    const name = take(NAME);
    if (name !== undefined)
      return name.startsWith("@") ? { kind: "property", name: name.slice(1) } : { kind: "symbol", name };
    const string = take(STRING);
    if (string !== undefined) return { kind: "literal", value: unescaped(string.slice(1, -1)) };
    if (peek(/["']/y)) fail("the string has no end");
    if (!take(/\(/y)) return undefined;
    const node = content(")");
    return take(/\)/y) ? node : fail("expected )");
  }

  function call(name: string): Syntax {
    const args: Syntax[] = [];
    let hasCommas = isStrict;
    for (take(SPACES); !take(/\)/y); ) {
      if (args.length === 1) hasCommas ||= text[at] === ",";
      if (args.length > 0 && hasCommas && !take(/,/y)) fail("expected a comma or )");
      args.push(required(expression(0)));
    }
    return { kind: "call", name, args };
  }

  return required(content());
}

export function isComparison(operator: string): boolean {
  return LEVELS[EQUALITY]!.includes(operator) || LEVELS[ORDER]!.includes(operator);
}

/** Redis drops each backslash before punctuation or white space, even one that is escaped itself. */
function unescaped(text: string): string {
  return text.replace(/\\(?=[\t-\r -/:-@[-`{-~])/g, "");
}
