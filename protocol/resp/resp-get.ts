/**
 * Finds a GET in what a Redis client has sent, without the copies and the list of arguments that other
 * commands need. Most commands of a busy cache are such GETs, in long pipelines.
 */
import { utf8 } from "../../src/lib/bytes.ts";

/** Borrowed until the next call of `findGet`. */
export interface FoundGet {
  /** As the client has written it. */
  name: Uint8Array;
  key: Uint8Array;
  /** Where the next command begins. */
  end: number;
}

/** The command up to the length of its key, as client libraries write it. */
const HEAD = utf8("*2\r\n$3\r\nGET\r\n$");
/**
 * Clients write the name in capitals or in small letters. Its first letter tells most other commands from a
 * GET.
 */
const NAME_AT = 8;
const CAPITALS = utf8("GET");
const SMALL_LETTERS = utf8("get");
/** The bit by which small letters differ from capitals. */
const SMALL = 0x20;
const CR = 0x0d;
const ZERO = 0x30;
const KEY_BYTES_MAX = 64;

const keyBytes = new Uint8Array(KEY_BYTES_MAX);
/** By length. A new view for each key would cost more than the key's copy. */
const keys = Array.from({ length: KEY_BYTES_MAX + 1 }, (_, length) => keyBytes.subarray(0, length));
const found: FoundGet = { name: CAPITALS, key: keyBytes, end: 0 };

/**
 * The GET at `start` of `bytes`, if it ends before `end` and has a usual key; `undefined`: read what is there
 * in the usual way.
 */
export function findGet(bytes: Uint8Array, start: number, end: number): FoundGet | undefined {
  let at = start + HEAD.length;
  if (at >= end || (bytes[start + NAME_AT]! | SMALL) !== SMALL_LETTERS[0]) return undefined;
  found.name = bytes[start + NAME_AT] === CAPITALS[0] ? CAPITALS : SMALL_LETTERS;
  for (let i = 0; i < HEAD.length; i++) {
    const isName = i >= NAME_AT && i < NAME_AT + CAPITALS.length;
    if (bytes[start + i] !== (isName ? found.name[i - NAME_AT] : HEAD[i])) return undefined;
  }
  let length = 0;
  for (; at < end && bytes[at] !== CR; at++) {
    const digit = bytes[at]! - ZERO;
    if (digit < 0 || digit > 9) return undefined;
    length = length * 10 + digit;
    // A length that begins with a zero is invalid.
    if (length === 0 || length > KEY_BYTES_MAX) return undefined;
  }
  at += 2;
  found.end = at + length + 2;
  if (length === 0 || found.end > end) return undefined;
  for (let i = 0; i < length; i++) keyBytes[i] = bytes[at + i]!;
  found.key = keys[length]!;
  return found;
}
