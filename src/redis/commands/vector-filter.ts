/** The expressions of `VSIM ... FILTER`, such as `.year >= 1980 and .genre in ["drama", "crime"]`. */
import type { Filter } from "../../data/vector-sets/nearest.ts";
import type { Work } from "../../data/work-meter.ts";
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import { shownText } from "../arguments.ts";
import { parseLenientDouble } from "../lenient-double.ts";
import { fail } from "./module-parts.ts";
import { type Value as Attribute, memberOf } from "./vector-attributes.ts";

/** A list of the expression is a function that tells whether it has an item. */
type Value = Attribute | ((item: Value) => boolean);
/** Gets the values of the expression's selectors. */
type Evaluate = (members: readonly Value[]) => Value;
type Token = string | Evaluate;
type Operation = (a: Value, b: Value) => number | boolean;

const FILTER_BYTES_MAX = 1024 * 1024;
/** Parsing and evaluation are recursive, so this also bounds their depth. */
const TOKENS_MAX = 4096;
const NUMBER_BYTES_MAX = 255;
/** The work of a test that takes a few microseconds. */
const QUICK_BYTES_MAX = 4096;

const both: Operation = (a, b) => isTrue(a) && isTrue(b);
const either: Operation = (a, b) => isTrue(a) || isTrue(b);
/** The binary operators by rising precedence. */
const LEVELS: readonly Readonly<Record<string, Operation>>[] = [
  { or: either, "||": either },
  { and: both, "&&": both },
  {
    "==": areEqual,
    "!=": (a, b) => !areEqual(a, b),
    "<": (a, b) => numberOf(a) < numberOf(b),
    "<=": (a, b) => numberOf(a) <= numberOf(b),
    ">": (a, b) => numberOf(a) > numberOf(b),
    ">=": (a, b) => numberOf(a) >= numberOf(b),
    in: (a, b) => {
      if (typeof b === "string") return typeof a === "string" && b.includes(a);
      return typeof b === "function" ? b(a) : Array.isArray(b) && b.some((item) => areEqual(a, item));
    },
  },
  { "+": (a, b) => numberOf(a) + numberOf(b), "-": (a, b) => numberOf(a) - numberOf(b) },
  {
    "*": (a, b) => numberOf(a) * numberOf(b),
    "/": (a, b) => numberOf(a) / numberOf(b),
    "%": (a, b) => numberOf(a) % numberOf(b),
  },
  { "**": (a, b) => (numberOf(a) === 1 ? 1 : numberOf(a) ** numberOf(b)) },
];

const SPACES = /[ \t-\r]*/y;
const OPERATOR = /\*\*|[<>=!]=|&&|\|\||not|and|or|in|[-+*/%<>!()]/y;
const SELECTOR = /\.[\w-]+/y;
const NUMBER = /-?\d[\d.e]*/iy;
/** As in Redis, a backslash keeps a quote from ending the string, and remains a part of it. */
const STRING = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'/sy;

/**
 * Returns a test of attributes. It fails if they are empty, or lack any member that the expression selects.
 * Throws `CommandError`.
 */
export function compileFilter(expression: Uint8Array, work: Work): Filter {
  if (expression.length > FILTER_BYTES_MAX) fail(`ERR a FILTER may have at most ${FILTER_BYTES_MAX} bytes`);
  const { tokens, names, listBytes } = tokensOf(expression);
  const evaluate = parse(tokens) ?? syntaxError(expression, 0);
  const members: Value[] = [];
  return (attributes, isHurried) => {
    const bytes = (expression.length - listBytes) * (16 + (attributes.length >> 4)) + 8 * attributes.length;
    if (bytes > QUICK_BYTES_MAX) {
      if (isHurried) return undefined;
      work.chargeBytes(bytes);
    }
    for (let at = 0; at < names.length; at++) {
      const member = memberOf(attributes, names[at]!);
      if (member === undefined) return false;
      members[at] = member;
    }
    return attributes !== "" && isTrue(evaluate(members));
  };
}

/** `names` are those of the selectors, and `listBytes` is the length of all lists. */
function tokensOf(expression: Uint8Array): { tokens: Token[]; names: string[]; listBytes: number } {
  const text = nameOfBytes(expression);
  const tokens: Token[] = [];
  const names: string[] = [];
  let [at, listBytes] = [0, 0];

  function take(pattern: RegExp): string | undefined {
    pattern.lastIndex = at;
    const found = pattern.exec(text)?.[0];
    at += found?.length ?? 0;
    return found;
  }

  function scalar(): Value {
    const digits = take(NUMBER);
    if (digits === undefined)
      return take(STRING)?.slice(1, -1) ?? syntaxError(expression, `"'`.includes(text[at]!) ? 0 : at);
    return Number.isNaN(Number(digits)) ? syntaxError(expression, at) : Number(digits);
  }

  function list(): Value {
    const start = at;
    const items = new Set<Value>();
    for (take(SPACES); !take(/]/y); take(SPACES)) {
      items.add(scalar());
      take(SPACES);
      if (!take(/,/y) && text[at] !== "]") syntaxError(expression, at);
    }
    listBytes += at - start;
    const numbers = new Set(items.values().map(numberOf));
    // The rules are those of `areEqual`.
    return (item) =>
      typeof item === "string"
        ? items.has(item) || items.has(numberOf(item))
        : item !== null && numbers.has(numberOf(item));
  }

  function token(): Token {
    const last = tokens.at(-1);
    const isSign = typeof last !== "function" && last !== ")" && /^-\d/.test(text.slice(at, at + 2));
    const operator = isSign ? undefined : take(OPERATOR);
    if (operator !== undefined) return operator;
    const name = take(SELECTOR)?.slice(1);
    if (name !== undefined) {
      const index = names.includes(name) ? names.indexOf(name) : names.push(name) - 1;
      return (members) => members[index] as Value;
    }
    const value = take(/null(?![a-zA-Z])/y) ? null : take(/\[/y) ? list() : scalar();
    return () => value;
  }

  for (take(SPACES); at < text.length; take(SPACES))
    if (tokens.push(token()) > TOKENS_MAX)
      fail(`ERR a FILTER may have at most ${TOKENS_MAX} operators and operands`);
  return { tokens, names, listBytes };
}

/** Returns `undefined` if the tokens form no expression. */
function parse(tokens: readonly Token[]): Evaluate | undefined {
  let at = 0;

  function operand(): Evaluate | undefined {
    const token = tokens[at++];
    if (token === "(") {
      const inner = expression(0);
      return tokens[at++] === ")" ? inner : undefined;
    }
    if (token !== "!" && token !== "not") return typeof token === "function" ? token : undefined;
    const negated = operand();
    return negated && ((members) => Number(!isTrue(negated(members))));
  }

  /** Reads operands that are joined by operators of `levelMin` and higher. */
  function expression(levelMin: number): Evaluate | undefined {
    let result = operand();
    while (result !== undefined) {
      const operator = tokens[at];
      const level = LEVELS.findIndex((operations) => typeof operator === "string" && operator in operations);
      if (level < levelMin) break;
      at++;
      const [left, right] = [result, expression(operator === "**" ? level : level + 1)];
      const operation = LEVELS[level]![operator as string]!;
      result = right && ((members) => Number(operation(left(members), right(members))));
    }
    return result;
  }

  const whole = expression(0);
  return at === tokens.length ? whole : undefined;
}

function syntaxError(expression: Uint8Array, at: number): never {
  const rest = expression.subarray(at < expression.length ? at : 0);
  return fail(`ERR syntax error in FILTER expression near: ${shownText(rest)}`);
}

/** All that is no number counts as 0. */
function numberOf(value: Value): number {
  if (typeof value === "number") return value;
  const mayBeNumber = typeof value === "string" && value.length <= NUMBER_BYTES_MAX;
  return mayBeNumber ? (parseLenientDouble(bytesOfName(value), true) ?? 0) : 0;
}

function isTrue(value: Value): boolean {
  return value !== 0 && value !== "" && value !== null;
}

function areEqual(a: Value, b: Value): boolean {
  if (a === null || b === null || (typeof a === "string" && typeof b === "string")) return a === b;
  return numberOf(a) === numberOf(b);
}
