/**
 * Reads the attributes of an element of a vector set. They should be a JSON object, but no command checks
 * that. As in Redis, only the text up to the wanted member must make sense.
 */

/** Strings have one character for each byte, and booleans are 1 and 0. */
export type Value = number | string | null | readonly Value[];

const NESTING_MAX = 32;
const NUMBER = /^[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i;
const LITERALS = new Map<string, Value>([
  ["true", 1],
  ["false", 0],
  ["null", null],
]);
/** As in Redis, any other escape stands for the character after the backslash. */
const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t" };

/** Returns `undefined` if the member is missing, is invalid, or has an object in it. */
export function memberOf(text: string, name: string): Value | undefined {
  let at = afterSpaces(text, 0);
  for (let separator = "{"; text[at] === separator; separator = ",") {
    const start = afterSpaces(text, at + 1);
    if (text[start] !== '"') break;
    const end = afterString(text, start);
    at = afterSpaces(text, end);
    if (text[at] !== ":") break;
    at = afterSpaces(text, at + 1);
    const valueEnd = afterValue(text, at);
    if (end - start - 2 === name.length && text.startsWith(name, start + 1))
      return parse(text.slice(at, valueEnd), 0);
    at = afterSpaces(text, valueEnd);
  }
  return undefined;
}

function parse(text: string, depth: number): Value | undefined {
  if (text[0] === '"') {
    if (afterString(text, 0) > text.length) return undefined;
    const content = text.slice(1, -1);
    return content.includes("\\") ? content.replace(/\\(.)/gs, (_, next) => ESCAPES[next] ?? next) : content;
  }
  if (text[0] !== "[") return text.length < 256 && NUMBER.test(text) ? Number(text) : LITERALS.get(text);
  const items: Value[] = [];
  let at = text[afterSpaces(text, 1)] === "]" ? text.length - 1 : 0;
  while (depth < NESTING_MAX && (at === 0 || text[at] === ",")) {
    const start = afterSpaces(text, at + 1);
    const end = afterValue(text, start);
    const item = parse(text.slice(start, end), depth + 1);
    if (item === undefined) return undefined;
    items.push(item);
    at = afterSpaces(text, end);
  }
  return text[at] === "]" ? items : undefined;
}

function afterSpaces(text: string, start: number): number {
  let at = start;
  while (at < text.length && text.charCodeAt(at) <= 32) at++;
  return at;
}

/** The result lies beyond the text if the string has no end. */
function afterString(text: string, start: number): number {
  let at = start + 1;
  while (at < text.length && text[at] !== '"') at += text[at] === "\\" ? 2 : 1;
  return at + 1;
}

function afterValue(text: string, start: number): number {
  if (text[start] === '"') return afterString(text, start);
  let at = start;
  for (let depth = 0; at < text.length; at = text[at] === '"' ? afterString(text, at) : at + 1) {
    const character = text[at];
    const closes = character === "]" || character === "}";
    if (depth === 0 && (closes || character === "," || text.charCodeAt(at) <= 32)) break;
    if (closes) depth--;
    else if (character === "[" || character === "{") depth++;
  }
  return at;
}
