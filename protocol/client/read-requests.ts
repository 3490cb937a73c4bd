/** The reads, as rows of the table of request kinds. */
import { ProtocolError } from "../errors.ts";
import { shardId } from "../ids.ts";
import { SCAN_ENTRIES_MAX, SNAPSHOT_LEASE_MS_MAX } from "../limits.ts";
import type { Get, ReadRequest, Ttl } from "../messages.ts";
import { quoteKey } from "../quote-key.ts";
import {
  beginKeyBody,
  decodeCommands,
  decodeConsistency,
  decodeKey,
  decodeKeyspace,
  decodeShard,
  decodeShardOrNil,
  encodeCommands,
  encodeConsistency,
  encodeKey,
  encodeShardOrNil,
  endKeyBody,
  expectKeyBody,
} from "./request-fields.ts";
import type { RequestKind } from "./request-kind.ts";
import { SEARCH_BODY } from "./search-messages.ts";

const TTL_FORMS = ["left", "at", "common"] as const satisfies readonly Ttl["form"][];

/** A read of one key. */
const KEY_READ = { access: "read", target: "key", retry: "always", needsShards: true } as const;

type Codec<Request> = Pick<RequestKind<Request>, "encode" | "decode"> & {
  readonly byteFields: { key: true };
};

/** A read whose only arguments are a key and a consistency. */
function plainRead<Kind extends string>(
  kind: Kind,
): typeof KEY_READ & Codec<Omit<Get, "kind"> & { kind: Kind }> {
  return {
    ...KEY_READ,
    byteFields: { key: true },
    encode(writer, request) {
      beginKeyBody(writer, 2, request);
      encodeKey(writer, request.key);
      encodeConsistency(writer, request.consistency);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 2);
      const key = decodeKey(reader);
      const consistency = decodeConsistency(reader);
      return { kind, key, consistency, keyspace: decodeKeyspace(reader, more) };
    },
  };
}

export const READ_REQUESTS = {
  get: { type: 16, ...plainRead("get") },
  getWithRevision: { type: 23, ...plainRead("getWithRevision") },
  exists: { type: 17, ...plainRead("exists") },
  scan: {
    type: 18,
    access: "read",
    target: "scan",
    retry: "always",
    needsShards: true,
    byteFields: { start: true, end: true },
    encode(writer, request) {
      checkScanLimit(request.limit);
      beginKeyBody(writer, 7, request);
      encodeKey(writer, request.start);
      if (request.end === undefined) writer.nil();
      else encodeKey(writer, request.end);
      writer.uint(request.limit);
      if (request.withTypes) writer.arrayHeader(2);
      writer.bool(request.keysOnly);
      if (request.withTypes) writer.bool(true);
      encodeConsistency(writer, request.consistency);
      if (request.shardEnd !== undefined) writer.arrayHeader(2);
      encodeShardOrNil(writer, request.shard);
      if (request.shardEnd !== undefined) writer.uint(request.shardEnd - 1);
      if (request.snapshot === undefined) writer.nil();
      else writer.uint(request.snapshot);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 7);
      const start = decodeKey(reader);
      const end = reader.takeNil() ? undefined : decodeKey(reader);
      const limit = reader.uint();
      checkScanLimit(limit);
      const hasTypesFlag = reader.takePair();
      const keysOnly = reader.bool();
      const withTypes = (hasTypesFlag && reader.bool()) || undefined;
      const consistency = decodeConsistency(reader);
      const isRange = reader.takePair();
      const shard = isRange ? decodeShard(reader) : decodeShardOrNil(reader);
      const shardEnd = isRange ? shardId(decodeShard(reader) + 1) : undefined;
      if (isRange && shardEnd! <= shard!) reader.refuse("an empty range of shards");
      const snapshot = reader.takeNil() ? undefined : reader.uint();
      const keyspace = decodeKeyspace(reader, more);
      return {
        kind: "scan",
        start,
        end,
        limit,
        keysOnly,
        withTypes,
        consistency,
        shard,
        shardEnd,
        snapshot,
        keyspace,
      };
    },
    describe: ({ start }) => `scan from ${quoteKey(start)}`,
  },
  count: {
    type: 24,
    access: "read",
    target: "shard",
    retry: "always",
    needsShards: true,
    byteFields: {},
    encode(writer, request) {
      beginKeyBody(writer, 4, request);
      writer.uint(request.shard);
      writer.uint(request.shardEnd - 1);
      if (request.placeSeed !== undefined) writer.arrayHeader(2);
      writer.bool(request.isExact);
      if (request.placeSeed !== undefined) writer.uint(request.placeSeed);
      encodeConsistency(writer, request.consistency);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 4);
      const shard = decodeShard(reader);
      const shardEnd = shardId(decodeShard(reader) + 1);
      if (shardEnd <= shard) reader.refuse("an empty range of shards");
      const hasSeed = reader.takePair();
      const isExact = reader.bool();
      const placeSeed = hasSeed ? reader.uint() : undefined;
      const consistency = decodeConsistency(reader);
      const keyspace = decodeKeyspace(reader, more);
      return { kind: "count", shard, shardEnd, isExact, placeSeed, consistency, keyspace };
    },
    describe: ({ shard }) => `a count of the keys of shard ${shard}`,
  },
  search: {
    type: 25,
    access: "read",
    target: "shard",
    retry: "always",
    needsShards: true,
    byteFields: { task: true },
    encode: SEARCH_BODY.encode,
    decode: SEARCH_BODY.decode,
    describe: ({ shard }) => `a search of shard ${shard}`,
  },
  ttl: {
    type: 19,
    ...KEY_READ,
    byteFields: { key: true },
    encode(writer, request) {
      beginKeyBody(writer, 3, request);
      encodeKey(writer, request.key);
      writer.uint(TTL_FORMS.indexOf(request.form));
      encodeConsistency(writer, request.consistency);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 3);
      const key = decodeKey(reader);
      const number = reader.uint();
      const form = TTL_FORMS[number] ?? reader.refuse(`the form ${number} of a time to live`);
      const consistency = decodeConsistency(reader);
      return { kind: "ttl", key, form, consistency, keyspace: decodeKeyspace(reader, more) };
    },
  },
  explain: { type: 20, ...plainRead("explain") },
  query: {
    type: 43,
    ...KEY_READ,
    byteFields: { key: true, commands: true },
    encode(writer, request) {
      beginKeyBody(writer, 5, request);
      encodeCommands(writer, request);
      encodeConsistency(writer, request.consistency);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 5);
      const { key, commands, protocolVersion } = decodeCommands(reader);
      const consistency = decodeConsistency(reader);
      const keyspace = decodeKeyspace(reader, more);
      return { kind: "query", key, commands, protocolVersion, consistency, keyspace };
    },
  },
  openSnapshot: {
    type: 21,
    access: "read",
    target: "shard",
    retry: "always",
    needsShards: true,
    byteFields: {},
    encode(writer, request) {
      checkLease(request.leaseMs);
      beginKeyBody(writer, 3, request);
      writer.uint(request.shard);
      writer.uint(request.leaseMs);
      encodeConsistency(writer, request.consistency);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 3);
      const shard = decodeShard(reader);
      const leaseMs = reader.uint();
      checkLease(leaseMs);
      const consistency = decodeConsistency(reader);
      return { kind: "openSnapshot", shard, leaseMs, consistency, keyspace: decodeKeyspace(reader, more) };
    },
    describe: ({ shard }) => `a snapshot of shard ${shard}`,
  },
} as const satisfies {
  readonly [Kind in Exclude<ReadRequest["kind"], "watchStart" | "readKeys">]: RequestKind<
    Extract<ReadRequest, { readonly kind: Kind }>
  >;
};

function checkLease(leaseMs: number): void {
  if (leaseMs >= 1 && leaseMs <= SNAPSHOT_LEASE_MS_MAX) return;
  throw new ProtocolError(
    "BAD_REQUEST",
    `a snapshot has a lease of ${leaseMs} ms, from 1 to ${SNAPSHOT_LEASE_MS_MAX} are allowed`,
  );
}

function checkScanLimit(limit: number): void {
  if (limit >= 1 && limit <= SCAN_ENTRIES_MAX) return;
  throw new ProtocolError(
    "BAD_REQUEST",
    `a scan has a limit of ${limit}, from 1 to ${SCAN_ENTRIES_MAX} are allowed`,
  );
}
