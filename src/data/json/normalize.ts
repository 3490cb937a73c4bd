/**
 * Validates JSON, and converts it to canonical text, which is what Redis would print: no white space, only
 * the necessary escapes, numbers as `number.ts` prints them, and members in their order. A repeated name
 * keeps its first position and its last value. The error messages are those of Redis.
 */
import { isUtf8 } from "node:buffer";
import type { StepLimits } from "../../../protocol/step-limits.ts";
import { utf8 } from "../../lib/bytes.ts";
import { copyBytes } from "../../lib/copy-bytes.ts";
import { SAFE_DIGITS } from "../integer.ts";
import { UNMETERED, type Work } from "../work-meter.ts";
import { formatNumber, isDigit, numberOf } from "./number.ts";
import {
  BACKSLASH,
  CLOSE_ARRAY,
  CLOSE_OBJECT,
  COLON,
  COMMA,
  checkedSize,
  DEPTH_MAX,
  JsonError,
  membersByName,
  OPEN_ARRAY,
  OPEN_OBJECT,
  QUOTE,
  rootOf,
} from "./text.ts";

export const NOT_UTF8 = "Couldn't parse as UTF-8 string";

const MINUS = 0x2d;
const POINT = 0x2e;
const ZERO = 0x30;
const NEWLINE = 0x0a;
/** An object with more members than this uses a `Set` to find repeated names. */
const LISTED_NAMES_MAX = 24;
const KEPT_ESCAPES = utf8('"\\bfnrt');

/** Returns the canonical text of `input`, which the caller owns. Throws `JsonError`. */
export function normalizeJson(input: Uint8Array, work: Work = UNMETERED, limits?: StepLimits): Uint8Array {
  if (!isUtf8(input)) throw new JsonError(NOT_UTF8);
  return new Normalizer(input, work, limits).run();
}

class Normalizer {
  readonly #input: Uint8Array;
  readonly #work: Work;
  readonly #limits: StepLimits | undefined;
  /** Always has room for the rest of the input. Only a number can become longer. */
  #output: Uint8Array;
  #at = 0;
  #length = 0;
  #chargedAt = 0;

  constructor(input: Uint8Array, work: Work, limits: StepLimits | undefined) {
    this.#input = input;
    this.#work = work;
    this.#limits = limits;
    this.#output = new Uint8Array(input.length);
  }

  run(): Uint8Array {
    this.#value(0);
    if (this.#peek() >= 0) throw this.#error("trailing characters");
    this.#chargeProgress();
    return this.#length === this.#output.length ? this.#output : this.#output.slice(0, this.#length);
  }

  #value(depth: number): void {
    const byte = this.#peek();
    if (this.#at - this.#chargedAt > 4096) this.#chargeProgress();
    if (byte === QUOTE) this.#string();
    else if (byte === MINUS || isDigit(byte)) this.#number();
    else if (byte === OPEN_OBJECT || byte === OPEN_ARRAY) {
      if (depth === DEPTH_MAX) throw this.#error("recursion limit exceeded");
      if (byte === OPEN_OBJECT) this.#object(depth + 1);
      else this.#array(depth + 1);
    } else if (byte === 0x74) this.#word("true");
    else if (byte === 0x66) this.#word("false");
    else if (byte === 0x6e) this.#word("null");
    else throw this.#error("expected value", "a value");
  }

  #array(depth: number): void {
    this.#copy();
    for (let isFirst = true; this.#hasNext(isFirst, CLOSE_ARRAY); isFirst = false) this.#value(depth);
  }

  #object(depth: number): void {
    const start = this.#length;
    const listed: number[] = [];
    let others: Set<number> | undefined;
    let mayRepeat = false;
    this.#copy();
    while (this.#hasNext(listed.length === 0, CLOSE_OBJECT)) {
      if (this.#peek() !== QUOTE) throw this.#error("key must be a string", "a value");
      const nameStart = this.#length;
      this.#string();
      const hash = hashOf(this.#output, nameStart, this.#length);
      if (listed.length < LISTED_NAMES_MAX) {
        mayRepeat ||= listed.includes(hash);
        listed.push(hash);
      } else {
        others ??= new Set(listed);
        this.#work.addedItem();
        mayRepeat ||= others.size === others.add(hash).size;
      }
      if (this.#peek() !== COLON) throw this.#error("expected `:`", "an object");
      this.#copy();
      this.#value(depth);
    }
    if (mayRepeat) this.#removeRepeatedNames(start);
  }

  /** Copies the comma before the next item, or else the closing bracket. */
  #hasNext(isFirst: boolean, close: number): boolean {
    const byte = this.#peek();
    if (byte === close) {
      this.#copy();
      return false;
    }
    if (isFirst && byte >= 0) return true;
    if (byte !== COMMA) {
      const expected = `expected \`,\` or \`${String.fromCharCode(close)}\``;
      throw this.#error(expected, close === CLOSE_ARRAY ? "a list" : "an object");
    }
    this.#copy();
    if (this.#peek() === close) throw this.#error("trailing comma");
    return true;
  }

  /** Rewrites the object that begins at `start` and ends the output. */
  #removeRepeatedNames(start: number): void {
    const members = membersByName(rootOf(this.#output.slice(start, this.#length)), this.#work);
    this.#length = start + 1;
    for (const { text, nameStart, end } of members.values()) {
      copyBytes(this.#output, this.#length, text, nameStart, end);
      this.#length += end - nameStart;
      this.#output[this.#length++] = COMMA;
    }
    this.#output[this.#length - 1] = CLOSE_OBJECT;
  }

  #string(): void {
    const input = this.#input;
    const output = this.#output;
    this.#copy();
    for (;;) {
      let at = this.#at;
      let length = this.#length;
      let byte = 0;
      for (; at < input.length; at++) {
        byte = input[at]!;
        if (byte === QUOTE || byte === BACKSLASH || byte < 0x20) break;
        output[length++] = byte;
      }
      this.#at = at;
      this.#length = length;
      if (byte === QUOTE) break;
      if (byte !== BACKSLASH)
        throw this.#error("control character (\\u0000-\\u001F) found while parsing a string", "a string");
      this.#escape();
      if (at - this.#chargedAt > 4096) this.#chargeProgress();
    }
    this.#copy();
  }

  #escape(): void {
    const letter = this.#input[++this.#at] ?? -1;
    if (letter === 0x75) this.#codePoint();
    else if (letter === 0x2f) this.#copy();
    else if (KEPT_ESCAPES.includes(letter)) {
      this.#output[this.#length++] = BACKSLASH;
      this.#copy();
    } else throw this.#error("invalid escape", "a string");
  }

  /** Converts `uXXXX`, and the second half of a surrogate pair. */
  #codePoint(): void {
    let code = this.#codeUnit();
    if (code >= 0xd800 && code < 0xdc00) {
      if (this.#input[this.#at] !== BACKSLASH || this.#input[++this.#at] !== 0x75)
        throw this.#error("unexpected end of hex escape", "a string");
      const low = this.#codeUnit();
      if (low >= 0xdc00 && low < 0xe000) code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
    }
    if (code >= 0xd800 && code < 0xe000)
      throw this.#error("lone leading surrogate in hex escape", undefined, this.#at - 1);
    if (code < 0x80) {
      this.#write(JSON.stringify(String.fromCharCode(code)).slice(1, -1));
      return;
    }
    const following = code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
    this.#output[this.#length++] = (0xff80 >> following) | (code >> (6 * following));
    for (let i = following - 1; i >= 0; i--) this.#output[this.#length++] = 0x80 | ((code >> (6 * i)) & 0x3f);
  }

  #codeUnit(): number {
    let unit = 0;
    for (let i = 0; i < 4; i++) {
      const byte = this.#input[++this.#at] ?? -1;
      const letter = byte | 0x20;
      if (isDigit(byte)) unit = unit * 16 + byte - ZERO;
      else if (letter >= 0x61 && letter <= 0x66) unit = unit * 16 + letter - 0x57;
      else throw this.#error("invalid escape", "a string");
    }
    this.#at++;
    return unit;
  }

  #number(): void {
    const input = this.#input;
    const start = this.#at;
    if (input[start] === MINUS) this.#at++;
    const first = this.#at;
    if (this.#digits() > 1 && input[first] === ZERO)
      throw this.#error("invalid number", undefined, first + 1);
    // Most numbers are short, and already canonical. They are copied without conversion.
    let isCanonical = input[first] !== ZERO || first === start;
    if (input[this.#at] === POINT) {
      const fraction = ++this.#at;
      const hasOneDigit = this.#digits() === 1;
      const isTiny = input[first] === ZERO && input[fraction] === ZERO && input[fraction + 1] === ZERO;
      isCanonical = hasOneDigit || (input[this.#at - 1] !== ZERO && !isTiny);
    }
    if (((input[this.#at] ?? 0) | 0x20) === 0x65) {
      if (input[++this.#at] === MINUS || input[this.#at] === 0x2b) this.#at++;
      this.#digits();
      isCanonical = false;
    }
    const end = this.#at;
    if (isCanonical && end - first <= SAFE_DIGITS) {
      copyBytes(this.#output, this.#length, input, start, end);
      this.#length += end - start;
      return;
    }
    this.#work.addedItem();
    const value = numberOf({ text: input, start, end });
    if (typeof value === "number" && !Number.isFinite(value))
      throw this.#error("number out of range", undefined, end - 1);
    const text = formatNumber(value);
    const needed = this.#length + text.length + input.length - end;
    if (needed > this.#output.length) {
      const larger = new Uint8Array(needed + (needed >> 1));
      larger.set(this.#output);
      this.#output = larger;
    }
    this.#write(text);
  }

  /** Skips at least one digit, and returns their number. */
  #digits(): number {
    const input = this.#input;
    const start = this.#at;
    let at = start;
    while (at < input.length && isDigit(input[at]!)) at++;
    if (at === start) throw this.#error("invalid number", "a value");
    this.#at = at;
    return at - start;
  }

  #word(word: string): void {
    for (let i = 0; i < word.length; i++) {
      if (this.#input[this.#at] !== word.charCodeAt(i)) throw this.#error("expected ident", "a value");
      this.#copy();
    }
  }

  /** Skips white space, and returns the next byte, or -1 at the end. */
  #peek(): number {
    const input = this.#input;
    for (; this.#at < input.length; this.#at++) {
      const byte = input[this.#at]!;
      if (byte > 0x20 || (byte !== 0x20 && byte !== NEWLINE && byte !== 0x0d && byte !== 0x09)) return byte;
    }
    return -1;
  }

  #copy(): void {
    this.#output[this.#length++] = this.#input[this.#at++]!;
  }

  #write(ascii: string): void {
    for (let i = 0; i < ascii.length; i++) this.#output[this.#length++] = ascii.charCodeAt(i);
  }

  #chargeProgress(): void {
    checkedSize(this.#length, this.#limits);
    // Converting a byte takes about as long as copying 16.
    this.#work.chargeBytes(16 * (this.#at - this.#chargedAt));
    this.#chargedAt = this.#at;
  }

  /** Describes a problem with the byte at `at`. `unfinished` names what the end of the input cuts off. */
  #error(problem: string, unfinished?: string, at = this.#at): JsonError {
    const input = this.#input;
    const end = Math.min(at + 1, input.length);
    let line = 1;
    let lineStart = 0;
    for (let i = 0; i < end; i++) {
      if (input[i] !== NEWLINE) continue;
      line++;
      lineStart = i + 1;
    }
    const message = at < input.length ? problem : `EOF while parsing ${unfinished}`;
    return new JsonError(`${message} at line ${line} column ${end - lineStart}`);
  }
}

/** FNV-1a. */
function hashOf(bytes: Uint8Array, start: number, end: number): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ bytes[at]!, 0x01000193);
  return hash;
}
