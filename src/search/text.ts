/** Divides text into words, and normalizes them. Documents and queries use the same rules. */
import { isAscii, isUtf8 } from "node:buffer";
import { bytesOfName, fromUtf8, nameOfBytes, utf8 } from "../lib/bytes.ts";

export const DEFAULT_STOP_WORDS: readonly string[] = (
  "a is the an and are as at be but by for if in into it no not of on or such that their then there these " +
  "they this to was will with"
).split(" ");

const BACKSLASH = 0x5c;
const LOWER_CASE = Uint8Array.from({ length: 256 }, (_, byte) =>
  byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte,
);
/** Letters, digits, the underscore and all bytes beyond ASCII belong to words. */
const IS_WORD = Uint8Array.from({ length: 256 }, (_, byte) =>
  Number(byte > 0x7f || /\w/.test(String.fromCharCode(byte))),
);

/** Converts UTF-8 to lower case. In other bytes, only ASCII letters change. */
export function lowerCase(bytes: Uint8Array): Uint8Array {
  if (!isAscii(bytes) && isUtf8(bytes)) return utf8(fromUtf8(bytes).toLowerCase());
  const lower = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at++) lower[at] = LOWER_CASE[bytes[at]!]!;
  return lower;
}

/** `lowerCase` for a byte string. */
export function folded(word: string): string {
  return /[\x80-\xff]/.test(word) ? nameOfBytes(lowerCase(bytesOfName(word))) : word.toLowerCase();
}

/** Iterates over the words of a text. A backslash makes the next byte a part of the word. */
export class Tokenizer {
  /** The current word, in lower case and without escapes, is `word[0, length)`. */
  word = new Uint8Array(64);
  length = 0;
  /** The place of the current word in the text. */
  start = 0;
  end = 0;
  #text: Uint8Array = this.word;

  begin(text: Uint8Array): void {
    this.#text = text;
    this.end = 0;
  }

  next(): boolean {
    const text = this.#text;
    let at = this.end;
    while (at < text.length && IS_WORD[text[at]!] === 0 && text[at] !== BACKSLASH) at++;
    this.start = at;
    let { word } = this;
    let length = 0;
    let allBits = 0;
    for (; at < text.length; at++) {
      let byte = text[at]!;
      if (IS_WORD[byte] === 0) {
        if (byte !== BACKSLASH || ++at === text.length) break;
        byte = text[at]!;
      }
      if (length === word.length) word = this.#replace(word, 2 * length);
      word[length++] = LOWER_CASE[byte]!;
      allBits |= byte;
    }
    this.end = at;
    this.length = length;
    if (allBits > 0x7f) {
      const lower = lowerCase(word.subarray(0, length));
      this.#replace(lower, Math.max(64, lower.length));
      this.length = lower.length;
    }
    return length > 0;
  }

  #replace(content: Uint8Array, capacity: number): Uint8Array<ArrayBuffer> {
    if (capacity > this.word.length) this.word = new Uint8Array(capacity);
    this.word.set(content);
    return this.word;
  }
}

/** The tag in `value[start, end)`, without the white space around it. */
export function trimmedTag(value: Uint8Array, start: number, end: number): Uint8Array {
  while (start < end && isSpace(value[start]!)) start++;
  while (start < end && isSpace(value[end - 1]!)) end--;
  return end - start === value.length ? value : value.subarray(start, end);
}

function isSpace(byte: number): boolean {
  return byte === 0x20 || (byte >= 0x09 && byte <= 0x0d);
}
