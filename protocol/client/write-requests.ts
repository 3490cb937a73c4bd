/** How each kind of write request is encoded, routed and retried. */

import { ProtocolError } from "../errors.ts";
import { BATCH_KEYS_MAX } from "../limits.ts";
import type { KeyValue, WriteRequest } from "../messages.ts";
import { quoteKey } from "../quote-key.ts";
import {
  beginKeyBody,
  decodeCommands,
  decodeCondition,
  decodeDeadlineCondition,
  decodeExpiry,
  decodeExpiryMs,
  decodeKey,
  decodeKeyspace,
  decodeQuorumWrite,
  decodeShard,
  decodeStamp,
  decodeValue,
  decodeValueOrNil,
  encodeCommands,
  encodeCondition,
  encodeDeadlineCondition,
  encodeExpiry,
  encodeKey,
  encodeStamp,
  encodeValue,
  encodeValueOrNil,
  endKeyBody,
  expectItems,
  expectKeyBody,
} from "./request-fields.ts";
import type { RequestKind } from "./request-kind.ts";
import { RESTORE_DATA } from "./restore-requests.ts";
import { decodeTransaction, encodeTransaction } from "./transaction-codec.ts";

const INT64_MIN = -(1n << 63n);
const INT64_MAX = (1n << 63n) - 1n;

/** The properties shared by all writes that are routed by a key. */
const KEY_WRITE = { access: "write", target: "key", retry: "withSession", needsShards: true } as const;

export const WRITE_REQUESTS = {
  put: {
    type: 1,
    ...KEY_WRITE,
    byteFields: { key: true, value: true },
    encode(writer, request) {
      beginKeyBody(writer, 6, request);
      encodeStamp(writer, request.stamp);
      encodeKey(writer, request.key);
      encodeValue(writer, request.value);
      encodeCondition(writer, request.condition);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 6);
      const stamp = decodeStamp(reader);
      const key = decodeKey(reader);
      const value = decodeValue(reader);
      const condition = decodeCondition(reader);
      const keyspace = decodeKeyspace(reader, more);
      return { kind: "put", stamp, key, value, condition, keyspace, quorum: decodeQuorumWrite(reader, more) };
    },
  },
  delete: {
    type: 2,
    ...KEY_WRITE,
    byteFields: { key: true },
    encode(writer, request) {
      beginKeyBody(writer, 4, request);
      encodeStamp(writer, request.stamp);
      encodeKey(writer, request.key);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 4);
      const stamp = decodeStamp(reader);
      const key = decodeKey(reader);
      const keyspace = decodeKeyspace(reader, more);
      return { kind: "delete", stamp, key, keyspace, quorum: decodeQuorumWrite(reader, more) };
    },
  },
  increment: {
    type: 3,
    ...KEY_WRITE,
    byteFields: { key: true },
    encode(writer, request) {
      if (request.delta < INT64_MIN || request.delta > INT64_MAX) {
        throw new ProtocolError(
          "BAD_REQUEST",
          `the delta ${request.delta} is not a signed integer of 64 bits`,
        );
      }
      beginKeyBody(writer, 5, request);
      encodeStamp(writer, request.stamp);
      encodeKey(writer, request.key);
      writer.int(request.delta);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 5);
      const stamp = decodeStamp(reader);
      const key = decodeKey(reader);
      const delta = reader.int();
      if (delta < INT64_MIN || delta > INT64_MAX) reader.refuse(`the delta ${delta}, beyond 64 bits,`);
      const keyspace = decodeKeyspace(reader, more);
      return { kind: "increment", stamp, key, delta, keyspace, quorum: decodeQuorumWrite(reader, more) };
    },
  },
  compareAndSet: {
    type: 4,
    ...KEY_WRITE,
    byteFields: { key: true, expected: true, value: true },
    encode(writer, request) {
      beginKeyBody(writer, 6, request);
      encodeStamp(writer, request.stamp);
      encodeKey(writer, request.key);
      encodeValueOrNil(writer, request.expected);
      encodeValueOrNil(writer, request.value);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 6);
      const stamp = decodeStamp(reader);
      const key = decodeKey(reader);
      const expected = decodeValueOrNil(reader);
      const value = decodeValueOrNil(reader);
      const keyspace = decodeKeyspace(reader, more);
      return {
        kind: "compareAndSet",
        stamp,
        key,
        expected,
        value,
        keyspace,
        quorum: decodeQuorumWrite(reader, more),
      };
    },
  },
  transaction: {
    type: 14,
    ...KEY_WRITE,
    byteFields: { key: true },
    encode: encodeTransaction,
    decode: decodeTransaction,
    describe: ({ key }) => `transaction (first key ${quoteKey(key)})`,
  },
  batch: {
    type: 5,
    access: "write",
    target: "batch",
    retry: "withSession",
    needsShards: true,
    byteFields: {},
    encode(writer, request) {
      const { entries } = request;
      if (entries.length === 0) throw new ProtocolError("BAD_REQUEST", "a batch has no entries");
      checkBatchKeys(entries.length);
      beginKeyBody(writer, 4, request);
      encodeStamp(writer, request.stamp);
      writer.arrayHeader(entries.length * 2);
      for (const { key, value } of entries) {
        encodeKey(writer, key);
        encodeValue(writer, value);
      }
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 4);
      const stamp = decodeStamp(reader);
      const items = reader.arrayHeader();
      if (items <= 0 || items % 2 !== 0) reader.refuse(`a batch of ${items} keys and values`);
      checkBatchKeys(items / 2);
      const entries: KeyValue[] = [];
      for (let i = 0; i < items; i += 2) {
        const key = decodeKey(reader);
        entries.push({ key, value: decodeValue(reader) });
      }
      const keyspace = decodeKeyspace(reader, more);
      return { kind: "batch", stamp, entries, keyspace, quorum: decodeQuorumWrite(reader, more) };
    },
    describe: ({ entries }) =>
      `batch of ${entries.length} keys (first ${quoteKey(entries[0]?.key ?? new Uint8Array())})`,
  },
  openSession: {
    type: 6,
    access: "write",
    target: "shard",
    retry: "always",
    needsShards: true,
    byteFields: {},
    encode(writer, { shard }) {
      writer.arrayHeader(1);
      writer.uint(shard);
    },
    decode(reader) {
      expectItems(reader, 1);
      return { kind: "openSession", shard: decodeShard(reader) };
    },
    describe: ({ shard }) => `opening a session on shard ${shard}`,
  },
  clear: {
    type: 11,
    access: "write",
    target: "shard",
    retry: "withSession",
    needsShards: true,
    byteFields: {},
    encode(writer, request) {
      beginKeyBody(writer, 4, request);
      encodeStamp(writer, request.stamp);
      writer.uint(request.shard);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 4);
      const stamp = decodeStamp(reader);
      const shard = decodeShard(reader);
      const keyspace = decodeKeyspace(reader, more);
      return { kind: "clear", stamp, shard, keyspace, quorum: decodeQuorumWrite(reader, more) };
    },
    describe: ({ shard }) => `deletion of all keys in shard ${shard}`,
  },
  call: {
    type: 42,
    ...KEY_WRITE,
    byteFields: { key: true, commands: true },
    encode(writer, request) {
      beginKeyBody(writer, 7, request);
      encodeStamp(writer, request.stamp);
      encodeCommands(writer, request);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 7);
      const stamp = decodeStamp(reader);
      const commands = decodeCommands(reader);
      const keyspace = decodeKeyspace(reader, more);
      return { kind: "call", stamp, ...commands, keyspace, quorum: decodeQuorumWrite(reader, more) };
    },
  },
  putWith: {
    type: 7,
    ...KEY_WRITE,
    byteFields: { key: true, value: true },
    encode(writer, request) {
      beginKeyBody(writer, 9, request);
      encodeStamp(writer, request.stamp);
      encodeKey(writer, request.key);
      encodeValue(writer, request.value);
      encodeCondition(writer, request.condition);
      encodeExpiry(writer, request);
      writer.bool(request.answersOld);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 9);
      const stamp = decodeStamp(reader);
      const key = decodeKey(reader);
      const value = decodeValue(reader);
      const condition = decodeCondition(reader);
      const expiry = decodeExpiry(reader);
      const expiryMs = decodeExpiryMs(reader, expiry);
      const answersOld = reader.bool();
      const keyspace = decodeKeyspace(reader, more);
      const quorum = decodeQuorumWrite(reader, more);
      return {
        kind: "putWith",
        stamp,
        key,
        value,
        condition,
        expiry,
        expiryMs,
        answersOld,
        keyspace,
        quorum,
      };
    },
  },
  expire: {
    type: 8,
    ...KEY_WRITE,
    byteFields: { key: true },
    encode(writer, request) {
      beginKeyBody(writer, 8, request);
      encodeStamp(writer, request.stamp);
      encodeKey(writer, request.key);
      encodeExpiry(writer, request);
      encodeDeadlineCondition(writer, request.condition);
      writer.bool(request.answersOld);
      endKeyBody(writer, request);
    },
    decode(reader) {
      const more = expectKeyBody(reader, 8);
      const stamp = decodeStamp(reader);
      const key = decodeKey(reader);
      const expiry = decodeExpiry(reader);
      if (expiry === "keep") return reader.refuse("a change of a deadline that keeps it");
      const expiryMs = decodeExpiryMs(reader, expiry);
      const condition = decodeDeadlineCondition(reader);
      const answersOld = reader.bool();
      const keyspace = decodeKeyspace(reader, more);
      const quorum = decodeQuorumWrite(reader, more);
      return { kind: "expire", stamp, key, expiry, expiryMs, condition, answersOld, keyspace, quorum };
    },
  },
  restoreData: RESTORE_DATA,
} as const satisfies {
  readonly [Kind in WriteRequest["kind"]]: RequestKind<Extract<WriteRequest, { readonly kind: Kind }>>;
};

function checkBatchKeys(count: number): void {
  if (count <= BATCH_KEYS_MAX) return;
  throw new ProtocolError("TOO_LARGE", `a batch has ${count} keys, at most ${BATCH_KEYS_MAX} are allowed`);
}
