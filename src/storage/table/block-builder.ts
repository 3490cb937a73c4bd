import { copyBytes } from "../../lib/copy-bytes.ts";
import { writeVarint } from "../../lib/varint.ts";
import { attributeBytes, isExtended, KIND_DELETE, valueKind, writeAttributes } from "../attributes.ts";
import { GrowingBytes, writeU32 } from "../encoding.ts";
import { compareRanges, type Entry } from "../entry.ts";

/**
 * Builds a block: sorted entries, each encoded as the difference from the one before, with restart points.
 *
 *     entry   = varint shared key bytes, varint other key bytes, varint value length, u56 sequence, u8 kind,
 *               attributes (`attributes.ts`), the other key bytes, the value
 *     block   = entries, u32 offset of each restart point, u32 number of restart points
 *
 * Every `restartInterval` entries, a key is written completely, so that a search can start there. Index
 * blocks have an interval of 1.
 */
export class BlockBuilder {
  readonly #out = new GrowingBytes(8192);
  readonly #restartInterval: number;
  readonly #restarts: number[] = [];
  #sinceRestart = 0;
  #count = 0;
  #last = new Uint8Array(256);
  #lastLength = 0;
  #kinds = 0;

  constructor(restartInterval: number) {
    this.#restartInterval = restartInterval;
  }

  get count(): number {
    return this.#count;
  }

  /** Whether any entry added so far, in any block, has a revision or is a collection. */
  get hasExtendedEntries(): boolean {
    return isExtended(this.#kinds);
  }

  /** The length in bytes that the block would have if it were finished now. */
  get byteLength(): number {
    return this.#out.length + this.#restarts.length * 4 + 4;
  }

  /** The last key that was added, which `finish` does not clear. Borrowed until the next `add`. */
  get lastKey(): Uint8Array {
    return this.#last.subarray(0, this.#lastLength);
  }

  compareLastKey(key: Uint8Array, start: number, end: number): number {
    return compareRanges(this.#last, 0, this.#lastLength, key, start, end);
  }

  /** Adds the next entry. All bytes are copied. */
  add(entry: Entry): void {
    const { keyBytes: key, keyStart, keyEnd, sequence, expiresAt, revision } = entry;
    const kind = entry.tombstone ? KIND_DELETE : valueKind(expiresAt, revision, entry.isCollection);
    const out = this.#out;
    const keyLength = keyEnd - keyStart;
    const valueLength = entry.tombstone ? 0 : entry.valueEnd - entry.valueStart;
    out.reserve(15 + 8 + attributeBytes(kind) + keyLength + valueLength);
    let shared = 0;
    if (this.#count === 0 || this.#sinceRestart === this.#restartInterval) {
      this.#restarts.push(out.length);
      this.#sinceRestart = 0;
    } else {
      const common = Math.min(this.#lastLength, keyLength);
      while (shared < common && this.#last[shared] === key[keyStart + shared]) shared++;
    }
    const { bytes } = out;
    let at = writeVarint(bytes, out.length, shared);
    at = writeVarint(bytes, at, keyLength - shared);
    at = writeVarint(bytes, at, valueLength);
    writeU32(bytes, at, sequence >>> 0);
    writeU32(bytes, at + 4, Math.floor(sequence / 0x1_0000_0000));
    bytes[at + 7] = kind;
    this.#kinds |= kind;
    at = writeAttributes(bytes, at + 8, kind, expiresAt, revision);
    copyBytes(bytes, at, key, keyStart + shared, keyEnd);
    at += keyLength - shared;
    if (valueLength > 0) {
      copyBytes(bytes, at, entry.valueBytes, entry.valueStart, entry.valueEnd);
      at += valueLength;
    }
    out.length = at;
    if (keyLength > this.#last.length) {
      this.#last = new Uint8Array(keyLength * 2);
      shared = 0;
    }
    copyBytes(this.#last, shared, key, keyStart + shared, keyEnd);
    this.#lastLength = keyLength;
    this.#sinceRestart++;
    this.#count++;
  }

  /** The finished block, borrowed until the next `add`. The builder is empty again. */
  finish(): Uint8Array {
    for (const restart of this.#restarts) this.#out.u32(restart);
    this.#out.u32(this.#restarts.length);
    const block = this.#out.view();
    this.#out.length = 0;
    this.#restarts.length = 0;
    this.#sinceRestart = 0;
    this.#count = 0;
    return block;
  }
}
