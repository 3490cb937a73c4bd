/**
 * The attributes that are stored with a value, in the encoding that batches, memtables, tables and the value
 * cache share.
 *
 *     kind byte  = bits 0-1: 0 tombstone, 1 value, 2 value that expires; bit 2: collection; bits 3-5: bytes of the revision
 *     attributes = u64 time of expiry if the value expires, then the revision, little-endian
 *
 * The kind byte alone gives the length of the attributes, so a search skips them without decoding them.
 */
import { readU32, readU64, writeU32, writeU64 } from "./encoding.ts";

export interface Attributes {
  /** The time at which the value expires, in milliseconds since the Unix epoch, or 0 for never. */
  expiresAt: number;
  /**
   * The version number that the writer gave the value, or 0 for none. The engine never expires a value that
   * has a revision: the writer must delete it.
   */
  revision: number;
  /**
   * Whether the value is the metadata of a collection rather than a string. The engine only stores this flag.
   */
  isCollection: boolean;
}

export const KIND_DELETE = 0;
const KIND_PUT = 1;
const KIND_PUT_EXPIRING = 2;
const KIND_MASK = 0b11;
const COLLECTION_FLAG = 0b100;
const REVISION_BYTES_SHIFT = 3;

const EXPIRY_BYTES = 8;
const TWO_32 = 0x1_0000_0000;

/** The kind byte of a value with these attributes. */
export function valueKind(expiresAt: number, revision: number, isCollection: boolean): number {
  return (
    (expiresAt === 0 ? KIND_PUT : KIND_PUT_EXPIRING) |
    (isCollection ? COLLECTION_FLAG : 0) |
    (revisionBytes(revision) << REVISION_BYTES_SHIFT)
  );
}

/** Whether an entry with this kind byte has a revision or is a collection. Both need table format 3. */
export function isExtended(kind: number): boolean {
  return kind > KIND_MASK;
}

/** Whether the attributes begin with a time of expiry. */
export function isExpiring(kind: number): boolean {
  return (kind & KIND_MASK) === KIND_PUT_EXPIRING;
}

/**
 * Whether the engine itself expires a value with this kind byte. If a value has a revision, the engine leaves
 * the deletion to the writer.
 */
export function expiresByItself(kind: number): boolean {
  return (kind & ~COLLECTION_FLAG) === KIND_PUT_EXPIRING;
}

/**
 * Returns the time at which the engine itself expires a value, or 0 for never. The result is 0 for a value
 * with a revision, because its writer must delete it.
 */
export function goneAt({ expiresAt, revision }: Readonly<Attributes>): number {
  return revision === 0 ? expiresAt : 0;
}

export function hasExpired(attributes: Readonly<Attributes>, now: number): boolean {
  return attributes.expiresAt !== 0 && attributes.expiresAt <= now && attributes.revision === 0;
}

export function attributeBytes(kind: number): number {
  return (isExpiring(kind) ? EXPIRY_BYTES : 0) + (kind >> REVISION_BYTES_SHIFT);
}

/** Encodes a value's attributes, and returns their end offset. `kind` says which ones to write. */
export function writeAttributes(
  bytes: Uint8Array,
  start: number,
  kind: number,
  expiresAt: number,
  revision: number,
): number {
  let at = start;
  if (isExpiring(kind)) {
    writeU64(bytes, at, expiresAt);
    at += EXPIRY_BYTES;
  }
  const end = at + (kind >> REVISION_BYTES_SHIFT);
  let rest = revision | 0;
  if (end - at > 4) {
    writeU32(bytes, at, rest);
    at += 4;
    rest = (revision / TWO_32) | 0;
  }
  for (; at < end; rest >>= 8) bytes[at++] = rest;
  return end;
}

/** Decodes a value's attributes into `out`, and returns their end offset. `kind` says which are present. */
export function readAttributes(bytes: Uint8Array, start: number, kind: number, out: Attributes): number {
  let at = start;
  out.expiresAt = 0;
  if (isExpiring(kind)) {
    out.expiresAt = readU64(bytes, at);
    at += EXPIRY_BYTES;
  }
  const length = kind >> REVISION_BYTES_SHIFT;
  out.revision =
    length < 4
      ? readShort(bytes, at, length)
      : readShort(bytes, at + 4, length - 4) * TWO_32 + readU32(bytes, at);
  out.isCollection = (kind & COLLECTION_FLAG) !== 0;
  return at + length;
}

export function copyAttributes(from: Readonly<Attributes>, to: Attributes): void {
  to.expiresAt = from.expiresAt;
  to.revision = from.revision;
  to.isCollection = from.isCollection;
}

/** The number of bytes needed to store `revision`. Comparisons are faster here than `Math.clz32`. */
function revisionBytes(revision: number): number {
  if (revision < 0x1_0000) return revision === 0 ? 0 : revision < 0x100 ? 1 : 2;
  if (revision < 0x100_0000) return 3;
  return revision < 2 ** 32 ? 4 : revision < 2 ** 40 ? 5 : revision < 2 ** 48 ? 6 : 7;
}

function readShort(bytes: Uint8Array, at: number, length: number): number {
  if (length === 0) return 0;
  return bytes[at]! | (length > 1 ? bytes[at + 1]! << 8 : 0) | (length > 2 ? bytes[at + 2]! << 16 : 0);
}
