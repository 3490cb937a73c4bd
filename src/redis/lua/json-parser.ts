/** Reads JSON as the library `cjson` does: with its errors, and with the numbers that only it takes. */
import { CodecOutput } from "./codec-output.ts";
import type { JsonSettings } from "./json-settings.ts";
import { LuaError } from "./lua-error.ts";
import type { ScriptStack } from "./script-stack.ts";

/** The names are those that errors show. */
type Token =
  | { readonly kind: "T_STRING"; readonly at: number; readonly value: CodecOutput | Uint8Array }
  | { readonly kind: "T_NUMBER"; readonly at: number; readonly value: number }
  | { readonly kind: "T_BOOLEAN"; readonly at: number; readonly value: boolean }
  | { readonly kind: string; readonly at: number; readonly value?: undefined };

const MARKS: Readonly<Record<string, string>> = {
  "{": "T_OBJ_BEGIN",
  "}": "T_OBJ_END",
  "[": "T_ARR_BEGIN",
  "]": "T_ARR_END",
  ":": "T_COLON",
  ",": "T_COMMA",
};
const WORDS: Readonly<Record<string, boolean | undefined>> = { true: true, false: false, null: undefined };
const ESCAPES: Readonly<Record<string, string>> = {
  '"': '"',
  "\\": "\\",
  "/": "/",
  b: "\b",
  t: "\t",
  n: "\n",
  f: "\f",
  r: "\r",
};
/** What `strtod` of C reads. */
const NUMBER = /[+-]?(?:0x[0-9a-f]+|(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|inf(?:inity)?|nan)/iy;
/** The numbers among these that JSON does not allow. */
const INVALID_NUMBER = /^(?:\+|-?(?:0[\dx]|inf|nan))/i;

/**
 * Pushes the value of the first argument. It is built directly in Lua's heap, where it counts toward the
 * memory limit.
 */
export function pushDecodedJson(stack: ScriptStack, settings: JsonSettings): void {
  const bytes = stack.checkBytes(1, "decode");
  if (bytes.length >= 2 && (bytes[0] === 0 || bytes[1] === 0)) {
    throw new LuaError("JSON parser does not support UTF-16 or UTF-32");
  }
  const parser = new JsonParser(stack, settings, bytes);
  parser.push(parser.next(), 0);
  parser.expect("T_END", "the end", parser.next());
}

class JsonParser {
  readonly #stack: ScriptStack;
  readonly #settings: JsonSettings;
  readonly #bytes: Uint8Array;
  /** Each character is a byte. */
  readonly #text: string;
  #at = 0;

  constructor(stack: ScriptStack, settings: JsonSettings, bytes: Uint8Array) {
    this.#stack = stack;
    this.#settings = settings;
    this.#bytes = bytes;
    this.#text = Buffer.from(bytes).toString("latin1");
  }

  /** Pushes the value that begins with `token`. */
  push(token: Token, depth: number): void {
    if (typeof token.value === "number") this.#stack.pushNumber(token.value);
    else if (typeof token.value === "boolean") this.#stack.pushBoolean(token.value);
    else if (token.value instanceof Uint8Array) this.#stack.pushBytes(token.value);
    else if (token.value !== undefined) token.value.push();
    else if (token.kind === "T_NULL") this.#stack.pushNull();
    else this.#pushTable(token, depth);
  }

  #pushTable(token: Token, depth: number): void {
    if (token.kind !== "T_OBJ_BEGIN" && token.kind !== "T_ARR_BEGIN") throw unexpected("value", token);
    if (depth === this.#settings.decodeDepthMax) {
      throw new LuaError(`Found too many nested data structures (${depth + 1}) at character ${this.#at}`);
    }
    this.#stack.pushTable();
    if (token.kind === "T_OBJ_BEGIN") this.#object(depth + 1);
    else this.#array(depth + 1);
  }

  expect(kind: string, name: string, token: Token): void {
    if (token.kind !== kind) throw unexpected(name, token);
  }

  #object(depth: number): void {
    let token = this.next();
    if (token.kind === "T_OBJ_END") return;
    for (;;) {
      this.expect("T_STRING", "object key string", token);
      this.expect("T_COLON", "colon", this.next());
      this.push(token, depth);
      this.push(this.next(), depth);
      this.#stack.setPushed();
      const mark = this.next();
      if (mark.kind === "T_OBJ_END") break;
      this.expect("T_COMMA", "comma or object end", mark);
      token = this.next();
    }
  }

  #array(depth: number): void {
    let token = this.next();
    if (token.kind === "T_ARR_END") return;
    for (let position = 1; ; position++) {
      this.push(token, depth);
      this.#stack.setItem(position);
      const mark = this.next();
      if (mark.kind === "T_ARR_END") break;
      this.expect("T_COMMA", "comma or array end", mark);
      token = this.next();
    }
  }

  next(): Token {
    this.#stack.work.chargeBytes();
    while (isSpace(this.#bytes[this.#at])) this.#at++;
    const at = this.#at;
    const character = this.#text[at];
    if (character === undefined || character === "\0") return { kind: "T_END", at };
    const mark = MARKS[character];
    if (mark !== undefined) {
      this.#at++;
      return { kind: mark, at };
    }
    if (character === '"') return this.#string(at);
    for (const [word, value] of Object.entries(WORDS)) {
      if (!this.#text.startsWith(word, at)) continue;
      this.#at += word.length;
      return value === undefined ? { kind: "T_NULL", at } : { kind: "T_BOOLEAN", at, value };
    }
    NUMBER.lastIndex = at;
    const number = character === "." ? undefined : NUMBER.exec(this.#text)?.[0];
    const { decodesInvalidNumbers } = this.#settings;
    if (number === undefined || (!decodesInvalidNumbers && INVALID_NUMBER.test(number))) {
      const beginsNumber = /[-\d]/.test(character) || (character === "+" && decodesInvalidNumbers);
      return { kind: beginsNumber ? "invalid number" : "invalid token", at };
    }
    this.#at += number.length;
    return { kind: "T_NUMBER", at, value: toNumber(number) };
  }

  #string(start: number): Token {
    const end = this.#plainEnd(start + 1);
    if (this.#text[end] !== '"') return this.#escapedString(start);
    this.#at = end + 1;
    return { kind: "T_STRING", at: start, value: this.#bytes.subarray(start + 1, end) };
  }

  #escapedString(start: number): Token {
    const value = new CodecOutput(this.#stack);
    for (let at = start + 1; ; ) {
      const end = this.#plainEnd(at);
      value.write(this.#bytes.subarray(at, end));
      const character = this.#text[end];
      if (character === '"') {
        this.#at = end + 1;
        return { kind: "T_STRING", at: start, value };
      }
      if (character !== "\\") return { kind: "unexpected end of string", at: end };
      const escaped = this.#text[end + 1] ?? "";
      if (escaped === "u") {
        const unicode = /\\u(d[89ab][0-9a-f]{2})\\u(d[c-f][0-9a-f]{2})|\\u([0-9a-f]{4})/iy;
        unicode.lastIndex = end;
        const found = unicode.exec(this.#text);
        const units =
          found === null ? [] : [found[1] ?? found[3]!, found[2]].filter((unit) => unit !== undefined);
        const text = String.fromCharCode(...units.map((unit) => Number.parseInt(unit, 16)));
        if (found === null || !text.isWellFormed()) return { kind: "invalid unicode escape code", at: end };
        value.write(Buffer.from(text));
        at = end + found[0].length;
        continue;
      }
      const plain = ESCAPES[escaped];
      if (plain === undefined) return { kind: "invalid escape code", at: end };
      value.write(plain);
      at = end + 2;
    }
  }

  /** The end of the characters that stand for themselves. */
  #plainEnd(at: number): number {
    const special = /["\\\0]/g;
    special.lastIndex = at;
    return special.exec(this.#text)?.index ?? this.#text.length;
  }
}

const isSpace = (byte: number | undefined): boolean =>
  byte === 0x20 || byte === 0x09 || byte === 0x0a || byte === 0x0d;

function toNumber(text: string): number {
  const [, sign, digits] = /^([+-]?)(.*)$/.exec(text)!;
  let value = /^inf/i.test(digits!) ? Number.POSITIVE_INFINITY : Number(digits);
  // `Number` rounds a long hexadecimal number more than once.
  if (value > 2 ** 53 && Number.isFinite(value) && /^0x/i.test(digits!)) value = Number(BigInt(digits!));
  return sign === "-" ? -value : value;
}

const unexpected = (name: string, { kind, at }: Token): LuaError =>
  new LuaError(`Expected ${name} but found ${kind} at character ${at + 1}`);
