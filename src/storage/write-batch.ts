import { assert } from "../lib/assert.ts";
import { compareBytes } from "../lib/bytes.ts";
import { copyBytes } from "../lib/copy-bytes.ts";
import { freeBuffer } from "../lib/large-buffers.ts";
import { attributeBytes, isExtended, KIND_DELETE, valueKind, writeAttributes } from "./attributes.ts";
import { GrowingBytes, readU32, writeU32, writeU64 } from "./encoding.ts";
import type { WriteBatch } from "./engine.ts";
import { invalid } from "./storage-error.ts";

/** Length of the batch header: u64 record number, u32 count. The log fills in the record number. */
export const BATCH_HEADER_BYTES = 12;
/**
 * Length of an operation's header: u8 kind, u32 key length, u32 value length. A put stores its expiry time
 * and revision before the value, and counts them in the value length. Its kind byte says which of them are
 * present (`attributes.ts`).
 */
export const OPERATION_HEADER_BYTES = 9;
export const OPERATION_DELETE = KIND_DELETE;
/** The kind of an operation that deletes a range. Its key is the start, and its value the exclusive end. */
export const OPERATION_DELETE_RANGE = 3;

const INITIAL_BYTES = 512;
/** A batch that is used again does not keep the buffer of a very large value. */
const KEPT_BYTES_MAX = 48 * 1024 * 1024;

export interface BatchLimits {
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  /**
   * The maximum length of all operations of a batch. An operation takes 9 bytes in addition to its key and
   * value, or 17 if the value expires. A revision adds up to 7 bytes.
   */
  readonly batchBytesMax: number;
}

const NO_LIMITS: BatchLimits = {
  keyBytesMax: 0x7fff_ffff,
  valueBytesMax: 0x7fff_ffff,
  batchBytesMax: 0x7fff_ffff,
};

export function assertBytes(bytes: Uint8Array, what: string): void {
  if (!(bytes instanceof Uint8Array)) {
    const found: unknown = bytes;
    throw new TypeError(`${what} must be a Uint8Array, found ${found === null ? "null" : typeof found}`);
  }
}

/**
 * A batch in the encoding of the log and the memtable, so that neither encodes it again: `u64 record number,
 * u32 count`, then for each operation `u8 kind, u32 key length, u32 value length, key, value`.
 */
export class EncodedBatch implements WriteBatch {
  #bytes = new GrowingBytes(INITIAL_BYTES);
  readonly #limits: BatchLimits;
  readonly #isPlain: boolean;
  #count = 0;
  #kinds = 0;

  /**
   * With `isPlain`, `put` ignores its arguments for the revision and the collection flag. A store that is
   * used as a library sets this option.
   */
  constructor(limits = NO_LIMITS, isPlain = false) {
    this.#limits = limits;
    this.#isPlain = isPlain;
    this.#bytes.length = BATCH_HEADER_BYTES;
  }

  put(key: Uint8Array, value: Uint8Array, expiresAt = 0, revision = 0, isCollection = false): void {
    assertBytes(value, "a value");
    if (value.length > this.#limits.valueBytesMax) {
      throw invalid(`a value has ${value.length} bytes, at most ${this.#limits.valueBytesMax} are allowed`);
    }
    if (expiresAt !== 0 && !(expiresAt > 0 && Number.isSafeInteger(expiresAt)))
      throw invalid(`expiresAt must be a whole number of milliseconds above 0, found ${expiresAt}`);
    const stored = this.#isPlain ? 0 : revision;
    if (!(stored >= 0 && Number.isSafeInteger(stored)))
      throw invalid(`a revision must be a non-negative safe integer, found ${stored}`);
    const kind = valueKind(expiresAt, stored, isCollection && !this.#isPlain);
    const out = this.#operation(kind, key, attributeBytes(kind) + value.length);
    const at = writeAttributes(out.bytes, out.length, kind, expiresAt, stored);
    out.bytes.set(value, at);
    out.length = at + value.length;
    this.#kinds |= kind;
  }

  delete(key: Uint8Array): void {
    this.#operation(OPERATION_DELETE, key, 0);
  }

  deleteRange(gte: Uint8Array, lt: Uint8Array): void {
    this.#checkKey(gte);
    this.#checkKey(lt);
    if (compareBytes(gte, lt) >= 0) return;
    const out = this.#operation(OPERATION_DELETE_RANGE, gte, lt.length);
    copyBytes(out.bytes, out.length, lt, 0, lt.length);
    out.length += lt.length;
  }

  clear(): void {
    if (this.#bytes.bytes.length > KEPT_BYTES_MAX) {
      freeBuffer(this.#bytes.bytes);
      this.#bytes = new GrowingBytes(INITIAL_BYTES);
    }
    this.#bytes.length = BATCH_HEADER_BYTES;
    this.#count = 0;
    this.#kinds = 0;
  }

  /**
   * Whether the batch fits the format of the write-ahead log, which cannot store revisions or the collection
   * flag.
   */
  get isLoggable(): boolean {
    return !isExtended(this.#kinds);
  }

  get count(): number {
    return this.#count;
  }

  get byteLength(): number {
    return this.#bytes.length;
  }

  /** The encoded batch: the first `byteLength` bytes. Borrowed until the batch changes. */
  get bytes(): Uint8Array {
    return this.#bytes.bytes;
  }

  #checkKey(key: Uint8Array): void {
    assertBytes(key, "a key");
    if (key.length > this.#limits.keyBytesMax)
      throw invalid(`a key has ${key.length} bytes, at most ${this.#limits.keyBytesMax} are allowed`);
  }

  /**
   * Appends an operation without its value. If a limit is exceeded, throws and leaves the batch unchanged.
   */
  #operation(kind: number, key: Uint8Array, valueLength: number): GrowingBytes {
    this.#checkKey(key);
    const out = this.#bytes;
    const more = OPERATION_HEADER_BYTES + key.length + valueLength;
    if (out.length + more > this.#limits.batchBytesMax)
      throw invalid(`a batch would exceed its limit of ${this.#limits.batchBytesMax} bytes`);
    out.reserve(more);
    const { bytes } = out;
    let at = out.length;
    bytes[at] = kind;
    writeU32(bytes, at + 1, key.length);
    writeU32(bytes, at + 5, valueLength);
    at += OPERATION_HEADER_BYTES;
    copyBytes(bytes, at, key, 0, key.length);
    out.length = at + key.length;
    this.#count++;
    return out;
  }
}

/** Throws `TypeError` if another kind of engine has made the batch. */
export function encodedBatch(batch: WriteBatch): EncodedBatch {
  if (!(batch instanceof EncodedBatch))
    throw new TypeError("the batch belongs to another engine: make it with this one's newBatch");
  return batch;
}

export function writeBatchHeader(bytes: Uint8Array, at: number, recordNumber: number, count: number): void {
  writeU64(bytes, at, recordNumber);
  writeU32(bytes, at + 8, count);
}

/**
 * Asserts that `bytes[start, end)` is a well-formed batch. The caller has verified the log record's checksum,
 * so a malformed batch means a bug or a forged file, not disk damage.
 */
export function assertBatch(bytes: Uint8Array, start: number, end: number): void {
  assert(end - start >= BATCH_HEADER_BYTES, `batch of ${end - start} bytes has no header`);
  const count = readU32(bytes, start + 8);
  let at = start + BATCH_HEADER_BYTES;
  for (let i = 0; i < count; i++) {
    assert(at + OPERATION_HEADER_BYTES <= end, `operation ${i} of ${count} begins behind the batch's end`);
    assert(bytes[at]! <= OPERATION_DELETE_RANGE, `operation ${i} has the unknown kind ${bytes[at]}`);
    const valueLength = readU32(bytes, at + 5);
    assert(valueLength >= attributeBytes(bytes[at]!), `operation ${i} has no room for its time`);
    at += OPERATION_HEADER_BYTES + readU32(bytes, at + 1) + valueLength;
  }
  assert(at === end, `batch of ${count} operations ends at ${at}, expected ${end}`);
}
