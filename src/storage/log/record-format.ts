/**
 * The format of files with checksummed records: the write-ahead log, the manifest and the Raft log
 * (`docs/internals/formats/record-log.md` is the reference).
 *
 *     file   = header, records
 *     header = 8 bytes magic, u32 format version, u32 zero, u64 number, u64 mark, u64 checksum of the 32 bytes before
 *     record = u64 checksum, u32 header checksum, u32 payload length, u32 position, u32 durable, u8 type, payload
 *
 * A record stores its own position in the file, and the offset up to which the file was durable when the
 * record was written. With these, a reader can distinguish a write that a crash cut short from damage (see
 * `RecordReader`).
 *
 * The file's number is the seed of its checksums. A reused file still has old records after the new ones,
 * even at valid positions, but their checksums have another seed. The record header has its own checksum, so
 * that a length is verified before it is used, and so that a reader can reject bytes that are no record
 * without reading a payload.
 */
import { assert } from "../../lib/assert.ts";
import { xxh32Of, xxh64 } from "../../lib/hash.ts";
import { readBigU64, readU32, readU64, writeBigU64, writeU32, writeU64 } from "../encoding.ts";

export const RECORD_LOG_VERSION = 2;
export const LOG_HEADER_BYTES = 40;
export const RECORD_HEADER_BYTES = 25;
/** The maximum size of a log file, because a record stores its position as a u32. */
export const LOG_FILE_BYTES_MAX = 0xffff_ffff;

const CHECKSUM = 0;
const CHECKED_FROM = 8;
const HEADER_CHECKSUM = 8;
const LENGTH = 12;
/**
 * Offsets within a record's header. The field at `RECORD_POSITION` holds the record's position in the file.
 * The field at `RECORD_DURABLE` holds how much of the file was synced when the record was written.
 */
export const RECORD_POSITION = 16;
export const RECORD_DURABLE = 20;
const TYPE = 24;

/** The seeds of a file's record checksums. */
export interface RecordSalt {
  readonly seed64: bigint;
  readonly seed32: number;
}

export function recordSalt(number: number): RecordSalt {
  return { seed64: BigInt(number), seed32: (number ^ Math.floor(number / 0x1_0000_0000)) >>> 0 };
}

/** Encodes a file header. `mark` is a number for the log's own use, such as the WAL's first record number. */
export function encodeLogHeader(magic: string, number: number, mark: number): Uint8Array {
  assert(magic.length === 8, `magic ${magic} is not 8 bytes long`);
  const bytes = new Uint8Array(LOG_HEADER_BYTES);
  bytes.set(new TextEncoder().encode(magic));
  writeU32(bytes, 8, RECORD_LOG_VERSION);
  writeU64(bytes, 16, number);
  writeU64(bytes, 24, mark);
  writeBigU64(bytes, 32, xxh64(bytes.subarray(0, 32)));
  return bytes;
}

/** Whether `bytes` begin with a complete header, of any kind of log. */
export function isWholeLogHeader(bytes: Uint8Array): boolean {
  return bytes.length >= LOG_HEADER_BYTES && readBigU64(bytes, 32) === xxh64(bytes.subarray(0, 32));
}

/**
 * Validates a file header. Returns the `mark` that `encodeLogHeader` stored, or else the fault and its
 * offset.
 */
export function checkLogHeader(
  bytes: Uint8Array,
  magic: string,
  number: number,
): number | { readonly offset: number; readonly fault: string; readonly newerVersion?: number } {
  const found = new TextDecoder("latin1").decode(bytes.subarray(0, 8));
  if (found !== magic)
    return { offset: 0, fault: `the file begins with ${JSON.stringify(found)}, expected ${magic}` };
  const version = readU32(bytes, 8);
  if (version !== RECORD_LOG_VERSION) {
    const fault = `the file has format version ${version}, this program reads ${RECORD_LOG_VERSION}`;
    return version > RECORD_LOG_VERSION ? { offset: 8, fault, newerVersion: version } : { offset: 8, fault };
  }
  // The header's two u64 fields, at offsets 16 and 24, must fit into a JavaScript number.
  const tooLarge = [16, 24].find((at) => readU32(bytes, at + 4) >= 0x20_0000);
  if (tooLarge !== undefined) return { offset: tooLarge, fault: "a number is above 2^53" };
  if (readU64(bytes, 16) !== number)
    return { offset: 16, fault: `the header belongs to file ${readU64(bytes, 16)}` };
  return readU64(bytes, 24);
}

/** Writes the header of the record whose payload is already in `bytes[start + RECORD_HEADER_BYTES, end)`. */
export function sealRecord(
  bytes: Uint8Array,
  start: number,
  end: number,
  type: number,
  position: number,
  durable: number,
  salt: RecordSalt,
): void {
  assert(position + end - start <= LOG_FILE_BYTES_MAX, `a log file of ${position + end - start} bytes`);
  writeU32(bytes, start + LENGTH, end - start - RECORD_HEADER_BYTES);
  writeU32(bytes, start + RECORD_POSITION, position);
  writeU32(bytes, start + RECORD_DURABLE, durable);
  bytes[start + TYPE] = type;
  writeU32(bytes, start + HEADER_CHECKSUM, headerChecksum(bytes, start, salt));
  writeBigU64(bytes, start + CHECKSUM, xxh64(bytes.subarray(start + CHECKED_FROM, end), salt.seed64));
}

function headerChecksum(bytes: Uint8Array, start: number, salt: RecordSalt): number {
  return xxh32Of(bytes, start + LENGTH, start + RECORD_HEADER_BYTES, salt.seed32);
}

/** Describes what is wrong with the record header at `start`, or returns `undefined` if it is valid. */
export function faultOfRecordHeader(
  bytes: Uint8Array,
  start: number,
  position: number,
  salt: RecordSalt,
): string | undefined {
  const found = readU32(bytes, start + HEADER_CHECKSUM);
  const expected = headerChecksum(bytes, start, salt);
  if (found !== expected) {
    return `a record's header has the checksum ${found.toString(16)}, expected ${expected.toString(16)}`;
  }
  const says = readU32(bytes, start + RECORD_POSITION);
  return says === position ? undefined : `the record belongs to offset ${says}`;
}

/**
 * Verifies the checksum of the record `bytes[start, end)`, whose header is valid. Returns a description of
 * the mismatch, or `undefined` if there is none.
 */
export function faultOfRecord(
  bytes: Uint8Array,
  start: number,
  end: number,
  salt: RecordSalt,
): string | undefined {
  const found = readBigU64(bytes, start + CHECKSUM);
  const expected = xxh64(bytes.subarray(start + CHECKED_FROM, end), salt.seed64);
  if (found === expected) return undefined;
  const length = end - start - RECORD_HEADER_BYTES;
  return `a record of ${length} bytes has the checksum ${found.toString(16)}, expected ${expected.toString(16)}`;
}

export function payloadLength(bytes: Uint8Array, start: number): number {
  return readU32(bytes, start + LENGTH);
}

export function recordType(bytes: Uint8Array, start: number): number {
  return bytes[start + TYPE]!;
}
