/**
 * What DUMP returns and RESTORE takes: Redis' format for a value in a snapshot file, its version in two bytes and a checksum in eight. Of
 * the types there are strings only. Redis compresses long ones. Flotilla reads those, and writes them as they are.
 */
import { fromUtf8, utf8 } from "../../lib/bytes.ts";

const STRING_TYPE = 0;
/** That of Redis 7.0. */
const VERSION = 10;
/** Later versions changed nothing about strings. */
const VERSION_MAX = 12;
const FOOTER_BYTES = 10;

const INT8 = 0xc0;
const INT16 = 0xc1;
const INT32 = 0xc2;
const COMPRESSED = 0xc3;

export const BAD_FOOTER = "ERR DUMP payload version or checksum are wrong";
const BAD_DATA = "ERR Bad data format";

export function dumpOf(value: Uint8Array): Uint8Array {
  const body = smallIntegerOf(value) ?? [...lengthPrefix(value.length)];
  const isInteger = body[0]! >= INT8;
  return withFooter([Uint8Array.of(STRING_TYPE, ...body), ...(isInteger ? [] : [value])]);
}

export function withFooter(parts: readonly Uint8Array[]): Uint8Array {
  const bytes = Buffer.concat([...parts, new Uint8Array(FOOTER_BYTES)]);
  bytes.writeUInt16LE(VERSION, bytes.length - FOOTER_BYTES);
  bytes.writeBigUInt64LE(crc64(bytes.subarray(0, -8)), bytes.length - 8);
  return bytes;
}

/** A view of a dump without its footer; `undefined`: the version or the checksum is wrong. */
export function bodyOf(dump: Uint8Array): Buffer | undefined {
  const bytes = Buffer.from(dump.buffer, dump.byteOffset, dump.length);
  if (bytes.length < FOOTER_BYTES) return undefined;
  const isKnown = bytes.readUInt16LE(bytes.length - FOOTER_BYTES) <= VERSION_MAX;
  if (!isKnown || bytes.readBigUInt64LE(bytes.length - 8) !== crc64(bytes.subarray(0, -8))) return undefined;
  return bytes.subarray(0, -FOOTER_BYTES);
}

/** The value in a dump, or the error that Redis returns. */
export function valueOfDump(dump: Uint8Array): Uint8Array | string {
  const body = bodyOf(dump);
  if (body === undefined) return BAD_FOOTER;
  if (body[0] !== STRING_TYPE) return BAD_DATA;
  try {
    return readString(body.subarray(1)) ?? BAD_DATA;
  } catch (error) {
    // A read beyond the end.
    if (error instanceof RangeError) return BAD_DATA;
    throw error;
  }
}

/** An integer of at most 32 bits takes less space than its digits. */
function smallIntegerOf(value: Uint8Array): number[] | undefined {
  if (value.length > 11) return undefined;
  const text = fromUtf8(value);
  const integer = Number(text);
  if (!/^(0|-?[1-9]\d*)$/.test(text) || (integer | 0) !== integer) return undefined;
  if (integer === (integer << 24) >> 24) return [INT8, integer & 0xff];
  if (integer === (integer << 16) >> 16) return [INT16, integer & 0xff, (integer >> 8) & 0xff];
  return [INT32, ...[0, 8, 16, 24].map((shift) => (integer >> shift) & 0xff)];
}

export function lengthPrefix(length: number): readonly number[] {
  if (length < 64) return [length];
  if (length < 16_384) return [0x40 | (length >> 8), length & 0xff];
  return [0x80, length >>> 24, (length >> 16) & 0xff, (length >> 8) & 0xff, length & 0xff];
}

export function readString(bytes: Buffer): Uint8Array | undefined {
  const first = bytes.readUInt8(0);
  if (first === INT8) return utf8(String(bytes.readInt8(1)));
  if (first === INT16) return utf8(String(bytes.readInt16LE(1)));
  if (first === INT32) return utf8(String(bytes.readInt32LE(1)));
  if (first === COMPRESSED) {
    const packed = readLength(bytes, 1);
    const whole = readLength(bytes, packed.end);
    if (whole.end + packed.length !== bytes.length) return undefined;
    return decompress(bytes.subarray(whole.end), whole.length);
  }
  const { length, end } = readLength(bytes, 0);
  return end + length === bytes.length ? new Uint8Array(bytes.subarray(end)) : undefined;
}

export function readLength(bytes: Buffer, at: number): { readonly length: number; readonly end: number } {
  const first = bytes.readUInt8(at);
  if (first < 0x40) return { length: first, end: at + 1 };
  if (first < 0x80) return { length: bytes.readUInt16BE(at) & 0x3fff, end: at + 2 };
  if (first === 0x80) return { length: bytes.readUInt32BE(at + 1), end: at + 5 };
  throw new RangeError("no length");
}

/** LZF: runs of plain bytes, and references to earlier bytes. */
function decompress(packed: Uint8Array, length: number): Uint8Array | undefined {
  // A byte stands for at most 264 / 3 others.
  if (length > packed.length * 90) return undefined;
  const result = new Uint8Array(length);
  let to = 0;
  for (let from = 0; from < packed.length; ) {
    const control = packed[from++]!;
    if (control < 32) {
      const run = packed.subarray(from, from + control + 1);
      if (run.length <= control || to + run.length > length) return undefined;
      result.set(run, to);
      from += run.length;
      to += run.length;
      continue;
    }
    let count = (control >> 5) + 2;
    if (count === 9) count += packed[from++] ?? 0;
    const source = to - ((control & 0x1f) << 8) - (packed[from++] ?? 0) - 1;
    if (source < 0 || to + count > length) return undefined;
    for (let i = 0; i < count; i++) result[to++] = result[source + i]!;
  }
  return to === length ? result : undefined;
}

/** The table of CRC-64 (Jones, reflected), each entry as its low and its high half. */
const CRC_LOW = new Uint32Array(256);
const CRC_HIGH = new Uint32Array(256);
for (let byte = 0; byte < 256; byte++) {
  let crc = BigInt(byte);
  for (let bit = 0; bit < 8; bit++) crc = (crc & 1n) === 1n ? (crc >> 1n) ^ 0x95ac9329ac4bc9b5n : crc >> 1n;
  CRC_LOW[byte] = Number(crc & 0xffff_ffffn);
  CRC_HIGH[byte] = Number(crc >> 32n);
}

function crc64(bytes: Uint8Array): bigint {
  let low = 0;
  let high = 0;
  for (let i = 0; i < bytes.length; i++) {
    const entry = (low ^ bytes[i]!) & 0xff;
    low = ((low >>> 8) | (high << 24)) ^ CRC_LOW[entry]!;
    high = (high >>> 8) ^ CRC_HIGH[entry]!;
  }
  return (BigInt(high >>> 0) << 32n) | BigInt(low >>> 0);
}
