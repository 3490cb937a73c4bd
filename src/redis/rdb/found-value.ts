/** A value in a file or a payload whose end is known, and that Flotilla can store. */
import { LARGE_VALUE_BYTES_MAX, VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import type { ByteSource } from "./byte-source.ts";
import { readModuleId } from "./module-codec.ts";
import { RdbInput } from "./primitives.ts";
import { isChunked, RDB_TYPE, RdbError, type RdbField, type RdbValue, TYPE_NAMES } from "./value.ts";
import { readValue } from "./value-reader.ts";
import { skipValue } from "./value-skipper.ts";

/** A listpack is decoded in memory. Redis keeps listpacks far smaller, unless they hold a large element. */
const PACKED_BYTES_MAX = LARGE_VALUE_BYTES_MAX + VALUE_BYTES_MAX;

/** The types that `readValue` may refuse. */
const DOUBTFUL_TYPES: ReadonlySet<number> = new Set([RDB_TYPE.hashZipmap, RDB_TYPE.array, RDB_TYPE.module]);
/** The types whose elements may be as long as a string. */
export const LARGE_TYPES: ReadonlySet<string> = new Set(["list", "hash", "json"]);

export const MODULE_METADATA = "the key has metadata of a module, which is not supported";

export interface FoundValue {
  /** One of `RDB_TYPE`. */
  readonly type: number;
  readonly isValkey: boolean;
  /** The encoded value. It is independent of the source in which it was found. */
  readonly body: ByteSource;
  /** The deadlines that KeyDB stores after a hash, by the `nameOfBytes` of their fields. */
  readonly fieldDeadlines?: ReadonlyMap<string, number>;
}

/**
 * Moves the input to the end of a value. The result is the value, or the reason why Flotilla cannot store it,
 * so that a caller never writes only the first part of a collection. Throws `RdbError` if the end cannot be
 * found.
 */
export function findValue(input: RdbInput, type: number, isValkey: boolean): FoundValue | string {
  const { source } = input;
  const start = source.offset;
  const longest = skipValue(input, type, isValkey);
  const found = { type, isValkey, body: source.range(start, source.offset) };
  if (type === RDB_TYPE.string)
    return longest > LARGE_VALUE_BYTES_MAX ? tooLarge("the value", longest) : found;
  if (longest > PACKED_BYTES_MAX) return tooLarge("an element or a listpack", longest);
  if (longest <= VALUE_BYTES_MAX && !DOUBTFUL_TYPES.has(type)) return found;
  try {
    const value = openValue(found);
    // Chunks are small, whatever the size of their value.
    const size = isChunked(value) ? 0 : largestElement(value);
    const bytesMax = LARGE_TYPES.has(value.type) ? LARGE_VALUE_BYTES_MAX : VALUE_BYTES_MAX;
    return size > bytesMax ? tooLarge("an element", size, bytesMax) : found;
  } catch (error) {
    if (error instanceof RdbError && error.kind === "unsupported") return error.message;
    throw error;
  }
}

/** Each call reads the value from its start. This function and the iteration throw `RdbError`. */
export function openValue(found: FoundValue): RdbValue {
  const value = readValue(inputOf(found), found.type, found.isValkey);
  const { fieldDeadlines } = found;
  if (fieldDeadlines === undefined || value.type !== "hash") return value;
  const elements = Iterator.from(value.elements).map(([name, bytes]): RdbField => {
    const deadlineMs = fieldDeadlines.get(nameOfBytes(name));
    return deadlineMs === undefined ? [name, bytes] : [name, bytes, deadlineMs];
  });
  return { type: "hash", elements, hasDeadlines: true };
}

/** The reply of TYPE for an encoded value, also for one that Flotilla cannot store. */
export function typeNameOf(type: number, body: ByteSource): string | undefined {
  if (type === RDB_TYPE.module) return readModuleId(new RdbInput(body, Number.POSITIVE_INFINITY)).name;
  return TYPE_NAMES.get(type);
}

/** Reads all of a value. */
export function largestElement(value: RdbValue): number {
  if (value.type === "string") return value.bytes.length;
  let largest = 0;
  for (const element of value.elements) {
    if (element instanceof Uint8Array) largest = Math.max(largest, element.length);
    else if ("member" in element) largest = Math.max(largest, element.member.length);
    else if ("data" in element) largest = Math.max(largest, element.data.length);
    else if ("fields" in element) {
      const size = element.fields.reduce((sum, { length }) => sum + length, 0);
      largest = Math.max(largest, size);
    } else largest = Math.max(largest, element[0].length, element[1].length);
  }
  if (value.type === "stream") value.state();
  return largest;
}

export function inputOf({ body }: FoundValue): RdbInput {
  return new RdbInput(body.range(body.offset, body.offset + body.remaining), Number.POSITIVE_INFINITY);
}

function tooLarge(what: string, bytes: number, bytesMax = LARGE_VALUE_BYTES_MAX): string {
  return `${what} has ${bytes} bytes, and the limit is ${bytesMax}`;
}
