/**
 * A vector set keeps its elements in rows, which are numbered without gaps: the last row takes the place of a
 * removed one. It stores no graph. The hashes let a node tell which rows differ from those that it has in
 * memory (`src/search/vector/set-codes.ts`), whichever state of the key it has read those from.
 *
 *     state   = header, u32 rows, u32 rows with attributes
 *     header  = u8 quantization, u16 M, u32 dimensions, u32 dimensions before REDUCE or 0
 *     element = u32 length of the name, u32 length of the attributes, vector, name, attributes
 *
 * | key in the tree | value |
 * |---|---|
 * | 0, name | u32 row |
 * | 1, u32 span | u48 sum of the hashes of the span's `SPAN_ROWS` rows |
 * | 2, u32 row, u48 hash of the row | element |
 */
import { readUint, writeUint } from "../../lib/big-endian.ts";
import { concatBytes } from "../../lib/bytes.ts";
import { xxh64 } from "../../lib/hash.ts";
import { Collection } from "../collection.ts";
import type { EventName } from "../events.ts";
import type { Transaction } from "../transaction.ts";
import type { Cursor } from "../tree/cursor.ts";
import { QUANTIZATIONS, type Shape, vectorBytesOf } from "./vectors.ts";

export const DIMENSIONS_MAX = 65_536;
export const [LINKS_MIN, DEFAULT_LINKS, LINKS_MAX] = [4, 16, 4096];
/** With these limits, an element fits into one argument of LOADCHUNK. */
export const [NAME_BYTES_MAX, ATTRIBUTES_BYTES_MAX] = [1024 * 1024, 4 * 1024 * 1024];
export const HEADER_BYTES = 11;
export const SPAN_ROWS = 1024;

const [NAMES, SPANS, ROWS] = [0, 1, 2];
const HASH_BYTES = 6;
const HASHES = 2 ** (8 * HASH_BYTES);
const LENGTHS_BYTES = 8;

export interface Settings extends Shape {
  /** The option M. */
  readonly links: number;
  /** The dimensions of the vectors that clients send, if REDUCE projects them, and otherwise 0. */
  readonly inputDimensions: number;
}

export interface Element {
  readonly name: Uint8Array;
  readonly vector: Uint8Array;
  /** Empty if the element has none. */
  readonly attributes: Uint8Array;
}

export class VectorSet {
  readonly collection: Collection;
  readonly settings: Settings;
  size = 0;
  withAttributes = 0;

  private constructor(collection: Collection, settings: Settings) {
    this.collection = collection;
    this.settings = settings;
  }

  /** Returns `undefined` if the key is missing. Throws `DataError` (WRONG_TYPE) if it has another type. */
  static open(transaction: Transaction, key: Uint8Array): VectorSet | undefined {
    const collection = Collection.open(transaction, key, "vectorset");
    if (collection === undefined) return undefined;
    const set = new VectorSet(collection, decodeSettings(collection.state)!);
    set.size = readUint(collection.state, HEADER_BYTES, 4);
    set.withAttributes = readUint(collection.state, HEADER_BYTES + 4, 4);
    return set;
  }

  static create(transaction: Transaction, key: Uint8Array, settings: Settings, deadline = 0): VectorSet {
    return new VectorSet(Collection.create(transaction, key, "vectorset", deadline), settings);
  }

  rowOf(name: Uint8Array): number | undefined {
    const value = this.collection.tree.get(nameKey(name));
    return value && readUint(value, 0, 4);
  }

  find(name: Uint8Array): Element | undefined {
    const row = this.rowOf(name);
    return row === undefined ? undefined : this.at(row);
  }

  at(row: number): Element {
    return decodeElement(this.collection.tree.valueAt(this.#rankOf(row)), this.settings)!;
  }

  /** The values of the cursor are encoded elements, and `hashAt` reads its keys. */
  rows(from: number, to: number): Cursor {
    return this.collection.tree.range(this.#rankOf(from), this.#rankOf(to));
  }

  hashOfSpan(span: number): number {
    const value = this.collection.tree.get(numberKey(SPANS, span));
    return value === undefined ? 0 : readUint(value, 0, HASH_BYTES);
  }

  /** The number of names that are less than `name`, or also equal to it. */
  rankOfName(name: Uint8Array, includesEqual: boolean): number {
    const { tree } = this.collection;
    return tree.rankOf(nameKey(name)) + Number(includesEqual && tree.has(nameKey(name)));
  }

  /** The names with these ranks are the keys of the cursor, after their first byte. */
  names(from: number, to: number): Cursor {
    return this.collection.tree.range(from, to);
  }

  /** Adds an element, or replaces the one with its name. Returns whether it is new. */
  set(element: Element): boolean {
    const row = this.rowOf(element.name);
    if (row !== undefined) this.#takeRow(row);
    this.#putRow(row ?? this.size, element, row === undefined);
    return row === undefined;
  }

  /** Returns whether the element existed. */
  remove(name: Uint8Array): boolean {
    const row = this.rowOf(name);
    if (row === undefined) return false;
    const last = this.size - 1;
    this.collection.tree.delete(nameKey(name));
    this.#takeRow(row);
    if (row < last) this.#putRow(row, this.#takeRow(last), true);
    return true;
  }

  save(event: EventName): void {
    const state = new Uint8Array(HEADER_BYTES + 8);
    state.set(encodeSettings(this.settings));
    writeUint(state, writeUint(state, HEADER_BYTES, 4, this.size), 4, this.withAttributes);
    this.collection.state = state;
    this.collection.save(event);
  }

  #rankOf(row: number): number {
    return this.collection.tree.size - this.size + row;
  }

  #putRow(row: number, element: Element, isNewPlace: boolean): void {
    const { tree } = this.collection;
    const encoded = encodeElement(element);
    const hash = Number(BigInt.asUintN(8 * HASH_BYTES, xxh64(encoded, BigInt(row))));
    if (isNewPlace) tree.set(nameKey(element.name), bytesOf(row, 4));
    tree.set(concatBytes([numberKey(ROWS, row), bytesOf(hash, HASH_BYTES)]), encoded, row === this.size);
    this.#count(row, element, hash, 1);
  }

  /** Leaves the name in the tree. */
  #takeRow(row: number): Element {
    const { tree } = this.collection;
    const rank = tree.rankOf(numberKey(ROWS, row));
    const cursor = tree.range(rank, rank + 1);
    cursor.next();
    const [element, hash] = [decodeElement(cursor.value(), this.settings)!, hashAt(cursor)];
    tree.removeRange(rank, rank + 1);
    this.#count(row, element, hash, -1);
    return element;
  }

  #count(row: number, { attributes }: Element, hash: number, change: 1 | -1): void {
    const { tree } = this.collection;
    const span = Math.floor(row / SPAN_ROWS);
    const sum = (this.hashOfSpan(span) + change * hash + HASHES) % HASHES;
    if (sum === 0) tree.delete(numberKey(SPANS, span));
    else tree.set(numberKey(SPANS, span), bytesOf(sum, HASH_BYTES));
    this.size += change;
    if (attributes.length > 0) this.withAttributes += change;
  }
}

/** The hash of the current row of `VectorSet.rows`. */
export function hashAt(rows: Cursor): number {
  return readUint(rows.key(), 5, HASH_BYTES);
}

export function encodeSettings({ quantization, links, dimensions, inputDimensions }: Settings): Uint8Array {
  const header = new Uint8Array(HEADER_BYTES);
  header[0] = QUANTIZATIONS.indexOf(quantization);
  writeUint(header, 1, 2, links);
  writeUint(header, 3, 4, dimensions);
  writeUint(header, 7, 4, inputDimensions);
  return header;
}

/** Reads the header with which `bytes` begin. Returns `undefined` if it is invalid. */
export function decodeSettings(bytes: Uint8Array): Settings | undefined {
  if (bytes.length < HEADER_BYTES) return undefined;
  const settings = {
    quantization: QUANTIZATIONS[bytes[0]!]!,
    links: readUint(bytes, 1, 2),
    dimensions: readUint(bytes, 3, 4),
    inputDimensions: readUint(bytes, 7, 4),
  };
  return areValid(settings) ? settings : undefined;
}

export function areValid({ quantization, links, dimensions, inputDimensions }: Settings): boolean {
  const sent = inputDimensions || dimensions;
  const hasLinks = links >= LINKS_MIN && links <= LINKS_MAX;
  return (
    quantization !== undefined && hasLinks && dimensions >= 1 && dimensions <= sent && sent <= DIMENSIONS_MAX
  );
}

export function encodeElement({ name, vector, attributes }: Element): Uint8Array {
  return concatBytes([bytesOf(name.length, 4), bytesOf(attributes.length, 4), vector, name, attributes]);
}

/** Returns views of the element with which `bytes` begin, or `undefined` if it is cut off. */
export function decodeElement(bytes: Uint8Array, shape: Shape): Element | undefined {
  const nameAt = LENGTHS_BYTES + vectorBytesOf(shape);
  if (bytes.length < nameAt) return undefined;
  const attributesAt = nameAt + readUint(bytes, 0, 4);
  const end = attributesAt + readUint(bytes, 4, 4);
  if (bytes.length < end) return undefined;
  return {
    vector: bytes.subarray(LENGTHS_BYTES, nameAt),
    name: bytes.subarray(nameAt, attributesAt),
    attributes: bytes.subarray(attributesAt, end),
  };
}

export function encodedBytesOf({ name, vector, attributes }: Element): number {
  return LENGTHS_BYTES + vector.length + name.length + attributes.length;
}

/** Why the element cannot be stored, or `undefined` if it can. */
export function excessOf({ name, attributes }: Element): string | undefined {
  if (name.length > NAME_BYTES_MAX)
    return `an element of a vector set may have at most ${NAME_BYTES_MAX} bytes`;
  if (attributes.length <= ATTRIBUTES_BYTES_MAX) return undefined;
  return `the attributes of an element may have at most ${ATTRIBUTES_BYTES_MAX} bytes`;
}

function nameKey(name: Uint8Array): Uint8Array {
  return concatBytes([Uint8Array.of(NAMES), name]);
}

function numberKey(prefix: number, number: number): Uint8Array {
  return bytesOf(prefix * 2 ** 32 + number, 5);
}

function bytesOf(number: number, length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  writeUint(bytes, 0, length, number);
  return bytes;
}
