/** Converts between the forms of a value. */

import { KEY_TYPE_ROWS, type KeyType, type ModuleType } from "../../protocol/key-types.ts";
import { FIXED_LIMITS, HIGHEST_LIMITS, remedyFor } from "../../protocol/step-limits.ts";
import { utf8 } from "../lib/bytes.ts";
import { CHUNK_CODECS } from "../redis/rdb/chunk-codecs.ts";
import { bodyOf, isOfValkey } from "../redis/rdb/dump-payload.ts";
import { LARGE_TYPES } from "../redis/rdb/found-value.ts";
import { RdbInput } from "../redis/rdb/primitives.ts";
import { type RdbEntry, type RdbField, type RdbValue, TYPE_NAMES } from "../redis/rdb/value.ts";
import { readValue } from "../redis/rdb/value-reader.ts";
import { type Collection, type Payload, Refusal, type Value } from "./items.ts";

export type ElementOf<Type extends Collection> =
  Type["elements"] extends Iterable<infer Element> ? Element : never;

/** A part of a collection that is in memory, and fits into one request. */
export type Chunk = WithArray<Collection> & { readonly bytes: number; readonly isLast: boolean };
type WithArray<Type> = Type extends Collection
  ? Omit<Type, "elements"> & { readonly elements: readonly ElementOf<Type>[] }
  : never;

/** How a command adds the elements of a collection to a key. */
export interface Addition {
  readonly command: string;
  /** For each element, the arguments that follow the key. */
  readonly items: Iterable<readonly Uint8Array[]>;
  /** Whether sending the command a second time leaves the collection unchanged. */
  readonly isRepeatable: boolean;
}

const CHUNK_BYTES = 1024 * 1024;
const CHUNK_ELEMENTS = 5000;

/** Throws `Refusal` or `RdbError` for a damaged payload, also while the elements are read. */
export function unpack({ payload }: Payload): RdbValue {
  const source = bodyOf(payload);
  if (source === undefined) throw new Refusal("the version or the checksum of the payload is wrong");
  return readValue(new RdbInput(source, Number.POSITIVE_INFINITY), source.byte(), isOfValkey(payload));
}

/** Reads only the first byte of the common encodings. */
export function typeOfPayload(value: Payload): KeyType {
  const name = TYPE_NAMES.get(value.payload[0]!);
  return name === undefined || name === "array" ? unpack(value).type : (name as KeyType);
}

/** `value` must be a collection. */
export function partsOf(value: Value): Iterable<Collection> | AsyncIterable<Collection> {
  if (value.type === "parts") return value.parts;
  return [(value.type === "payload" ? unpack(value) : value) as Collection];
}

/** Cuts or joins the parts of a collection into chunks. Only the last one of a stream has a valid `state`. */
export async function* chunksOf(value: Value, limits = HIGHEST_LIMITS): AsyncGenerator<Chunk, void> {
  let elements: ElementOf<Collection>[] = [];
  let bytes = 0;
  const chunk = (type: Collection["type"], isLast: boolean): Chunk => {
    const hasDeadlines = type === "hash" && (elements as RdbField[]).some((field) => field[2] !== undefined);
    return { type, elements, bytes, isLast, hasDeadlines } as Chunk;
  };
  let last: Collection | undefined;
  for await (const part of partsOf(value)) {
    last = part;
    for (const element of part.elements) {
      const size = sizeOf(element, LARGE_TYPES.has(part.type) ? limits : FIXED_LIMITS);
      if (elements.length === CHUNK_ELEMENTS || (elements.length > 0 && bytes + size > CHUNK_BYTES)) {
        yield chunk(part.type, false);
        elements = [];
        bytes = 0;
      }
      elements.push(element);
      bytes += size;
    }
  }
  if (last?.type === "stream") {
    const state = last.state();
    yield { type: "stream", elements: elements as RdbEntry[], state: () => state, bytes, isLast: true };
  } else if (last !== undefined && (elements.length > 0 || KEY_TYPE_ROWS[last.type].survivesEmpty))
    yield chunk(last.type, true);
  else throw new Refusal("the collection is empty");
}

/**
 * Leaves out the deadlines of hash fields. A stream needs a command for each entry, so it has no `Addition`.
 */
export function additionOf(value: Exclude<Collection, { type: "stream" | ModuleType }>): Addition {
  switch (value.type) {
    case "list":
      return addition("RPUSH", false, value.elements, (element) => [element]);
    case "set":
      return addition("SADD", true, value.elements, (member) => [member]);
    case "hash":
      return addition("HSET", true, value.elements, ([field, bytes]) => [field, bytes]);
    case "zset":
      return addition("ZADD", true, value.elements, ({ member, score }) => [utf8(scoreText(score)), member]);
  }
}

/**
 * The commands that create a value of a module type. Only the one with a header is not repeatable.
 */
export function* loadingCommands(
  key: Uint8Array,
  value: Extract<Collection, { type: ModuleType }>,
): Generator<Uint8Array[], void> {
  if (value.type === "json") {
    for (const text of value.elements) yield [utf8("JSON.SET"), key, utf8("$"), text];
    return;
  }
  const { loadCommand } = CHUNK_CODECS[value.type];
  const head =
    loadCommand === undefined
      ? [utf8("LOADCHUNK"), key, utf8(KEY_TYPE_ROWS[value.type].redisName)]
      : [utf8(loadCommand), key];
  for (const { iterator, data } of value.elements) yield [...head, utf8(`${iterator}`), data];
}

function addition<Element>(
  command: string,
  isRepeatable: boolean,
  elements: Iterable<Element>,
  argumentsOf: (element: Element) => readonly Uint8Array[],
): Addition {
  return { command, isRepeatable, items: Iterator.from(elements).map(argumentsOf) };
}

/** A score as ZADD takes it. */
export const scoreText = (score: number): string =>
  Object.is(score, -0) ? "-0" : String(score).replace("Infinity", "inf");

/** Throws `Refusal` above the limit of a value. */
export function checkedSize({ length }: Uint8Array, what: string, limits = FIXED_LIMITS): number {
  if (length <= limits.bulkBytesMax) return length;
  throw new Refusal(
    `${what} has ${length} bytes, and the limit is ${limits.bulkBytesMax}${remedyFor(length, limits)}`,
  );
}

function sizeOf(element: ElementOf<Collection>, limits = FIXED_LIMITS): number {
  if (element instanceof Uint8Array) return checkedSize(element, "an element", limits);
  if ("member" in element) return sizeOf(element.member);
  if ("data" in element) return sizeOf(element.data);
  if (!("fields" in element)) return 2 + sizeOf(element[0]) + sizeOf(element[1], limits);
  let sum = 0;
  for (const bytes of element.fields) sum += 1 + sizeOf(bytes);
  return sum;
}
