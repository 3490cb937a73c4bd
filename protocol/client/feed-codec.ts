/** The bytes of the change feed's requests and pages. */
import { type ByteWriter, CborReader } from "../cbor.ts";
import { ProtocolError } from "../errors.ts";
import { KEY_TYPES } from "../key-types.ts";
import { WATCH_FILTERS_MAX } from "../limits.ts";
import { quoteKey } from "../quote-key.ts";
import { formatRange, type ShardRange, shardRange } from "../shard-range.ts";
import { ownedPart } from "../uint8-array.ts";
import {
  type Change,
  type ChangePage,
  type Changes,
  type FeedPosition,
  KEY_CHANGE_KINDS,
  type KeyFilter,
  type WatchStart,
} from "./feed-messages.ts";
import {
  beginKeyBody,
  decodeKey,
  decodeKeyspace,
  decodeShard,
  encodeKey,
  endKeyBody,
  expectItems,
  expectKeyBody,
} from "./request-fields.ts";
import type { RequestKind } from "./request-kind.ts";

const FEED_READ = { access: "read", retry: "always", needsShards: true } as const;
const FLUSH = KEY_CHANGE_KINDS.length;
/** Stands for the filters of a request for all records. Given null instead, nodes of 0.9.0 may refuse it. */
const ALL_RECORDS = 0;

export const FEED_REQUESTS = {
  watchStart: {
    type: 90,
    ...FEED_READ,
    target: "shard",
    byteFields: { key: true, cursor: true },
    encode(writer, request) {
      beginKeyBody(writer, 4, request);
      writer.uint(request.shard);
      encodeFilter(writer, request);
      encodeBytesOrNil(writer, request.cursor);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 4);
      const shard = decodeShard(reader);
      const filter = decodeFilter(reader);
      const cursor = reader.bytesOrNil();
      return { kind: "watchStart", shard, ...filter, cursor, keyspace: decodeKeyspace(reader, more) };
    },
    describe: ({ key }) => `watch of ${quoteKey(key)}`,
  } satisfies RequestKind<WatchStart>,
  changes: {
    type: 91,
    ...FEED_READ,
    target: "feed",
    byteFields: {},
    encode(writer, request) {
      const { filters } = request;
      beginKeyBody(writer, 8, request);
      writer.text(request.history);
      encodePosition(writer, request.from);
      if (filters === undefined) writer.uint(ALL_RECORDS);
      else {
        validateFilterCount(filters.length);
        writer.arrayHeader(2 * filters.length);
        for (const filter of filters) encodeFilter(writer, filter);
      }
      writer.uint(request.waitMs);
      writer.bool(request.isFallback);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 8);
      const history = reader.text();
      const from = decodePosition(reader);
      const filters = decodeFilters(reader);
      const waitMs = reader.uint();
      const isFallback = reader.bool();
      const keyspace = decodeKeyspace(reader, more);
      return { kind: "changes", history, from, filters, waitMs, isFallback, keyspace };
    },
    describe: ({ from }) => `watch of ${formatRange(from.shards)}`,
  } satisfies RequestKind<Changes>,
} as const;

export function encodeChangePage(writer: ByteWriter, page: ChangePage): void {
  writer.arrayHeader(9);
  writer.text(page.history);
  encodePosition(writer, page.next);
  writer.uint(page.completeMs);
  writer.bool(page.isCut);
  encodeBytesOrNil(writer, page.cursor);
  writer.bytes(page.body);
}

export function decodeChangePage(reader: CborReader): ChangePage {
  expectItems(reader, 9);
  return {
    kind: "changes",
    history: reader.text(),
    next: decodePosition(reader),
    completeMs: reader.uint(),
    isCut: reader.bool(),
    cursor: reader.bytesOrNil(),
    body: reader.bytes(),
  };
}

export function encodeChange(writer: ByteWriter, change: Change): void {
  writer.arrayHeader(change.kind === "flush" ? 6 : 9);
  writer.uint(change.kind === "flush" ? FLUSH : KEY_CHANGE_KINDS.indexOf(change.kind));
  writer.uint(change.index);
  writer.uint(change.offset);
  writer.uint(change.revision);
  if (change.kind === "flush") {
    encodeRange(writer, change.shards);
    return;
  }
  writer.bytes(change.key);
  writer.text(change.operation);
  encodeUintOrNil(writer, change.type && KEY_TYPES.indexOf(change.type));
  encodeBytesOrNil(writer, change.value);
  encodeUintOrNil(writer, change.deadline);
}

/** The caller owns the keys and values. Throws `ProtocolError`. */
export function decodeChanges(body: Uint8Array): Change[] {
  const reader = new CborReader(body);
  const changes: Change[] = [];
  while (reader.remaining > 0) changes.push(decodeChange(reader));
  return changes;
}

function decodeChange(reader: CborReader): Change {
  const items = reader.arrayHeader();
  const number = reader.uint();
  if (items !== (number === FLUSH ? 6 : 9)) reader.refuse(`a change of kind ${number} with ${items} items`);
  const index = reader.uint();
  const offset = reader.uint();
  const revision = reader.uint();
  if (number === FLUSH) return { kind: "flush", index, offset, revision, shards: decodeRange(reader) };
  const kind = KEY_CHANGE_KINDS[number] ?? reader.refuse(`a change of kind ${number}`);
  const key = ownedPart(reader.bytes());
  const operation = reader.text();
  const type = reader.takeNil() ? undefined : (KEY_TYPES[reader.uint()] ?? reader.refuse("an unknown type"));
  const value = reader.takeNil() ? undefined : ownedPart(reader.bytes());
  const deadline = reader.takeNil() ? undefined : reader.uint();
  return { kind, index, offset, revision, key, operation, type, value, deadline };
}

function encodeFilter(writer: ByteWriter, { key, isPrefix }: KeyFilter): void {
  encodeKey(writer, key);
  writer.bool(isPrefix);
}

function decodeFilter(reader: CborReader): KeyFilter {
  return { key: decodeKey(reader), isPrefix: reader.bool() };
}

function decodeFilters(reader: CborReader): readonly KeyFilter[] | undefined {
  if (reader.isUint())
    return reader.uint() === ALL_RECORDS ? undefined : reader.refuse("an unknown selection of records");
  // The backup program of 0.9.0 may ask for all records with null or `true`.
  if (reader.takeNil() || reader.takeTrue()) return undefined;
  const count = reader.arrayHeader() / 2;
  validateFilterCount(count);
  return Array.from({ length: count }, () => decodeFilter(reader));
}

function validateFilterCount(count: number): void {
  if (Number.isInteger(count) && count >= 1 && count <= WATCH_FILTERS_MAX) return;
  throw new ProtocolError(
    "BAD_REQUEST",
    `a request for changes has ${count} filters, from 1 to ${WATCH_FILTERS_MAX} are allowed`,
  );
}

function encodePosition(writer: ByteWriter, { shards, index, offset }: FeedPosition): void {
  encodeRange(writer, shards);
  writer.uint(index);
  writer.uint(offset);
}

function decodePosition(reader: CborReader): FeedPosition {
  return { shards: decodeRange(reader), index: reader.uint(), offset: reader.uint() };
}

function encodeRange(writer: ByteWriter, { first, end }: ShardRange): void {
  writer.uint(first);
  writer.uint(end - 1);
}

function decodeRange(reader: CborReader): ShardRange {
  const first = decodeShard(reader);
  const last = decodeShard(reader);
  if (last < first) reader.refuse("an empty range of shards");
  return shardRange(first, last + 1);
}

function encodeBytesOrNil(writer: ByteWriter, bytes: Uint8Array | undefined): void {
  if (bytes === undefined) writer.nil();
  else writer.bytes(bytes);
}

function encodeUintOrNil(writer: ByteWriter, number: number | undefined): void {
  if (number === undefined) writer.nil();
  else writer.uint(number);
}
