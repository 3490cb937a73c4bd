/**
 * A fast path for parsing GET, which avoids the allocations and the argument list that other commands need.
 * Most commands of a busy cache are GETs in long pipelines.
 */
import { utf8 } from "../../src/lib/bytes.ts";

/**
 * The result of `findGet`. The object and its bytes are reused, so they are valid only until the next call.
 */
export interface FoundGet {
  /** The command name as the client spelled it: `GET` or `get`. */
  name: Uint8Array;
  key: Uint8Array;
  /** Where the next command begins. */
  end: number;
  /** The length of the whole command. */
  bytes: number;
}

/** The bytes of a GET that precede the length of its key, as client libraries send them. */
const HEAD = utf8("*2\r\n$3\r\nGET\r\n$");
/** The offset of the `G` of `GET` in `HEAD`. */
const NAME_AT = 8;
const CAPITALS = utf8("GET");
const SMALL_LETTERS = utf8("get");
/** The bit that is set in a lowercase ASCII letter, and clear in its uppercase form. */
const SMALL = 0x20;
const CR = 0x0d;
const ZERO = 0x30;
const KEY_BYTES_MAX = 64;

const keyBytes = new Uint8Array(KEY_BYTES_MAX);
/**
 * `keys[n]` is a view of the first n bytes of `keyBytes`. Copying a key there is cheaper than creating a new
 * view for each key.
 */
const keys = Array.from({ length: KEY_BYTES_MAX + 1 }, (_, length) => keyBytes.subarray(0, length));
const found: FoundGet = { name: CAPITALS, key: keyBytes, end: 0, bytes: 0 };

/**
 * Parses a GET at the beginning of `bytes[start, end)`. Returns `undefined` for another command, an
 * incomplete one, or a key that is empty or longer than `KEY_BYTES_MAX`. The general parser handles those.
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
  found.bytes = found.end - start;
  return found;
}
