/** Converts the values of JSON records. The functions throw `Refusal`. */

import type { CollectionType, KeyType } from "../../../protocol/key-types.ts";
import { MIN_ID, parseId, type StreamId } from "../../data/stream/id.ts";
import { utf8 } from "../../lib/bytes.ts";
import { bytesFromJson } from "../../lib/json-bytes.ts";
import { shorten } from "../../lib/printable-text.ts";
import { parseDouble } from "../../redis/arguments.ts";
import { fieldDeadlineOf } from "../../redis/rdb/hash-reader.ts";
import { checkedIdempotence } from "../../redis/rdb/stream-reader.ts";
import type {
  RdbConsumer,
  RdbEntry,
  RdbField,
  RdbGroup,
  RdbIdempotence,
  RdbStreamState,
} from "../../redis/rdb/value.ts";
import { type Collection, Refusal } from "../items.ts";
import { compact, fieldOf, membersOf } from "./json-text.ts";

const DEPTHS: Readonly<Partial<Record<KeyType, number>>> = { string: 0, json: 0, list: 1, set: 1, stream: 3 };

/** The levels of arrays or objects above the strings of a value. Most types have a list of pairs. */
export function depthOf(type: KeyType): number {
  return DEPTHS[type] ?? 2;
}

type Keeps = (value: unknown) => boolean;

export const BASE64 = /^\{\s*"base64"\s*:\s*"[^"]*"\s*\}$/;

/** Whether a parsed value is the same as its `exactValue`, which is slower. */
export function isExact(value: unknown, depth: number, type?: KeyType): boolean {
  if (typeof value === "string") return true;
  if (depth <= 0)
    return typeof (value as Fields | null)?.base64 === "string" && Object.keys(value!).length === 1;
  if (!Array.isArray(value)) return false;
  if (type === "zset" && depth === 1)
    return isExact(value[0], 0) && ["number", "string"].includes(typeof value[1]);
  if (type === "hash" && depth === 1) return isExact(value[0], 0) && isExact(value[1], 0);
  return value.every((item) => isExact(item, depth - 1, type));
}

/**
 * Parses `depth` levels of valid JSON, and makes objects arrays of pairs. Below that, a string, null or
 * `{"base64": "..."}` is parsed, and any other value becomes its text.
 */
export function exactValue(json: string, depth: number): unknown {
  if (depth > 0 && json.startsWith("["))
    return membersOf(json).map((member) => exactValue(member, depth - 1));
  if (depth > 0 && json.startsWith("{"))
    return membersOf(json)
      .map(fieldOf)
      .map(([name, value]) => [name, exactValue(value, depth - 2)]);
  return json.startsWith('"') || json === "null" || BASE64.test(json) ? JSON.parse(json) : compact(json);
}

export function bytesOf(value: unknown): Uint8Array {
  return bytesFromJson(value === null ? "null" : value) ?? unexpected("valid Unicode or base64", value);
}

/**
 * `stream`: the counters and groups of a stream, if the record has them. `keeps` selects the elements, and
 * the fields by their values.
 */
export function collectionOf(
  type: Exclude<CollectionType, "json">,
  value: unknown,
  stream: unknown,
  keeps: Keeps,
): Collection {
  const items = arrayOf(value);
  switch (type) {
    case "list":
    case "set":
      return { type, elements: items.filter(keeps).map(bytesOf) };
    case "hash": {
      const elements = items.filter((field) => !Array.isArray(field) || keeps(field[1])).map(hashFieldOf);
      return { type, elements, hasDeadlines: elements.some((field) => field.length === 3) };
    }
    case "zset": {
      const pairs = items.map(scoredOf).filter(([member]) => keeps(member));
      return {
        type,
        elements: pairs.map(([member, score]) => ({ member: bytesOf(member), score: scoreOf(score) })),
      };
    }
    case "stream":
      return streamOf(items.map(identifiedOf), stream, keeps);
    default: {
      const chunks = items
        .map(pairOf)
        .map(([at, data]) => ({ iterator: integerOf(at), data: bytesOf(data) }));
      // The last reply of SCANDUMP only ends the scan.
      return { type, elements: chunks.filter(({ iterator, data }) => iterator > 0 || data.length > 0) };
    }
  }
}

function streamOf(pairs: readonly unknown[][], stream: unknown, keeps: Keeps): Collection {
  const elements = pairs.flatMap(([id, fields]) => entryOf(id, fields, keeps) ?? []);
  const state: RdbStreamState =
    stream === undefined
      ? {
          lastId: elements.at(-1)?.id ?? MIN_ID,
          maxDeletedId: MIN_ID,
          entriesAdded: elements.length,
          groups: [],
        }
      : stateOf(stream);
  return { type: "stream", elements, state: () => state };
}

export function unexpected(what: string, found: unknown): never {
  throw new Refusal(
    `expected ${what}, but found ${found === undefined ? "nothing" : shorten(JSON.stringify(found), 40)}`,
  );
}

export function arrayOf(value: unknown): unknown[] {
  return Array.isArray(value) ? value : unexpected("an array", value);
}

function pairOf(value: unknown): unknown[] {
  return Array.isArray(value) && value.length === 2 ? value : unexpected("a pair", value);
}

/** RIOT writes an element as an object, which `exactValue` has turned into pairs. */
function namedPartsOf(element: unknown): Fields | undefined {
  return Array.isArray(element) && Array.isArray(element[0]) && element.every(Array.isArray)
    ? Object.fromEntries(element)
    : undefined;
}

/** A member and its score. */
function scoredOf(element: unknown): unknown[] {
  const parts = namedPartsOf(element);
  if (parts === undefined) return pairOf(element);
  const isKnown = "value" in parts && "score" in parts && Object.keys(parts).length === 2;
  return isKnown
    ? [parts.value, parts.score]
    : unexpected('the fields "value" and "score"', Object.keys(parts));
}

/** The id of a stream entry, and its fields. */
function identifiedOf(element: unknown): unknown[] {
  const parts = namedPartsOf(element);
  if (parts === undefined) return pairOf(element);
  const { id, body } = parts;
  return typeof body === "string" && isObjectText(body)
    ? [id, exactValue(body, 2)]
    : unexpected('the fields "id" and "body"', Object.keys(parts));
}

/** A string of the file may look like the start of an object too. */
function isObjectText(text: string): boolean {
  try {
    return text.startsWith("{") && typeof JSON.parse(text) === "object";
  } catch {
    return false;
  }
}

/** A pair, which the deadline of the field may follow. */
function hashFieldOf(value: unknown): RdbField {
  const hasDeadline = Array.isArray(value) && value.length === 3;
  const [name, text, deadlineMs] = hasDeadline ? value : pairOf(value);
  if (!hasDeadline) return [bytesOf(name), bytesOf(text)];
  return [bytesOf(name), bytesOf(text), fieldDeadlineOf(integerOf(deadlineMs))];
}

function scoreOf(score: unknown): number {
  return typeof score === "number" ? score : (parseDouble(bytesOf(score)) ?? unexpected("a score", score));
}

/**
 * Builds a stream entry from the fields whose values `keeps` accepts. Returns `undefined` if none is left.
 */
function entryOf(id: unknown, value: unknown, keeps: Keeps): RdbEntry | undefined {
  const all = arrayOf(value).flat();
  if (all.length === 0 || all.length % 2 === 1) unexpected("fields and their values", value);
  const fields = all.filter((_, at) => keeps(all[at % 2 === 0 ? at + 1 : at]));
  return fields.length === 0 ? undefined : { id: idOf(id), fields: fields.map(bytesOf) };
}

type Fields = Readonly<Record<string, unknown>>;

function stateOf(value: unknown): RdbStreamState {
  const { lastId, maxDeletedId, entriesAdded, groups, idempotence } = fieldsOf(value);
  return {
    lastId: idOf(lastId),
    maxDeletedId: idOf(maxDeletedId),
    entriesAdded: integerOf(entriesAdded),
    groups: listOf(groups).map(groupOf),
    idempotence: idempotence === undefined ? undefined : idempotenceOf(fieldsOf(idempotence)),
  };
}

function idempotenceOf(fields: Fields): RdbIdempotence | undefined {
  return checkedIdempotence({
    durationSeconds: integerOf(fields.durationSeconds),
    recordsMax: integerOf(fields.recordsMax),
    added: integerOf(fields.added),
    duplicates: integerOf(fields.duplicates),
    producers: listOf(fields.producers).map(({ name, records }) => ({
      name: bytesOf(name),
      records: listOf(records).map((record) => ({ name: bytesOf(record.name), id: idOf(record.id) })),
    })),
  });
}

function groupOf({ name, lastId, entriesRead, consumers }: Fields): RdbGroup {
  return {
    name: bytesOf(name),
    lastId: idOf(lastId),
    entriesRead: integerOf(entriesRead, -1),
    consumers: listOf(consumers).map(consumerOf),
  };
}

function consumerOf({ name, seenMs, activeMs, pending }: Fields): RdbConsumer {
  return {
    name: bytesOf(name),
    seenMs: integerOf(seenMs),
    activeMs: integerOf(activeMs, -1),
    pending: listOf(pending).map(({ id, deliveredMs, deliveries }) => ({
      id: idOf(id),
      deliveredMs: integerOf(deliveredMs),
      deliveries: integerOf(deliveries),
    })),
  };
}

function fieldsOf(value: unknown): Fields {
  return typeof value === "object" && value !== null ? (value as Fields) : unexpected("an object", value);
}

const listOf = (value: unknown): Fields[] => arrayOf(value).map(fieldsOf);

function idOf(value: unknown): StreamId {
  return (typeof value === "string" ? parseId(utf8(value)) : undefined) ?? unexpected("a stream id", value);
}

export function integerOf(value: unknown, min = 0): number {
  if (typeof value === "string" && /^\d{1,15}$/.test(value)) return Number(value);
  return Number.isSafeInteger(value) && (value as number) >= min
    ? (value as number)
    : unexpected("a whole number", value);
}
