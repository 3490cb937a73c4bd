/**
 * Reads canonical JSON text, which `normalize.ts` produces. Such text is valid and has no white space, so
 * these functions skip over it without checking it. A value is a range of bytes; nothing is parsed into
 * objects.
 */
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { STATE_OFFSET } from "../collection-header.ts";
import type { Work } from "../work-meter.ts";

/** The most arrays and objects that may enclose a value. As in Redis, the value itself is level 128. */
export const DEPTH_MAX = 127;
/** The text shares the limit of a value with the header that precedes it. */
export const DOCUMENT_BYTES_MAX = VALUE_BYTES_MAX - STATE_OFFSET;
/** Repeated matches and white space can make a reply much larger than its document. */
const REPLY_BYTES_MAX = 32 * 1024 * 1024;

export const QUOTE = 0x22;
export const COMMA = 0x2c;
export const COLON = 0x3a;
export const BACKSLASH = 0x5c;
export const OPEN_ARRAY = 0x5b;
export const CLOSE_ARRAY = 0x5d;
export const OPEN_OBJECT = 0x7b;
export const CLOSE_OBJECT = 0x7d;
export const SEPARATOR = Uint8Array.of(COMMA);
/** By how much each byte outside of a string changes the number of open arrays and objects. */
const NESTING = Int8Array.from({ length: 256 }, (_, byte) =>
  byte === OPEN_OBJECT || byte === OPEN_ARRAY ? 1 : byte === CLOSE_OBJECT || byte === CLOSE_ARRAY ? -1 : 0,
);

/** Invalid JSON, an invalid path or an impossible edit. The message is the whole error reply of Redis. */
export class JsonError extends Error {
  override readonly name = "JsonError";
}

export function documentTooLarge(): JsonError {
  return new JsonError(`ERR a JSON document may have at most ${DOCUMENT_BYTES_MAX} bytes`);
}

/** Returns `bytes`, or throws `JsonError` if a reply cannot hold that much text. */
export function checkedReplySize(bytes: number): number {
  if (bytes > REPLY_BYTES_MAX)
    throw new JsonError(`ERR a reply may have at most ${REPLY_BYTES_MAX} bytes of JSON`);
  return bytes;
}

/** The bytes `text[start, end)`. */
export interface Range {
  readonly text: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** The range of one JSON value. */
export interface Value extends Range {
  /** The offset of the opening quote of a member's name. For any other value, it equals `start`. */
  readonly nameStart: number;
  /** The number of arrays and objects that enclose the value. */
  readonly depth: number;
}

export type Kind = "object" | "array" | "string" | "number" | "boolean" | "null";

export function rootOf(text: Uint8Array): Value {
  return { text, start: 0, end: text.length, nameStart: 0, depth: 0 };
}

export function kindOf({ text, start }: Value): Kind {
  switch (text[start]) {
    case OPEN_OBJECT:
      return "object";
    case OPEN_ARRAY:
      return "array";
    case QUOTE:
      return "string";
    case 0x74:
    case 0x66:
      return "boolean";
    case 0x6e:
      return "null";
    default:
      return "number";
  }
}

export function isContainer({ text, start }: Value): boolean {
  return text[start] === OPEN_OBJECT || text[start] === OPEN_ARRAY;
}

/** A view of the value's text. */
export function bytesOf({ text, start, end }: Range): Uint8Array {
  return text.subarray(start, end);
}

export function isTrue({ text, start }: Value): boolean {
  return text[start] === 0x74;
}

/** The first element or member. Returns `undefined` if there is none, or if `parent` is a scalar. */
export function firstChild(parent: Value, work: Work): Value | undefined {
  const { text, start, end, depth } = parent;
  return isContainer(parent) && end - start > 2 ? childAt(text, start + 1, depth + 1, work) : undefined;
}

export function nextSibling({ text, end, depth }: Value, work: Work): Value | undefined {
  return text[end] === COMMA ? childAt(text, end + 1, depth, work) : undefined;
}

export function countChildren(parent: Value, work: Work): number {
  let count = 0;
  for (let child = firstChild(parent, work); child !== undefined; child = nextSibling(child, work)) count++;
  return count;
}

/** The element at an index that is not negative, or `undefined` if the array is shorter. */
export function elementAt(array: Value, index: number, work: Work): Value | undefined {
  let element = firstChild(array, work);
  for (let i = 0; i < index && element !== undefined; i++) element = nextSibling(element, work);
  return element;
}

/** Finds a member of an object. `name` is the canonical text of a string, with its quotes. */
export function memberNamed(object: Value, name: Uint8Array, work: Work): Value | undefined {
  const { text, end, depth } = object;
  if (text[object.start] !== OPEN_OBJECT) return undefined;
  for (let at = object.start + 1; at < end - 1; ) {
    let same = 0;
    while (same < name.length && text[at + same] === name[same]) same++;
    if (same === name.length) return childAt(text, at, depth + 1, work);
    const next = endOfValue(text, endOfString(text, at) + 1) + 1;
    work.chargeBytes(next - at);
    at = next;
  }
  return undefined;
}

/** The members of an object in their order, by the `latin1Of` their names. */
export function membersByName(object: Value, work: Work): Map<string, Value> {
  const members = new Map<string, Value>();
  for (let member = firstChild(object, work); member !== undefined; member = nextSibling(member, work))
    members.set(latin1Of(nameOf(member)), member);
  return members;
}

/** The name of a member, as a string value. */
export function nameOf({ text, nameStart, start, depth }: Value): Value {
  return { text, start: nameStart, end: start - 1, nameStart, depth };
}

/** The value's text with one character per byte, for a number or as the key of a `Map`. */
export function latin1Of({ text, start, end }: Range): string {
  return Buffer.prototype.toString.call(text, "latin1", start, end);
}

/** The UTF-8 of a string, without quotes and escapes. The result may be a view of the text. */
export function contentOf(string: Value, work: Work): Uint8Array {
  const content = string.text.subarray(string.start + 1, string.end - 1);
  work.chargeBytes(content.length);
  return content.includes(BACKSLASH) ? utf8(JSON.parse(fromUtf8(bytesOf(string)))) : content;
}

/** The canonical text of a well-formed string. JavaScript escapes the same characters as Redis. */
export function quoted(string: string): Uint8Array {
  return utf8(JSON.stringify(string));
}

/** The greatest number of arrays and objects that are open at once in `text`. */
export function depthOf(text: Uint8Array): number {
  let deepest = 0;
  for (let at = 0, depth = 0; at < text.length; ) {
    const byte = text[at]!;
    at = byte === QUOTE ? endOfString(text, at) : at + 1;
    depth += NESTING[byte]!;
    deepest = Math.max(deepest, depth);
  }
  return deepest;
}

/** The offset after the closing quote of the string that begins at `start`. */
export function endOfString(text: Uint8Array, start: number): number {
  let at = start + 1;
  for (; at < text.length; at++) {
    const byte = text[at]!;
    if (byte === QUOTE) break;
    if (byte === BACKSLASH) at++;
  }
  return at + 1;
}

function childAt(text: Uint8Array, nameStart: number, depth: number, work: Work): Value {
  let start = nameStart;
  let end = endOfValue(text, start);
  if (text[end] === COLON) {
    start = end + 1;
    end = endOfValue(text, start);
  }
  work.chargeBytes(end - nameStart);
  return { text, start, end, nameStart, depth };
}

function endOfValue(text: Uint8Array, start: number): number {
  const first = text[start]!;
  if (first === QUOTE) return endOfString(text, start);
  const { length } = text;
  let at = start + 1;
  if (NESTING[first] === 0) {
    while (at < length && text[at] !== COMMA && NESTING[text[at]!] === 0) at++;
    return at;
  }
  for (let depth = 1; depth > 0 && at < length; ) {
    const byte = text[at]!;
    depth += NESTING[byte]!;
    at = byte === QUOTE ? endOfString(text, at) : at + 1;
  }
  return at;
}
