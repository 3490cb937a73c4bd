import * as zlib from "node:zlib";

const POLYNOMIAL = 0xedb88320;
/**
 * Up to this many bytes, the lookup tables are faster than creating a view and calling zlib. For 8 bytes,
 * they take 24 ns instead of 131 ns.
 */
const SHORT_BYTES = 128;

/**
 * Eight tables of 256 numbers, for "slicing-by-8" (Kounavis and Berry 2008). Table k holds the CRC of each
 * byte value followed by k zero bytes.
 */
const TABLES = new Int32Array(8 * 256);
for (let at = 0; at < TABLES.length; at++) {
  let crc = at < 256 ? at : TABLES[at - 256]!;
  for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 0 ? crc >>> 1 : (crc >>> 1) ^ POLYNOMIAL;
  TABLES[at] = crc;
}

/** The CRC-32 of `bytes[start, end)`, as in zlib, Ethernet and PNG. */
export function crc32(bytes: Uint8Array, start = 0, end = bytes.length): number {
  return end - start <= SHORT_BYTES
    ? crc32ByTable(bytes, start, end)
    : zlib.crc32(bytes.subarray(start, end));
}

export function crc32OfAll(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((crc, piece) => zlib.crc32(piece, crc), 0);
}

export function crc32ByTable(bytes: Uint8Array, start: number, end: number): number {
  let crc = -1;
  let at = start;
  for (; at + 8 <= end; at += 8) {
    const low = crc ^ (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24));
    crc =
      TABLES[1792 + (low & 0xff)]! ^
      TABLES[1536 + ((low >>> 8) & 0xff)]! ^
      TABLES[1280 + ((low >>> 16) & 0xff)]! ^
      TABLES[1024 + (low >>> 24)]! ^
      TABLES[768 + bytes[at + 4]!]! ^
      TABLES[512 + bytes[at + 5]!]! ^
      TABLES[256 + bytes[at + 6]!]! ^
      TABLES[bytes[at + 7]!]!;
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ TABLES[(crc ^ bytes[at]!) & 0xff]!;
  return ~crc >>> 0;
}
