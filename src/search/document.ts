/** Reads the values of a hash or a JSON document, for its index and for replies. */
import { typeOf } from "../data/collection-header.ts";
import { firstDeadlineOf } from "../data/field-expiry.ts";
import { type Hash, openHash } from "../data/hash.ts";
import { openDocument } from "../data/json/document.ts";
import { select } from "../data/json/select.ts";
import {
  bytesOf,
  contentOf,
  firstChild,
  isTrue,
  kindOf,
  nextSibling,
  type Value,
} from "../data/json/text.ts";
import type { Transaction } from "../data/transaction.ts";
import type { Work } from "../data/work-meter.ts";
import { bytesOfName, nameOfBytes } from "../lib/bytes.ts";
import type { Charge } from "../time/time-budget.ts";
import { NUMBER_MARK } from "./aggregate/values.ts";
import { type Definition, type Field, KEY_SOURCE, type Source } from "./definition.ts";
import { shown } from "./errors.ts";
import { blobBytesOf, blobOf } from "./vector/space.ts";
import { numberOf, placeOf } from "./words.ts";

/** The most bytes that the indexed values of one document may have. */
export const INDEXED_BYTES_MAX = 8 * 1024 * 1024;
/**
 * Limits on evaluating the paths of one JSON document. They count work instead of time, so that all replicas
 * index the same documents.
 */
const PATH_WORK = {
  bytesMax: 256 * 1024 * 1024,
  bytesPerStep: 64,
  vectorBytes: 512,
  heldBytesMax: 32 * 1024 * 1024,
} as const;
const BYTES_PER_US = 1024;
const STEP_BYTES_MAX = 32 * 1024;
const PARSED_BYTE_WORK = 4;
/** A low estimate of the time to read a document. */
export const DOCUMENT_US = 2;

const ROOT_NAME = bytesOfName("$");
const [OPENING, COMMA, CLOSING] = [bytesOfName("["), bytesOfName(","), bytesOfName("]")];
const MARK = bytesOfName(NUMBER_MARK);
const [ZERO, ONE] = [bytesOfName("0"), bytesOfName("1")];

/** Why a document is not indexed. */
export class InvalidDocument extends Error {
  override readonly name = "InvalidDocument";
}

/**
 * For a document that fails the filter, but may pass it when a field expires. Its row keeps that deadline.
 */
export const EXCLUDED = new InvalidDocument("the filter excludes the document");

/** Its bytes are borrowed until the next use of the transaction. Methods may throw `InvalidDocument`. */
export interface Document {
  readonly revision: number;
  /** The log time at which the key or one of its fields expires next, or 0 for never. */
  readonly deadline: number;
  readonly hasExpiringFields?: boolean;
  /**
   * The numbers of the numeric and sortable fields whose `replyValue` is not their first value, as far as
   * `valuesOf` has read them. That is so for a JSON array, a boolean, and a null that other values follow.
   */
  readonly irregularFields?: ReadonlySet<number> | undefined;
  /** The values to index. Only a JSON document can have several. A vector is a blob of its field's type. */
  valuesOf(field: Field): readonly Uint8Array[];
  /** The value for a reply. */
  replyValue(source: Source): Uint8Array | undefined;
  /** The whole content, as the names and values of a reply. */
  entries(): Iterable<readonly [name: Uint8Array, value: Uint8Array, ...rest: unknown[]]>;
}

/** Returns `undefined` if the key is missing, or has another type. */
export function readDocument(
  transaction: Transaction,
  key: Uint8Array,
  type: Definition["type"],
  charge: Charge,
): Document | undefined {
  const entry = transaction.get(key);
  if (entry === undefined || typeOf(entry) !== type) return undefined;
  const { revision } = entry;
  const deadline = firstDeadlineOf(entry);
  if (type === "json")
    return new JsonDocument(key, openDocument(transaction, key)!.root, revision, deadline, charge);
  const hash = openHash(transaction, key)!;
  return new HashDocument(
    key,
    hash,
    revision,
    deadline > transaction.expiredMs ? deadline : hash.nextDeadline,
  );
}

class HashDocument implements Document {
  readonly revision: number;
  readonly deadline: number;
  readonly #key: Uint8Array;
  readonly #hash: Hash;

  constructor(key: Uint8Array, hash: Hash, revision: number, deadline: number) {
    this.#key = key;
    this.#hash = hash;
    this.revision = revision;
    this.deadline = deadline;
  }

  get hasExpiringFields(): boolean {
    return this.#hash.hasDeadlines;
  }

  valuesOf(field: Field): readonly Uint8Array[] {
    const value = this.replyValue(field);
    if (field.space !== undefined && value !== undefined && value.length !== blobBytesOf(field.space))
      throw new InvalidDocument(
        `Could not add vector with blob size ${value.length} (expected size ${blobBytesOf(field.space)})`,
      );
    return value === undefined ? [] : [value];
  }

  replyValue(source: Source): Uint8Array | undefined {
    return source === KEY_SOURCE ? this.#key : this.#hash.get(source.bytes);
  }

  entries(): ReturnType<Document["entries"]> {
    return this.#hash.entries();
  }
}

class JsonDocument implements Document, Work {
  readonly revision: number;
  readonly deadline: number;
  irregularFields: Set<number> | undefined;
  readonly #key: Uint8Array;
  readonly #root: Value;
  readonly #chargeTime: Charge;
  #workBytes = 0;
  #heldBytes = 0;

  constructor(key: Uint8Array, root: Value, revision: number, deadline: number, charge: Charge) {
    this.#key = key;
    this.#root = root;
    this.revision = revision;
    this.deadline = deadline;
    this.#chargeTime = charge;
  }

  valuesOf(field: Field): readonly Uint8Array[] {
    const { type, path, identifier } = field;
    if (type === "VECTOR")
      return select(path!, this.#root, this).flatMap((match) => this.#blobsIn(match, field));
    const values: Uint8Array[] = [];
    const add = (value: Value): void => {
      const kind = kindOf(value);
      if (kind === "null") return;
      const fits = type === "NUMERIC" ? kind === "number" : kind === "string";
      if (!fits && !(type === "TAG" && kind === "boolean"))
        throw new InvalidDocument(`Invalid JSON type: ${shown(identifier)} has the type ${kind}`);
      this.hold(2 * PATH_WORK.bytesPerStep);
      values.push(kind === "string" ? contentOf(value, this) : bytesOf(value));
    };
    const matches = select(path!, this.#root, this);
    if ((type === "NUMERIC" || field.flags.has("SORTABLE")) && isIrregular(matches))
      this.irregularFields = (this.irregularFields ?? new Set()).add(field.number);
    for (const match of matches) {
      if (kindOf(match) !== "array") add(match);
      else
        for (let item = firstChild(match, this); item !== undefined; item = nextSibling(item, this))
          add(item);
    }
    return values;
  }

  replyValue(source: Source): Uint8Array | undefined {
    if (source === KEY_SOURCE) return this.#key;
    const values = select(source.path!, this.#root, this);
    if (source.selectsAll) return this.#arrayOf(values);
    const [value] = values;
    const kind = value === undefined ? "null" : kindOf(value);
    if (kind === "null") return undefined;
    if (kind === "string") return contentOf(value!, this);
    const text = kind !== "boolean" ? bytesOf(value!) : isTrue(value!) ? ONE : ZERO;
    return source.marksNumbers && (kind === "boolean" || kind === "number")
      ? Buffer.concat([MARK, text])
      : text;
  }

  entries(): ReturnType<Document["entries"]> {
    return [[ROOT_NAME, bytesOf(this.#root)]];
  }

  #arrayOf(values: readonly Value[]): Uint8Array | undefined {
    if (values.length === 0) return undefined;
    const parts = values.flatMap((value, at) => [at === 0 ? OPENING : COMMA, bytesOf(value)]);
    // With `..`, each value may contain the following ones.
    for (const { length } of parts) this.hold(length);
    return Buffer.concat([...parts, CLOSING]);
  }

  /** A match is one vector, or an array of them. */
  #blobsIn(match: Value, { space, identifier }: Field): readonly Uint8Array[] {
    const text = bytesOf(match);
    this.chargeBytes(PARSED_BYTE_WORK * text.length);
    const parsed: unknown = text.length > INDEXED_BYTES_MAX ? false : JSON.parse(nameOfBytes(text));
    if (parsed === null) return [];
    return (Array.isArray(parsed) && Array.isArray(parsed[0]) ? parsed : [parsed]).map((numbers) => {
      this.hold(PATH_WORK.vectorBytes);
      const isVector =
        Array.isArray(numbers) &&
        numbers.length === space!.dimensions &&
        numbers.every((number) => typeof number === "number");
      const blob = isVector ? blobOf(numbers, space!) : undefined;
      if (blob !== undefined) return blob;
      throw new InvalidDocument(
        `Invalid vector: ${shown(identifier)} must be an array of ${space!.dimensions} numbers of the type ${space!.numberType}`,
      );
    });
  }

  chargeBytes(bytes = 0): void {
    this.#workBytes += PATH_WORK.bytesPerStep + bytes;
    this.#chargeTime((PATH_WORK.bytesPerStep + bytes) / BYTES_PER_US);
    if (this.#workBytes > PATH_WORK.bytesMax) throw new InvalidDocument("the JSON paths need too much work");
  }

  hold(bytes: number): void {
    this.#heldBytes += bytes;
    if (this.#heldBytes > PATH_WORK.heldBytesMax)
      throw new InvalidDocument("the JSON paths select too many values");
  }

  addedItem(): void {}
}

function isIrregular(matches: readonly Value[]): boolean {
  const kind = matches.length === 0 ? "null" : kindOf(matches[0]!);
  return kind === "null" ? matches.length > 1 : kind !== "string" && kind !== "number";
}

/** What an index keeps of a document. */
export interface Content {
  /** By field. */
  readonly values: readonly (readonly Uint8Array[])[];
  /** By field: the values as numbers. A place is a longitude followed by a latitude. */
  readonly numbers: readonly (readonly number[] | undefined)[];
  readonly score: number;
  /** A hash of all of these, so that a write which changes none of them needs no new row. */
  readonly digest: number;
  /** A large document is indexed in several steps, so its values are copies. */
  readonly isLarge: boolean;
}

/** Returns the reason instead if a value does not fit its field. */
export function contentFor(definition: Definition, document: Document): Content | InvalidDocument {
  try {
    return readContent(definition, document);
  } catch (error) {
    if (error instanceof InvalidDocument) return error;
    throw error;
  }
}

function readContent({ fields, scoreSource, defaultScore }: Definition, document: Document): Content {
  const givenScore = scoreSource && document.replyValue(scoreSource);
  const parsedScore = givenScore && numberOf(nameOfBytes(givenScore));
  const score = Number.isFinite(parsedScore) ? Math.max(0, parsedScore!) : defaultScore;
  let digest = givenScore === undefined ? 0n : Bun.hash.wyhash(givenScore);
  let bytes = 0;
  const values = fields.map((field) => {
    const found = document.valuesOf(field);
    for (const value of found) {
      bytes += value.length;
      if (bytes > INDEXED_BYTES_MAX)
        throw new InvalidDocument(`the indexed values have more than ${INDEXED_BYTES_MAX} bytes`);
      digest = Bun.hash.wyhash(value, digest);
    }
    digest = BigInt.asUintN(64, digest + 1n);
    return found;
  });
  if (document.irregularFields) digest = Bun.hash.wyhash(String([...document.irregularFields]), digest);
  const numbers = fields.map((field) => numbersIn(values[field.number]!, field));
  const isLarge = bytes > STEP_BYTES_MAX;
  const kept = isLarge ? values.map((found) => found.map((value) => new Uint8Array(value))) : values;
  return { values: kept, numbers, score, isLarge, digest: Number(BigInt.asUintN(53, digest)) };
}

function numbersIn(values: readonly Uint8Array[], { type }: Field): readonly number[] | undefined {
  if (type === "GEO") return values.flatMap((value) => placeIn(nameOfBytes(value)));
  return type === "NUMERIC" ? values.map((value) => numberIn(nameOfBytes(value))) : undefined;
}

function numberIn(text: string): number {
  const number = numberOf(text);
  if (number === undefined) throw new InvalidDocument(`Invalid numeric value: '${shown(text)}'`);
  return number;
}

function placeIn(text: string): readonly number[] {
  const place = placeOf(text);
  if (place === undefined) throw new InvalidDocument(`Invalid geo string: '${shown(text)}'`);
  return place;
}
