import { assert } from "../../lib/assert.ts";
import { copyBytes } from "../../lib/copy-bytes.ts";
import { readVarint } from "../../lib/varint.ts";
import { attributeBytes, KIND_DELETE, readAttributes } from "../attributes.ts";
import { readU32 } from "../encoding.ts";
import { Entry, SEQUENCE_MAX } from "../entry.ts";
import type { Cursor } from "../iterator/cursor.ts";
import { keyHead, writeHead } from "../key-heads.ts";
import {
  type KeySamples,
  KeySamplesBuilder,
  PREFIX,
  prefixOrder,
  sampleBefore,
  sampleHead,
  samplePlace,
} from "./key-samples.ts";

/**
 * A block that was read and whose checksum was right (`block-builder.ts` has the format). Immutable. An
 * inconsistency despite a right checksum is a bug, so it fails an assertion.
 */
export class Block {
  readonly bytes: Uint8Array;
  /** Number of cursors that use the block. Its memory is reused only when there are none. */
  pins = 0;
  /** Where the entries end and the restart points begin. */
  readonly entriesEnd: number;
  readonly restartCount: number;
  /** Made by the second search; see `key-samples.ts`. */
  samples: KeySamples | undefined;
  wasSearched = false;

  /** The block is `bytes[0, end)`, and owns them from now on. */
  constructor(bytes: Uint8Array, end = bytes.length) {
    assert(end >= 4 && end <= bytes.length, "block: too short");
    this.bytes = bytes;
    this.restartCount = readU32(bytes, end - 4);
    this.entriesEnd = end - 4 - this.restartCount * 4;
    assert(this.entriesEnd >= 0, "block: more restart points than bytes");
  }

  restart(index: number): number {
    return readU32(this.bytes, this.entriesEnd + index * 4);
  }

  /**
   * Compares the entry at a restart point with (key, sequence). The first `common` bytes of both keys are
   * known to be equal. Returns twice the number of equal bytes, plus 0 if the entry sorts before (key,
   * sequence), 1 if not.
   */
  probe(index: number, key: Uint8Array, sequence: number, common: number): number {
    const { bytes } = this;
    // The shared length is always the one byte 0 at a restart point.
    let at = this.restart(index) + 1;
    let keyLength = bytes[at++]!;
    if (keyLength >= 0x80) {
      keyLength = readVarint(bytes, at - 1);
      while (bytes[at++]! >= 0x80);
    }
    while (bytes[at++]! >= 0x80);
    const keyAt = at + 8 + attributeBytes(bytes[at + 7]!);
    assert(keyAt + keyLength <= this.entriesEnd, "block: a key ends behind the entries");
    const end = Math.min(keyLength, key.length);
    let same = common;
    while (same < end && bytes[keyAt + same] === key[same]) same++;
    if (same < end) return 2 * same + (bytes[keyAt + same]! < key[same]! ? 0 : 1);
    if (keyLength !== key.length) return 2 * same + (keyLength < key.length ? 0 : 1);
    return 2 * same + (readSequence(bytes, at) > sequence ? 0 : 1);
  }

  /** Length of the key at a restart point. Asserts that it is within the entries. */
  restartKeyLength(index: number): number {
    const length = readVarint(this.bytes, this.restart(index) + 1);
    assert(this.restartKeyAt(index) + length <= this.entriesEnd, "block: a key ends behind the entries");
    return length;
  }

  /** Offset of the key at a restart point. */
  restartKeyAt(index: number): number {
    const { bytes } = this;
    let at = this.restart(index) + 1;
    at += varintBytes(bytes, at);
    at += varintBytes(bytes, at);
    return at + 8 + attributeBytes(bytes[at + 7]!);
  }
}

const EMPTY_BLOCK = new Block(new Uint8Array(4));

/** A cursor over the entries of one block at a time; `reset` switches to another one. */
export class BlockCursor implements Cursor {
  valid = false;
  readonly entry = new Entry();
  #block = EMPTY_BLOCK;
  #at = 0;
  #next = 0;
  /** Of the last entry: how much of its key is shared with the one before, and the length of the rest. */
  #shared = 0;
  #other = 0;
  /**
   * For `prev`: offsets of the entries of the restart interval before `#beforeAt`. Their keys can only be
   * read forward.
   */
  readonly #before: number[] = [];
  #beforeCount = 0;
  #beforeAt = -1;
  /** The keys of these entries, concatenated, and where each ends. */
  #keys = new Uint8Array(256);
  readonly #keyEnds: number[] = [];

  constructor() {
    this.entry.keyBytes = new Uint8Array(64);
  }

  /** Switches to `block`, at no entry. */
  reset(block: Block): void {
    this.#block = block;
    this.entry.valueBytes = block.bytes;
    this.#beforeAt = -1;
    this.valid = false;
  }

  /** Releases the block, so that the cursor does not keep it in memory. */
  clear(): void {
    this.reset(EMPTY_BLOCK);
  }

  seekToFirst(): void {
    this.#readAt(0);
  }

  seekToLast(): void {
    this.#at = this.#block.entriesEnd;
    this.prev();
  }

  seek(key: Uint8Array, sequence: number): void {
    const { entry } = this;
    const block = this.#block;
    if (block.samples !== undefined) {
      this.#readSample(block.samples, key, sequence);
    } else if (block.wasSearched && block.restartCount > 0) {
      block.samples = this.#sample();
      this.#readSample(block.samples, key, sequence);
    } else {
      block.wasSearched = true;
      this.#readAt(this.#restartBefore(key, sequence));
    }
    let common = 0;
    while (this.valid) {
      const { keyBytes, keyEnd } = entry;
      const end = Math.min(keyEnd, key.length);
      while (common < end && keyBytes[common] === key[common]) common++;
      if (common < end) {
        if (keyBytes[common]! > key[common]!) return;
      } else if (keyEnd !== key.length) {
        if (keyEnd > key.length) return;
      } else if (entry.sequence <= sequence) {
        return;
      }
      // This entry sorts before (key, sequence). So do all that share more bytes with it than it shares with
      // `key`.
      do this.#readAt(this.#next);
      while (this.#shared > common && this.valid);
      if (this.#shared < common) {
        // It sorts behind the key, unless it is a restart point, which never shares anything.
        if (this.#shared > 0) return;
        common = 0;
      }
    }
  }

  seekBefore(key: Uint8Array): void {
    this.seek(key, SEQUENCE_MAX);
    this.prev();
  }

  next(): void {
    this.#readAt(this.#next);
  }

  prev(): void {
    if (this.#beforeAt !== this.#at || this.#beforeCount === 0) this.#collectBefore(this.#at);
    if (this.#beforeCount === 0) {
      this.valid = false;
      return;
    }
    const index = --this.#beforeCount;
    const { entry } = this;
    const start = index === 0 ? 0 : this.#keyEnds[index - 1]!;
    const end = this.#keyEnds[index]!;
    copyBytes(entry.keyBytes, 0, this.#keys, start, end);
    entry.keyEnd = end - start;
    const at = this.#readHead(this.#before[index]!) + this.#other;
    this.#next = entry.valueEnd + at;
    entry.valueStart = at;
    entry.valueEnd = this.#next;
    this.#beforeAt = this.#at;
    this.valid = true;
  }

  /** Reads the entries of the restart interval before `target`, up to there. */
  #collectBefore(target: number): void {
    this.#beforeCount = 0;
    const index = this.#restartBelow(target);
    if (index < 0) return;
    let used = 0;
    for (
      this.#readAt(this.#block.restart(index));
      this.valid && this.#at < target;
      this.#readAt(this.#next)
    ) {
      const { keyBytes, keyEnd } = this.entry;
      if (used + keyEnd > this.#keys.length) {
        const larger = new Uint8Array((used + keyEnd) * 2);
        larger.set(this.#keys);
        this.#keys = larger;
      }
      copyBytes(this.#keys, used, keyBytes, 0, keyEnd);
      used += keyEnd;
      this.#before[this.#beforeCount] = this.#at;
      this.#keyEnds[this.#beforeCount++] = used;
    }
  }

  /** The index of the last restart point with an offset below `offset`; -1 if there is none. */
  #restartBelow(offset: number): number {
    let low = -1;
    let high = this.#block.restartCount - 1;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (this.#block.restart(middle) < offset) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** Reads the sample from which a search for (key, sequence) goes on. */
  #readSample(samples: KeySamples, key: Uint8Array, sequence: number): void {
    const block = this.#block;
    const order = prefixOrder(samples, key);
    if (order !== 0) {
      this.#readAt(order < 0 ? 0 : block.entriesEnd);
      return;
    }
    const prefix = samples[PREFIX]!;
    const index = sampleBefore(samples, keyHead(key, prefix, key.length));
    if (index < 0) {
      this.#readAt(this.#restartBefore(key, sequence));
      return;
    }
    const { entry } = this;
    if (prefix + 4 > entry.keyBytes.length) entry.keyBytes = new Uint8Array(prefix * 2 + 4);
    const { keyBytes } = entry;
    // The key that is sought has the same prefix.
    copyBytes(keyBytes, 0, key, 0, prefix);
    writeHead(keyBytes, prefix, sampleHead(samples, index));
    entry.keyEnd = prefix + 4;
    this.#readAt(samplePlace(samples, index));
  }

  #sample(): KeySamples {
    const block = this.#block;
    const { entry } = this;
    this.seekToFirst();
    const prefixAt = entry.valueStart - entry.keyEnd;
    let prefix = entry.keyEnd;
    // Keys are sorted, so what the first one shares with the others only gets shorter.
    for (; this.valid; this.next()) {
      prefix = Math.min(prefix, entry.keyEnd);
      let same = 0;
      while (same < prefix && entry.keyBytes[same] === block.bytes[prefixAt + same]) same++;
      prefix = same;
    }
    const builder = new KeySamplesBuilder(block.bytes.slice(prefixAt, prefixAt + prefix));
    for (this.seekToFirst(); this.valid; this.next()) builder.add(entry, this.#at, this.#shared);
    return builder.finish(block.entriesEnd);
  }

  /** The offset of the last restart point before (key, sequence), or of the first one. */
  #restartBefore(key: Uint8Array, sequence: number): number {
    const block = this.#block;
    if (block.restartCount === 0) return block.entriesEnd;
    // The first restart point is never compared: it is the result if all others are too far.
    let low = 0;
    let high = block.restartCount - 1;
    let commonLow = 0;
    let commonHigh = 0;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      const found = block.probe(middle, key, sequence, Math.min(commonLow, commonHigh));
      if ((found & 1) === 0) {
        low = middle;
        commonLow = found >>> 1;
      } else {
        high = middle - 1;
        commonHigh = found >>> 1;
      }
    }
    return block.restart(low);
  }

  /** Reads the entry at `offset`. Its key builds on the last one read, unless `offset` is a restart point. */
  #readAt(offset: number): void {
    const block = this.#block;
    if (offset >= block.entriesEnd) {
      this.valid = false;
      this.#at = offset;
      this.#next = offset;
      return;
    }
    const { entry } = this;
    const keyBefore = entry.keyEnd;
    const at = this.#readHead(offset);
    const other = this.#other;
    const shared = this.#shared;
    const valueEnd = entry.valueEnd + at + other;
    assert(valueEnd <= block.entriesEnd && shared <= keyBefore, "block: an entry is too long");
    const keyEnd = shared + other;
    if (keyEnd > entry.keyBytes.length) {
      const larger = new Uint8Array(keyEnd * 2);
      larger.set(entry.keyBytes);
      entry.keyBytes = larger;
    }
    copyBytes(entry.keyBytes, shared, block.bytes, at, at + other);
    entry.keyEnd = keyEnd;
    entry.valueStart = at + other;
    entry.valueEnd = valueEnd;
    this.#next = valueEnd;
    this.valid = true;
  }

  /**
   * Reads the entry's header at `offset`, and returns where the rest of its key begins. Sets `valueEnd` to
   * the value's length.
   */
  #readHead(offset: number): number {
    const { bytes } = this.#block;
    const { entry } = this;
    let at = offset;
    let shared = bytes[at++]!;
    let other = bytes[at++]!;
    let value = bytes[at++]!;
    if ((shared | other | value) >= 0x80) {
      // A length needs more than one byte: read all three again as varints.
      at = offset;
      shared = readVarint(bytes, at);
      at += varintBytes(bytes, at);
      other = readVarint(bytes, at);
      at += varintBytes(bytes, at);
      value = readVarint(bytes, at);
      at += varintBytes(bytes, at);
    }
    this.#at = offset;
    this.#shared = shared;
    this.#other = other;
    entry.valueEnd = value;
    entry.sequence = readSequence(bytes, at);
    const kind = bytes[at + 7]!;
    entry.tombstone = kind === KIND_DELETE;
    return readAttributes(bytes, at + 8, kind, entry);
  }
}

/** The low 56 bits of the u64; the high 8 are the entry's kind. */
function readSequence(bytes: Uint8Array, at: number): number {
  return (readU32(bytes, at + 4) & 0xff_ffff) * 0x1_0000_0000 + readU32(bytes, at);
}

function varintBytes(bytes: Uint8Array, at: number): number {
  let offset = at;
  while (bytes[offset]! >= 0x80) offset++;
  return offset - at + 1;
}
