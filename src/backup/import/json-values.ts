/** The values of JSON records. All functions take the text of valid JSON, and throw `Refusal`. */
import { MIN_ID, parseId, type StreamId } from "../../data/stream/id.ts";
import { utf8 } from "../../lib/bytes.ts";
import { bytesFromJson } from "../../lib/json-bytes.ts";
import { shorten } from "../../lib/printable-text.ts";
import { parseDouble } from "../../redis/arguments.ts";
import type { RdbConsumer, RdbEntry, RdbGroup, RdbStreamState } from "../../redis/rdb/value.ts";
import { type Collection, Refusal } from "../items.ts";
import { compact, fieldOf, membersOf } from "./json-text.ts";

export const COLLECTION_TYPES: readonly string[] = ["list", "set", "hash", "zset", "stream"];

const BASE64 = /^\{\s*"base64"\s*:\s*"[^"]*"\s*\}$/;

/** A string is its text, and `{"base64": "..."}` its bytes. Any other value is stored as JSON. */
export function bytesOf(json: string): Uint8Array {
  if (!json.startsWith('"') && !BASE64.test(json)) return utf8(compact(json));
  return decoded(JSON.parse(json));
}

/** `stateJson`: the counters and groups of a stream, if the record has them. */
export function collectionOf(type: string, json: string, stateJson: string | undefined): Collection {
  if (type === "list" || type === "set") return { type, elements: arrayOf(json).map(bytesOf) };
  const pairs = pairsOf(json);
  if (type === "hash")
    return { type, elements: pairs.map(([field, value]) => [bytesOf(field), bytesOf(value)]) };
  if (type === "zset") {
    const elements = pairs.map(([member, score]) => ({
      member: bytesOf(member),
      score: parseDouble(bytesOf(score)) ?? unexpected("a score", score),
    }));
    return { type, elements };
  }
  const elements = pairs.map(([id, fields]) => entryOf(id, fields));
  const state: RdbStreamState =
    stateJson === undefined
      ? {
          lastId: elements.at(-1)?.id ?? MIN_ID,
          maxDeletedId: MIN_ID,
          entriesAdded: elements.length,
          groups: [],
        }
      : stateOf(JSON.parse(stateJson));
  return { type: "stream", elements, state: () => state };
}

export function unexpected(what: string, json: string | undefined): never {
  throw new Refusal(`expected ${what}, but found ${json === undefined ? "nothing" : shorten(json, 40)}`);
}

export function arrayOf(json: string): string[] {
  return json.startsWith("[") ? membersOf(json) : unexpected("an array", json);
}

function decoded(value: unknown): Uint8Array {
  return bytesFromJson(value) ?? unexpected("valid Unicode or base64", JSON.stringify(value));
}

/** An object, or an array of pairs. */
function pairsOf(json: string): (readonly [string, string])[] {
  if (json.startsWith("{"))
    return membersOf(json)
      .map(fieldOf)
      .map(([name, value]) => [JSON.stringify(name), value]);
  return arrayOf(json).map((member) => {
    const pair = arrayOf(member);
    return pair.length === 2 ? (pair as [string, string]) : unexpected("a pair", member);
  });
}

function entryOf(id: string, json: string): RdbEntry {
  const fields = json.startsWith("{") ? pairsOf(json).flat() : arrayOf(json);
  if (fields.length === 0 || fields.length % 2 === 1) unexpected("fields and their values", json);
  return { id: idOf(JSON.parse(id)), fields: fields.map(bytesOf) };
}

type Fields = Readonly<Record<string, unknown>>;

function stateOf(value: unknown): RdbStreamState {
  const { lastId, maxDeletedId, entriesAdded, groups } = fieldsOf(value);
  return {
    lastId: idOf(lastId),
    maxDeletedId: idOf(maxDeletedId),
    entriesAdded: integerOf(entriesAdded),
    groups: listOf(groups).map(groupOf),
  };
}

function groupOf({ name, lastId, entriesRead, consumers }: Fields): RdbGroup {
  return {
    name: decoded(name),
    lastId: idOf(lastId),
    entriesRead: integerOf(entriesRead, -1),
    consumers: listOf(consumers).map(consumerOf),
  };
}

function consumerOf({ name, seenMs, activeMs, pending }: Fields): RdbConsumer {
  return {
    name: decoded(name),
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
  return typeof value === "object" && value !== null
    ? (value as Fields)
    : unexpected("an object", JSON.stringify(value));
}

function listOf(value: unknown): Fields[] {
  return Array.isArray(value) ? value.map(fieldsOf) : unexpected("an array", JSON.stringify(value));
}

function idOf(value: unknown): StreamId {
  return (
    (typeof value === "string" ? parseId(utf8(value)) : undefined) ??
    unexpected("a stream id", JSON.stringify(value))
  );
}

export function integerOf(value: unknown, min = 0): number {
  return Number.isSafeInteger(value) && (value as number) >= min
    ? (value as number)
    : unexpected("a whole number", JSON.stringify(value));
}
