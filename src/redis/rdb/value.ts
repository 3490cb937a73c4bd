/** A value on its way from or to RDB, Redis' format for snapshot files and DUMP. */
import { type ChunkedType, isChunkedType, type KeyType } from "../../../protocol/key-types.ts";
import type { ScoredMember } from "../../data/sorted-set.ts";
import type { StreamId } from "../../data/stream/id.ts";
import type { Producer, Settings } from "../../data/stream/producers.ts";
import type { Cursor } from "../../data/tree/cursor.ts";
import type { ByteSink } from "../../data/tree/fields.ts";

/**
 * Elements are produced on demand and can be iterated once. The reader rejects empty collections, but it does
 * not remember elements, so its caller must reject duplicate fields and members.
 */
export type RdbValue =
  | { readonly type: "string"; readonly bytes: Uint8Array }
  | { readonly type: "list" | "set"; readonly elements: Elements<Uint8Array> }
  | RdbHash
  | { readonly type: "zset"; readonly elements: Elements<ScoredMember> }
  | RdbStream
  | RdbDocument
  | RdbChunks;

export interface Elements<Element> extends Iterable<Element> {
  /**
   * A stored collection may offer this instead of the iteration. Each call passes the next items to `sink` as
   * the tree holds them (see `Cursor.writeLeaf`), and returns whether items are left.
   */
  readonly writeLeaf?: (sink: ByteSink) => boolean;
}

/** A JSON document. Its only element is its canonical text. */
export interface RdbDocument {
  readonly type: "json";
  readonly elements: Iterable<Uint8Array>;
}

/** A value as the replies of SCANDUMP: its header, and then its chunks in ascending order. */
export interface RdbChunks {
  readonly type: ChunkedType;
  readonly elements: Iterable<ValueChunk>;
}

export interface ValueChunk {
  /**
   * `HEADER_ITERATOR`, or a higher position whose meaning depends on the type. In an array of bytes, it is 1
   * plus the offset of the chunk's end, and chunks that have only zeros may be missing.
   */
  readonly iterator: number;
  readonly data: Uint8Array;
}

export const HEADER_ITERATOR = 1;
export const NO_HEADER = "the value has no header";
export const BAD_POSITION = "a chunk has an invalid position";

/** Throws `RdbError` unless the chunk is a header. */
export function headerIn(chunk: ValueChunk | undefined): Uint8Array {
  return chunk?.iterator === HEADER_ITERATOR ? chunk.data : malformed(NO_HEADER);
}

export function isChunked<Value extends { readonly type: KeyType }>(
  value: Value,
): value is Extract<Value, { readonly type: ChunkedType }> {
  return isChunkedType(value.type);
}

export interface RdbHash {
  readonly type: "hash";
  /** Includes the fields whose deadlines have passed. */
  readonly elements: Elements<RdbField>;
  /** Whether a field may have a deadline. A writer must know that before the first field. */
  readonly hasDeadlines?: boolean;
}

/** The deadline is in milliseconds since the Unix epoch, from 1 to `FIELD_DEADLINE_MS_MAX`. */
export type RdbField = readonly [field: Uint8Array, value: Uint8Array, deadlineMs?: number];

export interface RdbStream {
  readonly type: "stream";
  /** In ascending order of their ids. */
  readonly elements: Elements<RdbEntry>;
  /** Call it once, after the last element. */
  state(): RdbStreamState;
}

export interface RdbEntry {
  readonly id: StreamId;
  /** Fields and values in turn. */
  readonly fields: readonly Uint8Array[];
}

/** The reader limits all counters and times to safe integers. */
export interface RdbStreamState {
  readonly lastId: StreamId;
  readonly maxDeletedId: StreamId;
  readonly entriesAdded: number;
  readonly groups: readonly RdbGroup[];
  /** `undefined`: the stream has never used idempotent producers. */
  readonly idempotence?: RdbIdempotence | undefined;
  /** The number of records that `idempotence` lacks. Redis shows them only in DUMP. */
  readonly unreadRecords?: number | undefined;
  /** The stored length, if it is not the number of entries. Redis up to 7.2 loads and saves such a stream. */
  readonly wrongLength?: number | undefined;
}

export interface RdbIdempotence extends Settings {
  readonly producers: readonly Producer[];
}

export interface RdbGroup {
  readonly name: Uint8Array;
  readonly lastId: StreamId;
  /** -1: unknown. */
  readonly entriesRead: number;
  readonly consumers: readonly RdbConsumer[];
}

export interface RdbConsumer {
  readonly name: Uint8Array;
  readonly seenMs: number;
  /** -1: the consumer has never read or claimed an entry. */
  readonly activeMs: number;
  readonly pending: readonly RdbPending[];
}

export interface RdbPending {
  readonly id: StreamId;
  readonly deliveredMs: number;
  readonly deliveries: number;
}

/** The byte before a value. */
export const RDB_TYPE = {
  string: 0,
  list: 1,
  set: 2,
  zsetWithTextScores: 3,
  hash: 4,
  zset: 5,
  earlyModule: 6,
  module: 7,
  hashZipmap: 9,
  listZiplist: 10,
  intset: 11,
  zsetZiplist: 12,
  hashZiplist: 13,
  listOfZiplists: 14,
  stream: 15,
  hashListpack: 16,
  zsetListpack: 17,
  listOfListpacks: 18,
  streamWithCounters: 19,
  setListpack: 20,
  streamWithActiveTimes: 21,
  /** Valkey 9, and the release candidates of Redis 7.4. */
  earlyHashWithDeadlines: 22,
  earlyHashListpackWithDeadlines: 23,
  hashWithDeadlines: 24,
  hashListpackWithDeadlines: 25,
  streamWithProducers: 26,
  streamWithReleasedEntries: 27,
  array: 28,
  moduleMetadata: 243,
} as const;

/** The replies of TYPE, by `RDB_TYPE`, whose names contain them. A module names its own type. */
export const TYPE_NAMES: ReadonlyMap<number, string | undefined> = new Map(
  Object.entries(RDB_TYPE).map(([name, type]) => [
    type,
    /string|list|zset|set|hash|stream|array/.exec(name.toLowerCase())?.[0],
  ]),
);

/** The byte before each item that a module writes. */
export const MODULE_TAG = { end: 0, signed: 1, unsigned: 2, float: 3, double: 4, string: 5 } as const;

/**
 * Whether a type is newer than all of `RDB_TYPE`. Valkey and Redis number their newer types independently.
 */
export function isNewerType(type: number, isValkey: boolean): boolean {
  return type > (isValkey ? RDB_TYPE.earlyHashWithDeadlines : RDB_TYPE.array);
}

export function isHashWithDeadlines(type: number): boolean {
  return type >= RDB_TYPE.earlyHashWithDeadlines && type <= RDB_TYPE.hashListpackWithDeadlines;
}

/** Adds `Elements.writeLeaf`. The other arguments are those of `Cursor.writeLeaf`. */
export function withLeaves<Element>(
  elements: Iterable<Element>,
  cursor: Cursor,
  keySkip: number | undefined,
  hasValues: boolean,
): Elements<Element> {
  return {
    [Symbol.iterator]: () => elements[Symbol.iterator](),
    writeLeaf: (sink) => cursor.writeLeaf(sink, keySkip, hasValues),
  };
}

/** A value cannot be read. The message names the cause. */
export class RdbError extends Error {
  override readonly name = "RdbError";
  readonly kind: "malformed" | "unsupported" | "tooLarge";

  constructor(kind: RdbError["kind"], message: string) {
    super(message);
    this.kind = kind;
  }
}

export function malformed(found: string): never {
  throw new RdbError("malformed", found);
}
