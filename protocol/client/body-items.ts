/** The items from which `arrayBody` builds the body of a request. */

import type { ByteWriter, CborReader } from "../cbor.ts";
import { decodeObject, encodeObject } from "../cbor-object.ts";
import type { KeyspaceId, NodeId, ShardId } from "../ids.ts";
import type { Schema } from "../schema.ts";
import type { Consistency, QuorumLevel } from "./data-messages.ts";
import {
  decodeConsistency,
  decodeKey,
  decodeKeyspaceId,
  decodeNode,
  decodeQuorumLevel,
  decodeShard,
  encodeConsistency,
  encodeKey,
  encodeQuorumLevel,
  expectItems,
} from "./request-fields.ts";

/** The codec of one CBOR item. Both methods may throw `ProtocolError` (TOO_LARGE, BAD_REQUEST). */
export interface Item<T> {
  encode(writer: ByteWriter, value: T): void;
  decode(reader: CborReader): T;
  /** Whether the value is a byte string, which counts toward the memory of a waiting request. */
  readonly isBytes?: boolean;
}

export const BOOL: Item<boolean> = {
  encode: (writer, value) => writer.bool(value),
  decode: (reader) => reader.bool(),
};
export const UINT: Item<number> = {
  encode: (writer, value) => writer.uint(value),
  decode: (reader) => reader.uint(),
};
export const TEXT: Item<string> = {
  encode: (writer, value) => writer.text(value),
  decode: (reader) => reader.text(),
};
export const BYTES: Item<Uint8Array> = {
  encode: (writer, value) => writer.bytes(value),
  decode: (reader) => reader.bytes(),
  isBytes: true,
};
export const KEY: Item<Uint8Array> = { encode: encodeKey, decode: decodeKey, isBytes: true };
export const NODE: Item<NodeId> = { encode: TEXT.encode, decode: decodeNode };
export const SHARD: Item<ShardId> = { encode: UINT.encode, decode: decodeShard };
export const KEYSPACE: Item<KeyspaceId> = { encode: UINT.encode, decode: decodeKeyspaceId };
export const CONSISTENCY: Item<Consistency> = { encode: encodeConsistency, decode: decodeConsistency };
export const QUORUM_LEVEL: Item<QuorumLevel> = { encode: encodeQuorumLevel, decode: decodeQuorumLevel };

/** The item, or null for `undefined`. */
export function orNil<T>(item: Item<T>): Item<T | undefined> {
  return {
    ...item,
    encode: (writer, value) => (value === undefined ? writer.nil() : item.encode(writer, value)),
    decode: (reader) => (reader.takeNil() ? undefined : item.decode(reader)),
  };
}

/** One of `values`, sent as its position, so new values go at the end. `what` names the item in errors. */
export function choice<const T extends string>(what: string, values: readonly T[]): Item<T> {
  return {
    encode: (writer, value) => writer.uint(values.indexOf(value)),
    decode(reader) {
      const position = reader.uint();
      return values[position] ?? reader.refuse(`${what} ${position}`);
    },
  };
}

/** An array. The decoder refuses more than `max` items, and calls them `what` in the error. */
export function listOf<T>(item: Item<T>, max: number, what: string): Item<readonly T[]> {
  return {
    encode(writer, values) {
      writer.arrayHeader(values.length);
      for (const value of values) item.encode(writer, value);
    },
    decode(reader) {
      const count = reader.arrayHeader();
      if (count < 0 || count > max) reader.refuse(`${count} ${what}`);
      const values: T[] = [];
      while (values.length < count) values.push(item.decode(reader));
      return values;
    },
  };
}

export type ValueOf<I extends Item<unknown>> = ReturnType<I["decode"]>;
export type Items = Readonly<Record<string, Item<unknown>>>;
export type FieldsOf<I extends Items> = { readonly [Name in keyof I]: ValueOf<I[Name]> };

/**
 * An array of these items. Their order is the wire format. The decoder adds `kind`, if there is one, to its
 * result.
 */
export function tupleOf<I extends Items>(items: I, kind?: string): Item<FieldsOf<I>> {
  const entries = Object.entries(items);
  return {
    encode(writer, value) {
      writer.arrayHeader(entries.length);
      for (const [name, item] of entries) item.encode(writer, value[name]);
    },
    decode(reader) {
      expectItems(reader, entries.length);
      const value: Record<string, unknown> = kind === undefined ? {} : { kind };
      for (const [name, item] of entries) value[name] = item.decode(reader);
      return value as FieldsOf<I>;
    },
  };
}

type UnionOf<Kinds extends Readonly<Record<string, Items>>> = {
  [Kind in keyof Kinds]: { readonly kind: Kind } & FieldsOf<Kinds[Kind]>;
}[keyof Kinds];

/**
 * A pair of the position of a kind and a `tupleOf` its items, so new kinds go at the end. `what` names the
 * item in errors.
 */
export function unionOf<Kinds extends Readonly<Record<string, Items>>>(
  what: string,
  kinds: Kinds,
): Item<UnionOf<Kinds>> {
  const name = choice(what, Object.keys(kinds));
  const tuples = new Map(Object.entries(kinds).map(([kind, items]) => [kind, tupleOf(items, kind)]));
  return {
    encode(writer, value) {
      writer.arrayHeader(2);
      name.encode(writer, value.kind as string);
      tuples.get(value.kind as string)!.encode(writer, value);
    },
    decode(reader) {
      expectItems(reader, 2);
      return tuples.get(name.decode(reader))!.decode(reader) as UnionOf<Kinds>;
    },
  };
}

/** A CBOR map inside a byte string. `name` begins the path of a wrong field in errors. */
export function encodedObject<T>(schema: Schema<T>, name: string): Item<T> {
  return {
    encode: (writer, value) => writer.bytes(encodeObject(value)),
    decode: (reader) => schema(decodeObject(reader.bytes()), name),
  };
}
