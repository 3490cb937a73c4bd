/**
 * A segment: one file of the Raft log (`docs/internals/formats/raft-log.md`).
 *
 * A segment is a record log, as the engine's own logs are (`src/storage/log/record-format.ts`). One flush of
 * the log store writes one record, with the entries and hard states of all groups that had work. Each record
 * also stores the offset up to which the segment was durable at that time. Recovery uses that offset to
 * distinguish damage from an unfinished write (`RecordReader`).
 *
 * A segment's file may be longer than the segment, because files are preallocated, and the files of old
 * segments are reused. So the header of the next segment says where this one ended.
 */

import type { ByteWriter } from "../../../protocol/cbor.ts";
import type { FileHandle, FileSystem } from "../../env/env.ts";
import {
  encodeLogHeader,
  LOG_HEADER_BYTES,
  RECORD_HEADER_BYTES,
  type RecordSalt,
  sealRecord as seal,
} from "../../storage/log/record-format.ts";
import { RecordReader } from "../../storage/log/record-reader.ts";
import { LogDamageError } from "./log-errors.ts";

export const SEGMENT_MAGIC = "FLOTRAFT";
export const SEGMENT_HEADER_BYTES = LOG_HEADER_BYTES;
/** The only record type. */
const FLUSH = 1;
const PAGE_BYTES = 4096;
const ZEROS = new Uint8Array(PAGE_BYTES);

export interface Segment {
  readonly number: number;
  readonly path: string;
  file: FileHandle;
  readonly salt: RecordSalt;
  /** The preallocated length of the file, or 0 if the file grows with each record. */
  readonly allocatedBytes: number;
  /** The offset at which the next record will be written. */
  end: number;
  /** Everything before this offset is on disk. */
  durable: number;
  /** The number of entries that were written to the segment. */
  entries: number;
}

export function segmentName(number: number): string {
  return `${String(number).padStart(12, "0")}.log`;
}

/** Returns the number in a segment's file name, or `undefined` if `name` is not the name of a segment. */
export function segmentNumber(name: string): number | undefined {
  return /^\d{12}\.log$/.test(name) ? Number(name.slice(0, 12)) : undefined;
}

/** Writes a number up to 2^53 - 1 as eight bytes. */
export function writeU64(writer: ByteWriter, value: number): void {
  writer.u32(Math.floor(value / 0x1_0000_0000));
  writer.u32(value >>> 0);
}

export function readU64(bytes: Uint8Array, at: number): number {
  let value = 0;
  for (let i = at; i < at + 8; i++) value = value * 256 + bytes[i]!;
  return value;
}

/** Starts a record in `writer`, with room for the header. The payload follows. */
export function beginRecord(writer: ByteWriter): void {
  writer.reset();
  for (let at = 0; at < RECORD_HEADER_BYTES; at++) writer.u8(0);
}

/** Fills in the header of the record in `writer`, which will be written at the end of the segment. */
export function sealRecord(
  writer: ByteWriter,
  { salt, end, durable }: Omit<Segment, "file" | "entries">,
): void {
  seal(writer.view(), 0, writer.length, FLUSH, end, durable, salt);
}

/**
 * Writes the sealed record at the end of the segment. If the record enters a new page of a preallocated file,
 * zeros fill the rest of that page. The page may have left the page cache, and the kernel would then read it
 * from the disk before overwriting only a part of it.
 */
export function writeRecord(writer: ByteWriter, { file, end: start, allocatedBytes }: Segment): void {
  const { length } = writer;
  const pageEnd = Math.ceil((start + length) / PAGE_BYTES) * PAGE_BYTES;
  if (pageEnd - PAGE_BYTES >= start && pageEnd <= allocatedBytes)
    writer.appendRange(ZEROS, 0, pageEnd - start - length);
  try {
    file.write(writer.view(), 0, writer.length, start);
  } finally {
    writer.truncate(length);
  }
}

/**
 * Encodes the header of segment `number`. `previousEnd` is the offset at which the previous segment ended, or
 * 0 for the first segment.
 */
export function segmentHeader(number: number, previousEnd: number): Uint8Array {
  return encodeLogHeader(SEGMENT_MAGIC, number, previousEnd);
}

export function patchU64(writer: ByteWriter, at: number, value: number): void {
  writer.patchU32(at, Math.floor(value / 0x1_0000_0000));
  writer.patchU32(at + 4, value >>> 0);
}

/** Opens a segment for reading. The reader throws `LogDamageError` for damage. */
export function readSegment(fs: FileSystem, path: string, number: number): RecordReader {
  return new RecordReader(fs, path, SEGMENT_MAGIC, number, damaged);
}

/**
 * Calls `visit` at every record of a newly opened segment, in order. Throws `LogDamageError` if a record
 * cannot be read, unless it is an unfinished write at the end of the newest segment (`isLast`).
 */
export function visitRecords(reader: RecordReader, isLast: boolean, visit: () => void): void {
  while (reader.next()) visit();
  if (reader.headerFault !== undefined) reader.refuse("the segment was complete once");
  if (isLast) reader.refuseUnlessTorn();
  else if (reader.fault !== undefined) reader.refuse("the log goes on in a later segment");
}

/**
 * Whether a crash interrupted the creation of the newest segment, so that nothing in it was acknowledged.
 * That is the case if the first record is unreadable, and no later record proves that the segment had been
 * synced. With such proof, the unreadable record is disk damage.
 */
export function wasInterrupted(reader: RecordReader): boolean {
  return !reader.next() && reader.findWitness(0, 0) === undefined;
}

/** Returns the offset at which the previous segment ended, from the header of the reader's segment. */
export function previousEnd(reader: RecordReader): number {
  if (reader.headerFault !== undefined)
    throw damaged(reader.path, 0, `${reader.headerFault}; the segment was complete once, so this is damage`);
  return reader.mark;
}

function damaged(path: string, at: number, what: string): LogDamageError {
  return new LogDamageError(`cannot read the Raft log: ${path}, offset ${at}: ${what}`);
}
