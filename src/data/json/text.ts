/**
 * Reads canonical JSON text, which `normalize.ts` produces. Such text is valid and has no white space, so
 * these functions skip over it without checking it. A value is a range of bytes; nothing is parsed into
 * objects. The end of an array or object is found only when it is needed, so a path costs only the text that
 * precedes its match.
 */
import { HIGHEST_LIMITS, remedyFor, type StepLimits } from "../../../protocol/step-limits.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { STATE_OFFSET } from "../collection-header.ts";
import { UNMETERED, type Work } from "../work-meter.ts";

/** The most arrays and objects that may enclose a value. As in Redis, the value itself is level 128. */
export const DEPTH_MAX = 127;
/**
 * Repeated matches and white space can make a reply much larger than its document. A reply may have this
 * size, or twice that of the document.
 */
const REPLY_BYTES_MAX = 32 * 1024 * 1024;
/** Beyond this length, the native search for the end of a string is faster than a loop. */
const SHORT_STRING_BYTES = 64;
/** While an array or object is skipped, the work is charged in portions of this size. */
const CHARGED_BYTES = 1024 * 1024;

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

/**
 * Returns `bytes`, or throws `JsonError` if a document cannot be that large. Its text shares the limit of a
 * string with the header that precedes it.
 */
export function checkedSize(bytes: number, limits: StepLimits = HIGHEST_LIMITS): number {
  const bytesMax = limits.bulkBytesMax - STATE_OFFSET;
  if (bytes <= bytesMax) return bytes;
  const remedy = remedyFor(bytes + STATE_OFFSET, limits);
  throw new JsonError(`ERR a JSON document may have at most ${bytesMax} bytes${remedy}`);
}

/**
 * Returns `bytes`, or throws `JsonError` if a reply about a document with this `text` cannot be that large.
 */
export function checkedReplySize(bytes: number, text?: Uint8Array): number {
  const bytesMax = Math.max(REPLY_BYTES_MAX, 2 * (text?.length ?? 0));
  if (bytes > bytesMax) throw new JsonError(`ERR a reply may have at most ${bytesMax} bytes of JSON`);
  return bytes;
}

/** The bytes `text[start, end)`. */
export interface Range {
  readonly text: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** The range of one JSON value. Reading `end` may scan the text, and charge the work of its creator. */
export class Value implements Range {
  readonly text: Uint8Array;
  /** The offset of the opening quote of a member's name. For any other value, it equals `start`. */
  readonly nameStart: number;
  readonly start: number;
  /** The number of arrays and objects that enclose the value. */
  readonly depth: number;
  /** Set by the first function that reaches the end. */
  knownEnd: number | undefined;
  /** Set by `countChildren`. */
  lastChild: { readonly index: number; readonly nameStart: number } | undefined;
  readonly #work: Work;

  constructor(
    text: Uint8Array,
    nameStart: number,
    start: number,
    depth: number,
    end?: number,
    work = UNMETERED,
  ) {
    this.text = text;
    this.nameStart = nameStart;
    this.start = start;
    this.depth = depth;
    this.knownEnd = end;
    this.#work = work;
  }

  get end(): number {
    this.knownEnd ??= endOfValue(this.text, this.nameStart, this.start, this.#work);
    return this.knownEnd;
  }

  /** Like `end > offset`, but scans no further than `offset`. */
  endsAfter(offset: number): boolean {
    const reached =
      this.knownEnd ?? endOfValue(this.text, this.nameStart, this.start, this.#work, offset + 1);
    if (reached <= offset) this.knownEnd = reached;
    return reached > offset;
  }
}

export type Kind = "object" | "array" | "string" | "number" | "boolean" | "null";

export function rootOf(text: Uint8Array): Value {
  return new Value(text, 0, 0, 0, text.length);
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

export function hasChildren(value: Value): boolean {
  return isContainer(value) && NESTING[value.text[value.start + 1]!] !== -1;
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
  const { text, start, depth } = parent;
  return hasChildren(parent)
    ? childAt(text, start + 1, text[start] === OPEN_OBJECT, depth + 1, work)
    : undefined;
}

export function nextSibling({ text, nameStart, start, end, depth }: Value, work: Work): Value | undefined {
  return text[end] === COMMA ? childAt(text, end + 1, nameStart < start, depth, work) : undefined;
}

export function countChildren(parent: Value, work: Work): number {
  if (!hasChildren(parent)) return 0;
  const { text } = parent;
  const isObject = text[parent.start] === OPEN_OBJECT;
  for (let index = 0, nameStart = parent.start + 1; parent.lastChild === undefined; index++) {
    const end = endOfValue(text, nameStart, startOfChild(text, nameStart, isObject), work);
    if (text[end] !== COMMA) {
      parent.lastChild = { index, nameStart };
      parent.knownEnd = end + 1;
    }
    nameStart = end + 1;
  }
  return parent.lastChild.index + 1;
}

/** The element at an index that is not negative, or `undefined` if the array is shorter. */
export function elementAt(array: Value, index: number, work: Work): Value | undefined {
  if (index === array.lastChild?.index)
    return childAt(array.text, array.lastChild.nameStart, false, array.depth + 1, work);
  let element = firstChild(array, work);
  for (let i = 0; i < index && element !== undefined; i++) element = nextSibling(element, work);
  return element;
}

/** Finds a member of an object. `name` is the canonical text of a string, with its quotes. */
export function memberNamed(object: Value, name: Uint8Array, work: Work): Value | undefined {
  const { text, start, depth } = object;
  if (text[start] !== OPEN_OBJECT || !hasChildren(object)) return undefined;
  let at = start + 1;
  do {
    let same = 0;
    while (same < name.length && text[at + same] === name[same]) same++;
    if (same === name.length) return childAt(text, at, true, depth + 1, work);
    at = endOfValue(text, at, endOfString(text, at) + 1, work) + 1;
  } while (text[at - 1] === COMMA);
  object.knownEnd = at;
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
  return new Value(text, nameStart, nameStart, depth, start - 1);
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
  for (const stop = Math.min(text.length, at + SHORT_STRING_BYTES); at < stop; at++) {
    const byte = text[at]!;
    if (byte === QUOTE) return at + 1;
    if (byte === BACKSLASH) at++;
  }
  return endOfLongString(text, at);
}

/** This is a separate function, so that `endOfString` stays small enough to be inlined. */
function endOfLongString(text: Uint8Array, from: number): number {
  for (let at = text.indexOf(QUOTE, from); at >= 0; at = text.indexOf(QUOTE, at + 1)) {
    let backslashes = 0;
    while (text[at - 1 - backslashes] === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) return at + 1;
  }
  return text.length;
}

function childAt(text: Uint8Array, nameStart: number, isMember: boolean, depth: number, work: Work): Value {
  const start = startOfChild(text, nameStart, isMember);
  const end = NESTING[text[start]!] === 0 ? endOfValue(text, nameStart, start, work) : undefined;
  return new Value(text, nameStart, start, depth, end, work);
}

function startOfChild(text: Uint8Array, nameStart: number, isMember: boolean): number {
  return isMember ? endOfString(text, nameStart) + 1 : nameStart;
}

/** Charges the text from `nameStart` on. Within an array or object, it stops once it has reached `limit`. */
function endOfValue(
  text: Uint8Array,
  nameStart: number,
  start: number,
  work: Work,
  limit = text.length,
): number {
  const first = text[start]!;
  let at = first === QUOTE ? endOfString(text, start) : start + 1;
  let charged = nameStart;
  let depth = NESTING[first]!;
  if (depth === 0) while (at < limit && text[at] !== COMMA && NESTING[text[at]!] === 0) at++;
  do {
    for (const stop = Math.min(limit, at + CHARGED_BYTES); depth > 0 && at < stop; ) {
      const byte = text[at]!;
      depth += NESTING[byte]!;
      at = byte === QUOTE ? endOfString(text, at) : at + 1;
    }
    work.chargeBytes(at - charged);
    charged = at;
  } while (depth > 0 && at < limit);
  return at;
}
