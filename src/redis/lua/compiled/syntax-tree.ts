/** Parses a script with `luaparse`, and makes up for the ways in which that parser differs from Lua 5.1. */
import luaparse, { type Node, type NumericLiteral, type Statement, type StringLiteral } from "luaparse";
import { bail } from "./budget.ts";

export interface SyntaxTree {
  readonly body: readonly Statement[];
  /** Whether a call or `...` at the end of a list stands in parentheses, which cut it to one value. */
  isParenthesized(node: Node): boolean;
}

interface Token {
  readonly type: number;
  readonly value: unknown;
  readonly range: readonly [start: number, end: number];
}

/** The parser needs quadratic time for a long bracket with many equals signs. */
export const LONG_BRACKET = `[${"=".repeat(100)}`;
export const PARSER_OPTIONS = { luaVersion: "5.1", comments: false, encodingMode: "pseudo-latin1" } as const;

/** The numbers of `luaparse.tokenTypes`. */
const TOKEN = { end: 1, string: 2, keyword: 4, name: 8, punctuator: 32 } as const;
/** The numbers that both parsers round alike. */
const PLAIN_NUMBER = /^(?:(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|0x[\da-f]{1,13})$/i;
const ESCAPE = /\\(.)/gs;
const PLAIN_ESCAPE = /[abfnrtv\\"'\d]/;

/**
 * `code` has one character for each byte, and the interpreter must have accepted it. Calls `onProgress` for
 * each token and node. Bails out if the parser refuses the code.
 */
export function parseScript(code: string, onProgress: () => void): SyntaxTree {
  if (code.includes(LONG_BRACKET)) bail("unsupported");
  try {
    const ends = endsInParentheses(code, onProgress);
    const { body } = luaparse.parse(code, { ...PARSER_OPTIONS, ranges: true, onCreateNode: onProgress });
    return { body, isParenthesized: (node) => ends.has((node as unknown as Token).range[1]) };
  } catch (error) {
    if (isRefusal(error)) bail("unsupported");
    throw error;
  }
}

/** Whether the parser has refused the code. Its first error in a process can be a `TypeError`. */
export function isRefusal(error: unknown): boolean {
  return error instanceof SyntaxError || error instanceof TypeError;
}

/** Returns `undefined` if Lua might read another value. */
export function numberOf({ raw }: NumericLiteral): number | undefined {
  return raw.length <= 40 && PLAIN_NUMBER.test(raw) ? Number(raw) : undefined;
}

/** Returns `undefined` if Lua might read another value, because of a rare escape or a carriage return. */
export function stringOf({ raw, value }: StringLiteral): string | undefined {
  if (raw.includes("\r")) return undefined;
  if (raw.startsWith("[")) return value;
  for (const [, escaped] of raw.matchAll(ESCAPE)) if (!PLAIN_ESCAPE.test(escaped!)) return undefined;
  return value;
}

/**
 * The tree does not record parentheses. This returns the end of each token that precedes a closing one,
 * unless that closes the arguments of a call.
 */
function endsInParentheses(code: string, onProgress: () => void): ReadonlySet<number> {
  const lexer = luaparse.parse(code, { ...PARSER_OPTIONS, wait: true });
  const ends = new Set<number>();
  /** For each open parenthesis: whether it begins the arguments of a call. */
  const open: boolean[] = [];
  let previous: Token | undefined;
  for (let token = lexer.lex() as Token; token.type !== TOKEN.end; token = lexer.lex() as Token) {
    onProgress();
    if (token.type === TOKEN.punctuator && token.value === "(") open.push(endsExpression(previous));
    if (token.type === TOKEN.punctuator && token.value === ")" && !open.pop()) ends.add(previous!.range[1]);
    previous = token;
  }
  return ends;
}

function endsExpression(token: Token | undefined): boolean {
  if (token?.type === TOKEN.punctuator) return ")]}".includes(token.value as string);
  return token?.type === TOKEN.name || token?.type === TOKEN.string;
}
