/**
 * The format of a table file around its blocks (`docs/internals/formats/sstable.md` is the reference):
 *
 *     table = data blocks and partitions, top index, range tombstone block (if there are any), properties block, footer
 *
 * A partition (`partition.ts`) has the index and the bloom filter of the data blocks between the previous
 * partition and itself. The top index has an entry for each partition. So opening a table reads only its last
 * kilobytes, however long it is. Everything else is read on demand, and can be evicted.
 *
 * Each block is followed by a trailer: u8 compression, u64 checksum. The checksum is the XXH64 of the stored
 * block and its compression byte, XORed with the block's position (file number * 2^40 + offset). So a valid
 * block at the wrong position is detected too.
 */
import { assert } from "../../lib/assert.ts";
import { xxh64 } from "../../lib/hash.ts";
import { zstdCompress, zstdDecompress } from "../../lib/zstd.ts";
import { GrowingBytes, readBigU64, readU32, readU64, writeBigU64, writeU32, writeU64 } from "../encoding.ts";
import { corrupt, newerFormat } from "../storage-error.ts";

export const TABLE_FORMAT_VERSION = 3;
/** The version of a table without revisions and collections, which every release can read. */
const PLAIN_FORMAT_VERSION = 2;
export const BLOCK_TRAILER_BYTES = 9;
export const FOOTER_BYTES = 64;
/** Length of an index entry's value: u64 offset, u32 length of a stored block without its trailer. */
export const BLOCK_POINTER_BYTES = 12;
const COMPRESSION_NONE = 0;
const COMPRESSION_ZSTD = 1;
/** A block is stored uncompressed if compression saves less than one part in this many. */
const WORTHWHILE = 8;
const MAGIC = new TextEncoder().encode("FLOTTABL");

/** Offset and length of a stored block, without its trailer, in bytes. */
export interface BlockPointer {
  readonly offset: number;
  readonly length: number;
}

export interface Footer {
  readonly topIndex: BlockPointer;
  /** Length 0: the table has no range tombstones. */
  readonly rangeTombstones: BlockPointer;
  readonly properties: BlockPointer;
}

/** The properties in a table's own file. Keys are owned. */
export interface TableProperties {
  readonly entries: number;
  readonly tombstones: number;
  readonly rangeTombstones: number;
  /** Number of entries that expire, and the latest expiry (milliseconds; 0 without any). */
  readonly expiring: number;
  readonly latestExpiry: number;
  /**
   * Number of entries that are older versions of the key before them, kept for a snapshot when the table was
   * written.
   */
  readonly overwritten: number;
  readonly dataBlocks: number;
  readonly partitions: number;
  /**
   * Bytes of all data blocks before compression, and of the longest block of any kind, which a reader must
   * have room for.
   */
  readonly rawBytes: number;
  readonly longestBlock: number;
  readonly smallestSequence: number;
  readonly largestSequence: number;
  readonly smallestKey: Uint8Array;
  readonly largestKey: Uint8Array;
  /** False: the table ends just before `largestKey`, because a range tombstone ends there. */
  readonly largestKeyIncluded: boolean;
}

/** Compression of data blocks. */
export type Compression = "none" | "zstd";

/**
 * Appends a block and its trailer to `out`. Byte 0 of `out` will be byte `outOffset` of table `fileNumber`.
 */
export function appendBlock(
  out: GrowingBytes,
  outOffset: number,
  fileNumber: number,
  block: Uint8Array,
  compression: Compression,
): BlockPointer {
  const start = out.length;
  const compressed = compression === "zstd" ? zstdCompress(block) : undefined;
  const worthwhile =
    compressed !== undefined && compressed.length <= block.length - block.length / WORTHWHILE;
  const stored = worthwhile ? compressed : block;
  out.append(stored);
  out.u8(worthwhile ? COMPRESSION_ZSTD : COMPRESSION_NONE);
  const offset = outOffset + start;
  const checksum = blockChecksum(out.bytes.subarray(start, out.length), fileNumber, offset);
  out.reserve(8);
  writeBigU64(out.bytes, out.length, checksum);
  out.length += 8;
  return { offset, length: stored.length };
}

/**
 * Checks a block that was read with its trailer, and decompresses it. Returns a view of `bytes`, or new
 * bytes. `longestBlock`: maximum length of a block, from the table's properties. Throws `CORRUPT`.
 */
export function openBlock(
  bytes: Uint8Array,
  fileNumber: number,
  offset: number,
  path: string,
  longestBlock: number,
): Uint8Array {
  const length = bytes.length - BLOCK_TRAILER_BYTES;
  const found = readBigU64(bytes, length + 1);
  const compression = checkBlock(bytes.subarray(0, length + 1), found, fileNumber, offset, path);
  const stored = bytes.subarray(0, length);
  return compression === "none" ? stored : decompressBlock(stored, offset, path, longestBlock);
}

/**
 * Checks a block with its compression byte (`bytes`) against the checksum `found`. Returns how it is
 * compressed. Throws `CORRUPT`.
 */
export function checkBlock(
  bytes: Uint8Array,
  found: bigint,
  fileNumber: number,
  offset: number,
  path: string,
): Compression {
  const length = bytes.length - 1;
  const expected = blockChecksum(bytes, fileNumber, offset);
  if (found !== expected) {
    throw corrupt(
      path,
      offset,
      `a block of ${length} bytes has the checksum ${found.toString(16)}, expected ${expected.toString(16)}`,
    );
  }
  if (bytes[length] === COMPRESSION_NONE) return "none";
  if (bytes[length] === COMPRESSION_ZSTD) return "zstd";
  throw corrupt(path, offset, `a block has the unknown compression ${bytes[length]}`);
}

/** Decompresses a block whose checksum was right. Owned by the caller. Throws `CORRUPT`. */
export function decompressBlock(
  stored: Uint8Array,
  offset: number,
  path: string,
  longestBlock: number,
): Uint8Array {
  const block = zstdDecompress(stored, longestBlock);
  if (block === undefined) {
    const what = `a block of ${stored.length} bytes is not a zstd frame of at most ${longestBlock} bytes`;
    throw corrupt(path, offset, what);
  }
  return block;
}

/** The checksum of a block with its compression byte, at `offset`. */
export function blockChecksum(bytes: Uint8Array, fileNumber: number, offset: number): bigint {
  return xxh64(bytes) ^ BigInt.asUintN(64, (BigInt(fileNumber) << 40n) + BigInt(offset));
}

/**
 * The footer: the last 64 bytes of a table. Owned by the caller. In every version, the footer's length and
 * the positions of version, checksum and magic must stay, so that an older program can report a newer format.
 */
export function encodeFooter(footer: Footer, hasExtendedEntries: boolean): Uint8Array {
  const bytes = new Uint8Array(FOOTER_BYTES);
  let at = 0;
  for (const { offset, length } of [footer.topIndex, footer.rangeTombstones, footer.properties]) {
    writeU64(bytes, at, offset);
    writeU32(bytes, at + 8, length);
    at += 12;
  }
  writeU32(bytes, 44, hasExtendedEntries ? TABLE_FORMAT_VERSION : PLAIN_FORMAT_VERSION);
  writeBigU64(bytes, 48, xxh64(bytes.subarray(0, 48)));
  bytes.set(MAGIC, 56);
  return bytes;
}

/** Decodes and checks the footer of a table of `fileBytes` bytes. Throws `CORRUPT` or `NEWER`. */
export function decodeFooter(bytes: Uint8Array, path: string, fileBytes: number): Footer {
  assert(bytes.length === FOOTER_BYTES, `footer of ${bytes.length} bytes`);
  const at = fileBytes - FOOTER_BYTES;
  for (let i = 0; i < MAGIC.length; i++) {
    if (bytes[56 + i] !== MAGIC[i])
      throw corrupt(path, at, "the footer does not end with FLOTTABL: not a table");
  }
  if (readBigU64(bytes, 48) !== xxh64(bytes.subarray(0, 48)))
    throw corrupt(path, at, "the footer's checksum is wrong");
  const version = readU32(bytes, 44);
  if (version > TABLE_FORMAT_VERSION) throw newerFormat(path, version, TABLE_FORMAT_VERSION);
  if (version < PLAIN_FORMAT_VERSION) {
    throw corrupt(
      path,
      at,
      `the table has format version ${version}, this program reads ${PLAIN_FORMAT_VERSION} to ${TABLE_FORMAT_VERSION}`,
    );
  }
  const pointer = (position: number): BlockPointer => {
    const length = readU32(bytes, position + 8);
    // A plain number is enough: an offset above 2^53 is rounded, but far behind the end of the file anyway.
    const offset = readU32(bytes, position + 4) * 0x1_0000_0000 + readU32(bytes, position);
    if (offset + length + BLOCK_TRAILER_BYTES > at)
      throw corrupt(path, at, `the footer points to ${offset}+${length}, beyond the last block`);
    return { offset, length };
  };
  return { topIndex: pointer(0), rangeTombstones: pointer(12), properties: pointer(24) };
}

/** Owned by the caller. */
export function encodeProperties(properties: TableProperties): Uint8Array {
  const out = new GrowingBytes(128);
  for (const number of NUMBERS) out.u64(properties[number]);
  out.prefixed(properties.smallestKey);
  out.prefixed(properties.largestKey);
  out.u8(properties.largestKeyIncluded ? 1 : 0);
  return out.view();
}

/** The u64 properties in file order. */
const NUMBERS = [
  "entries",
  "tombstones",
  "rangeTombstones",
  "expiring",
  "latestExpiry",
  "overwritten",
  "dataBlocks",
  "partitions",
  "rawBytes",
  "longestBlock",
  "smallestSequence",
  "largestSequence",
] as const satisfies readonly (keyof TableProperties)[];

/** Decodes the properties block, whose checksum was right. */
export function decodeProperties(bytes: Uint8Array): TableProperties {
  const smallestAt = NUMBERS.length * 8;
  assert(bytes.length >= smallestAt + 9, "table properties: too short");
  const numbers = Object.fromEntries(NUMBERS.map((name, i) => [name, readU64(bytes, i * 8)]));
  const smallestEnd = smallestAt + 4 + readU32(bytes, smallestAt);
  assert(smallestEnd + 5 <= bytes.length, "table properties: the lowest key is too long");
  const largestEnd = smallestEnd + 4 + readU32(bytes, smallestEnd);
  assert(largestEnd + 1 === bytes.length, "table properties: lengths do not add up");
  return {
    ...(numbers as Record<(typeof NUMBERS)[number], number>),
    smallestKey: bytes.slice(smallestAt + 4, smallestEnd),
    largestKey: bytes.slice(smallestEnd + 4, largestEnd),
    largestKeyIncluded: bytes[largestEnd] === 1,
  };
}
