/**
 * Records as bytes: what lies in the engine, and what replicas send each other
 * (`docs/internals/formats/quorum-records.md` is the reference).
 *
 *     register = u8 kind and flags, u56 timestamp, u48 actor, [u48 expiry], [u48 actor, u56 timestamp, u48 expiry of a later deadline], value
 *     siblings = u8 kind, u56 latest, vector, u16 count, { u48 actor, u56 timestamp, u8 flags, [u48 expiry], u32 length, value }
 *     counter  = u8 kind, u56 latest, u16 count, { u48 actor, u56 timestamp, i64 total, u56 removed timestamp, i64 removed total }
 *     vector   = u16 count, { u48 actor, u56 timestamp }
 *
 * Numbers are big-endian. A register's timestamp and actor come first, so that two of them are compared by
 * their bytes.
 */
import { ProtocolError } from "../../../protocol/errors.ts";
import { equalBytes } from "../../lib/bytes.ts";
import { xxh32, xxh32Of } from "../../lib/hash.ts";
import { merge } from "./merge.ts";
import {
  type CounterPart,
  deadFrom,
  type LeaderlessRecord,
  latestOf,
  type RegisterRecord,
  type Sibling,
} from "./record.ts";
import type { Actor, Dot, Timestamp, VersionVector } from "./version.ts";

const KINDS = { register: 1, siblings: 2, counter: 3 } as const;
const KIND_MASK = 0x0f;
const DELETED = 0x10;
const EXPIRES = 0x20;
const LATER_DEADLINE = 0x40;

const DOT_BYTES = 13;
/** What a register without an expiry takes beside its value. */
export const REGISTER_HEADER_BYTES = 1 + DOT_BYTES;
const EXPIRY_BYTES = 6;
/** The latest deadline that a record can hold, in the year 10889. */
export const EXPIRY_MAX = 2 ** (8 * EXPIRY_BYTES) - 1;
const PART_BYTES = DOT_BYTES + 8 + 7 + 8;
const U32_RANGE = 0x1_0000_0000;
/** From this length on, the native hash function is faster. It returns the same numbers. */
const NATIVE_HASH_BYTES = 1024;
const HIGH_SEED = 0x5bd1_e995;

/** The bytes of a record. Owned by the caller. */
export function encodeRecord(record: LeaderlessRecord): Uint8Array {
  const writer = new RecordWriter(new Uint8Array(sizeOf(record)));
  switch (record.kind) {
    case "register": {
      const { value, expiresAt, deadline } = record;
      const flags = (value === undefined ? DELETED : 0) | (expiresAt === 0 ? 0 : EXPIRES);
      writer.u8(KINDS.register | flags | (deadline === undefined ? 0 : LATER_DEADLINE));
      writer.timestamp(record.timestamp);
      writer.u48(record.actor);
      if (expiresAt !== 0) writer.u48(expiresAt);
      if (deadline !== undefined) {
        writer.dot(deadline);
        writer.u48(deadline.expiresAt);
      }
      if (value !== undefined) writer.append(value);
      break;
    }
    case "siblings":
      writer.u8(KINDS.siblings);
      writer.timestamp(record.latest);
      writer.u16(record.seen.length);
      for (const dot of record.seen) writer.dot(dot);
      writer.u16(record.values.length);
      for (const sibling of record.values) {
        writer.dot(sibling);
        writer.u8(sibling.expiresAt === 0 ? 0 : EXPIRES);
        if (sibling.expiresAt !== 0) writer.u48(sibling.expiresAt);
        writer.u32(sibling.value.length);
        writer.append(sibling.value);
      }
      break;
    case "counter":
      writer.u8(KINDS.counter);
      writer.timestamp(record.latest);
      writer.u16(record.parts.length);
      for (const part of record.parts) {
        writer.dot(part);
        writer.i64(part.total);
        writer.timestamp(part.removedTimestamp);
        writer.i64(part.removedTotal);
      }
  }
  return writer.bytes;
}

function sizeOf(record: LeaderlessRecord): number {
  switch (record.kind) {
    case "register":
      return (
        REGISTER_HEADER_BYTES +
        (record.expiresAt === 0 ? 0 : EXPIRY_BYTES) +
        (record.deadline === undefined ? 0 : DOT_BYTES + EXPIRY_BYTES) +
        (record.value?.length ?? 0)
      );
    case "siblings":
      return record.values.reduce(
        (sum, { value, expiresAt }) =>
          sum + DOT_BYTES + 1 + (expiresAt === 0 ? 0 : EXPIRY_BYTES) + 4 + value.length,
        1 + 7 + 2 + record.seen.length * DOT_BYTES + 2,
      );
    case "counter":
      return 1 + 7 + 2 + record.parts.length * PART_BYTES;
  }
}

/** The record that `bytes` hold; its values are views of them. Throws `ProtocolError` (BAD_REQUEST). */
export function decodeRecord(bytes: Uint8Array): LeaderlessRecord {
  const reader = new RecordDecoder(bytes);
  const first = reader.u8();
  let record: LeaderlessRecord;
  switch (first & KIND_MASK) {
    case KINDS.register:
      record = decodeRegister(reader, first);
      break;
    case KINDS.siblings: {
      const latest = reader.timestamp();
      const seen = reader.list(DOT_BYTES, () => reader.dot());
      record = {
        kind: "siblings",
        latest,
        seen,
        values: reader.list(DOT_BYTES + 5, () => readSibling(reader)),
      };
      break;
    }
    case KINDS.counter: {
      const latest = reader.timestamp();
      record = { kind: "counter", latest, parts: reader.list(PART_BYTES, () => readPart(reader)) };
      break;
    }
    default:
      throw malformed(`a record has kind ${first & KIND_MASK}`);
  }
  if (reader.remaining > 0) throw malformed(`${reader.remaining} bytes follow a record`);
  return record;
}

/**
 * `merge` of two records as bytes. Returns `a` or `b` itself where that is the result. Registers, by far the
 * most frequent records, are compared without decoding them.
 */
export function mergeEncoded(a: Uint8Array, b: Uint8Array): Uint8Array {
  const kinds = (a[0]! | b[0]!) & (KIND_MASK | LATER_DEADLINE);
  if (kinds === KINDS.register && a.length >= REGISTER_HEADER_BYTES && b.length >= REGISTER_HEADER_BYTES) {
    for (let at = 1; at < REGISTER_HEADER_BYTES; at++) {
      if (a[at] !== b[at]) return a[at]! > b[at]! ? a : b;
    }
    return a;
  }
  if (equalBytes(a, b)) return a;
  const [x, y] = [decodeRecord(a), decodeRecord(b)];
  const merged = merge(x, y);
  if (merged === x || merged === y) return merged === x ? a : b;
  const bytes = encodeRecord(merged);
  return equalBytes(bytes, a) ? a : equalBytes(bytes, b) ? b : bytes;
}

/** The timestamp of a register. */
function timestampOfRegister(register: Uint8Array): Timestamp {
  const reader = new RecordDecoder(register);
  reader.u8();
  return reader.timestamp();
}

/** The timestamp of the newest change in a record. */
export function latestTimestampOf(record: Uint8Array): Timestamp {
  // It comes first in every kind of record; only a later deadline of a register lies elsewhere.
  return (record[0]! & LATER_DEADLINE) === 0 ? timestampOfRegister(record) : latestOf(decodeRecord(record));
}

export function isRegister(record: Uint8Array): boolean {
  return (record[0]! & KIND_MASK) === KINDS.register;
}

/** `deadFrom` of a record as bytes. */
export function deadFromEncoded(record: Uint8Array): Timestamp | undefined {
  // Most records are registers without a deadline.
  return record[0] === KINDS.register ? undefined : deadFrom(decodeRecord(record));
}

/** What stands for a record's version: equal numbers mean the same changes. 53 bits. */
export function hashOfRecord(record: Uint8Array): number {
  const end = versionEnd(record);
  if (end >= NATIVE_HASH_BYTES) return (xxh32(record, HIGH_SEED) >>> 11) * U32_RANGE + xxh32(record);
  return (xxh32Of(record, 0, end, HIGH_SEED) >>> 11) * U32_RANGE + xxh32Of(record, 0, end, 0);
}

/** A register's dots tell its value; other records are hashed as a whole. */
function versionEnd(record: Uint8Array): number {
  const first = record[0]!;
  if ((first & KIND_MASK) !== KINDS.register) return record.length;
  const expiry = (first & EXPIRES) === 0 ? 0 : EXPIRY_BYTES;
  return REGISTER_HEADER_BYTES + expiry + ((first & LATER_DEADLINE) === 0 ? 0 : DOT_BYTES + EXPIRY_BYTES);
}

/** The context that a client gets with concurrent values, and passes back. Opaque to it. */
export function encodeVector(vector: VersionVector): Uint8Array {
  const writer = new RecordWriter(new Uint8Array(vector.length * DOT_BYTES));
  for (const dot of vector) writer.dot(dot);
  return writer.bytes;
}

/** Throws `ProtocolError` (BAD_REQUEST). */
export function decodeVector(bytes: Uint8Array): VersionVector {
  if (bytes.length % DOT_BYTES !== 0) throw malformed(`a context of ${bytes.length} bytes`);
  const reader = new RecordDecoder(bytes);
  const vector = Array.from({ length: bytes.length / DOT_BYTES }, () => reader.dot());
  if (vector.some((dot, at) => at > 0 && vector[at - 1]!.actor >= dot.actor))
    throw malformed("a context without order");
  return vector;
}

function decodeRegister(reader: RecordDecoder, flags: number): RegisterRecord {
  const timestamp = reader.timestamp();
  const actor = reader.u48() as Actor;
  const expiresAt = (flags & EXPIRES) === 0 ? 0 : reader.u48();
  const deadline = (flags & LATER_DEADLINE) === 0 ? undefined : { ...reader.dot(), expiresAt: reader.u48() };
  const rest = reader.take(reader.remaining);
  if ((flags & DELETED) !== 0 && rest.length > 0) throw malformed("a deletion has a value");
  const value = (flags & DELETED) === 0 ? rest : undefined;
  const record = { kind: "register", timestamp, actor, value, expiresAt } as const;
  return deadline === undefined ? record : { ...record, deadline };
}

function readSibling(reader: RecordDecoder): Sibling {
  const dot = reader.dot();
  const expiresAt = (reader.u8() & EXPIRES) === 0 ? 0 : reader.u48();
  return { actor: dot.actor, timestamp: dot.timestamp, value: reader.take(reader.u32()), expiresAt };
}

function readPart(reader: RecordDecoder): CounterPart {
  const { actor, timestamp } = reader.dot();
  const total = reader.i64();
  return { actor, timestamp, total, removedTimestamp: reader.timestamp(), removedTotal: reader.i64() };
}

function malformed(what: string): ProtocolError {
  return new ProtocolError("BAD_REQUEST", `malformed record of a leaderless keyspace: ${what}`);
}

/** Numbers are written byte by byte: a `DataView` for each record would take longer than all the rest. */
class RecordWriter {
  readonly bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }

  u8(value: number): void {
    this.bytes[this.#at++] = value;
  }

  u16(value: number): void {
    this.bytes[this.#at++] = value >>> 8;
    this.bytes[this.#at++] = value;
  }

  u32(value: number): void {
    this.u16(value >>> 16);
    this.u16(value & 0xffff);
  }

  u48(value: number): void {
    this.u16(Math.floor(value / U32_RANGE));
    this.u32(value % U32_RANGE);
  }

  i64(value: bigint): void {
    new DataView(this.bytes.buffer, this.bytes.byteOffset).setBigInt64(this.#at, value);
    this.#at += 8;
  }

  timestamp(value: Timestamp): void {
    const high = Math.floor(value / U32_RANGE);
    this.u8(high >>> 16);
    this.u16(high & 0xffff);
    this.u32(value % U32_RANGE);
  }

  dot({ actor, timestamp }: Dot): void {
    this.u48(actor);
    this.timestamp(timestamp);
  }

  append(bytes: Uint8Array): void {
    this.bytes.set(bytes, this.#at);
    this.#at += bytes.length;
  }
}

class RecordDecoder {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get remaining(): number {
    return this.#bytes.length - this.#at;
  }

  u8(): number {
    return this.#bytes[this.#advance(1)]!;
  }

  u16(): number {
    const at = this.#advance(2);
    return (this.#bytes[at]! << 8) | this.#bytes[at + 1]!;
  }

  u32(): number {
    return this.u16() * 0x1_0000 + this.u16();
  }

  u48(): number {
    const high = this.u16();
    return high * U32_RANGE + this.u32();
  }

  i64(): bigint {
    const at = this.#advance(8);
    return new DataView(this.#bytes.buffer, this.#bytes.byteOffset).getBigInt64(at);
  }

  timestamp(): Timestamp {
    const high = this.u8() * 0x1_0000 + this.u16();
    const value = high * U32_RANGE + this.u32();
    if (!Number.isSafeInteger(value)) throw malformed("a timestamp beyond 53 bits");
    return value as Timestamp;
  }

  dot(): Dot {
    const actor = this.u48() as Actor;
    return { actor, timestamp: this.timestamp() };
  }

  take(length: number): Uint8Array {
    const at = this.#advance(length);
    return this.#bytes.subarray(at, at + length);
  }

  /**
   * A counted list whose items take at least `itemBytesMin` each: so a wrong count is found before anything
   * is allocated.
   */
  list<T>(itemBytesMin: number, item: () => T): T[] {
    const count = this.u16();
    if (count * itemBytesMin > this.remaining) throw malformed(`${count} items in ${this.remaining} bytes`);
    return Array.from({ length: count }, item);
  }

  #advance(by: number): number {
    if (by > this.remaining) throw malformed(`it ends ${by - this.remaining} bytes early`);
    this.#at += by;
    return this.#at - by;
  }
}
