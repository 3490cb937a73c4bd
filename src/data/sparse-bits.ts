import { readUint, writeUint } from "../lib/big-endian.ts";
import { copyBytes } from "../lib/copy-bytes.ts";
import type { Cursor } from "./tree/cursor.ts";
import type { ByteSink } from "./tree/fields.ts";
import type { Tree } from "./tree/tree.ts";

const BLOCK_BYTES = 64;
const KEY_BYTES = 5;
/** A write changes the blocks of this many bytes in one pass over the tree. */
const BATCH_BYTES = 4096 * BLOCK_BYTES;
const ZEROS = new Uint8Array(BLOCK_BYTES);
/** Reading or writing a chunk of this size takes a few milliseconds. */
export const CHUNK_BYTES_MAX = 1024 * 1024;
/** Sending this many zeros costs about as much as starting another chunk. */
export const GAP_BYTES_MAX = 16 * 1024;

/** A part of the array that no chunk exceeds, such as a subfilter. */
export interface Section {
  readonly start: number;
  readonly bytes: number;
}

/**
 * An array of bits in a sorted tree. Each block of 64 bytes that is not zero is an item, whose key is the
 * block's number as a u40. Bit 0 is the lowest bit of the first byte. This class ignores the items whose key
 * is empty, or begins with the byte 255.
 */
export class SparseBits {
  readonly #tree: Tree;
  /** The key of the last single bit. */
  readonly #key = new Uint8Array(KEY_BYTES);

  constructor(tree: Tree) {
    this.#tree = tree;
  }

  has(bit: number): boolean {
    const offset = Math.floor(bit / 8);
    return ((this.#tree.byteOf(keyAt(offset, this.#key), offset % BLOCK_BYTES) ?? 0) & maskOf(bit)) !== 0;
  }

  set(bit: number): void {
    const offset = Math.floor(bit / 8);
    const key = keyAt(offset, this.#key);
    const index = offset % BLOCK_BYTES;
    if (!this.#tree.setBits(key, index, maskOf(bit))) this.#tree.set(key, ZEROS.with(index, maskOf(bit)));
  }

  /** Returns a copy of the bytes in [start, end). */
  read(start: number, end: number): Uint8Array {
    if (isInOneBlock(start, end)) {
      const from = start % BLOCK_BYTES;
      return (this.#tree.get(keyAt(start, this.#key)) ?? ZEROS).slice(from, from + end - start);
    }
    const bytes = new Uint8Array(end - start);
    const sink = blockSink((offset, page, from) => copyBlock(page, from, bytes, offset - start));
    for (const cursor = this.#blocks(start, end); cursor.writeLeaf(sink, 0, true); );
    return bytes;
  }

  /** Overwrites the bytes from the offset `start` on. */
  write(start: number, bytes: Uint8Array): void {
    const end = start + bytes.length;
    if (isInOneBlock(start, end)) {
      const key = keyAt(start, this.#key);
      const block = (this.#tree.get(key) ?? ZEROS).slice();
      block.set(bytes, start % BLOCK_BYTES);
      if (isSameBlock(block, ZEROS)) this.#tree.delete(key);
      else this.#tree.set(key, block);
      return;
    }
    for (let first = start - (start % BLOCK_BYTES); first < end; first += BATCH_BYTES) {
      const keys: Uint8Array[] = [];
      for (let offset = first; offset < Math.min(end, first + BATCH_BYTES); offset += BLOCK_BYTES)
        keys.push(keyAt(offset));
      this.#tree.update({
        keys,
        isScattered: false,
        change: (index, found) => {
          const before = found?.value() ?? ZEROS;
          const block = before.slice();
          const at = first + index * BLOCK_BYTES - start;
          copyBytes(
            block,
            Math.max(0, -at),
            bytes,
            Math.max(0, at),
            Math.min(bytes.length, at + BLOCK_BYTES),
          );
          if (isSameBlock(block, before)) return undefined;
          return isSameBlock(block, ZEROS) ? null : block;
        },
      });
    }
  }

  /**
   * Returns the next bytes of one section from `offset` on, with the offset of their end. In a section that
   * needs several chunks, long runs of zeros are skipped. `undefined`: no chunk is left.
   */
  readChunk(
    sections: readonly Section[],
    offset: number,
  ): { readonly data: Uint8Array; readonly end: number } | undefined {
    for (const { start, bytes } of sections) {
      const from = Math.max(start, offset);
      const end = start + bytes;
      if (from >= end) continue;
      const run = bytes <= CHUNK_BYTES_MAX ? ([from, end] as const) : this.#findRun(from, end);
      if (run !== undefined) return { data: this.read(...run), end: run[1] };
    }
    return undefined;
  }

  /**
   * Finds the first stored bytes in [start, end), and returns the range that begins there. The range ends
   * after `CHUNK_BYTES_MAX`, or before more than `GAP_BYTES_MAX` zeros. `undefined`: all bytes are zero.
   */
  #findRun(start: number, end: number): readonly [start: number, end: number] | undefined {
    const cursor = this.#blocks(start, end);
    if (!cursor.next()) return undefined;
    const first = Math.max(start, offsetOf(cursor));
    const limit = Math.min(end, first + CHUNK_BYTES_MAX);
    let reached = offsetOf(cursor) + BLOCK_BYTES;
    let hasEnded = false;
    const sink = blockSink((offset) => {
      hasEnded ||= offset >= limit || offset - reached > GAP_BYTES_MAX;
      if (!hasEnded) reached = offset + BLOCK_BYTES;
    });
    while (cursor.writeLeaf(sink, 0, true) && !hasEnded);
    return [first, Math.min(reached, limit)];
  }

  /** The stored blocks that overlap [start, end). */
  #blocks(start: number, end: number): Cursor {
    const tree = this.#tree;
    return tree.range(tree.rankOf(keyAt(start)), tree.rankOf(keyAt(end + BLOCK_BYTES - 1)));
  }
}

function isInOneBlock(start: number, end: number): boolean {
  return (start % BLOCK_BYTES) + end - start <= BLOCK_BYTES;
}

/** The key of the block that holds the byte at `offset`. */
function keyAt(offset: number, key = new Uint8Array(KEY_BYTES)): Uint8Array {
  writeUint(key, 0, KEY_BYTES, Math.floor(offset / BLOCK_BYTES));
  return key;
}

function offsetOf(cursor: Cursor): number {
  return readUint(cursor.key(), 0, KEY_BYTES) * BLOCK_BYTES;
}

/** Decodes the keys and values that `Cursor.writeLeaf` writes. `take` borrows the block at `page[from]`. */
function blockSink(take: (offset: number, page: Uint8Array, from: number) => void): ByteSink {
  let isKey = false;
  let offset = 0;
  return {
    bulk: (page, from) => {
      isKey = !isKey;
      if (isKey) offset = readUint(page, from, KEY_BYTES) * BLOCK_BYTES;
      else take(offset, page, from);
    },
  };
}

function maskOf(bit: number): number {
  return 1 << (bit % 8);
}

/** Copies the block at `source[from]` to `target[at]`, as far as it lies within `target`. */
function copyBlock(source: Uint8Array, from: number, target: Uint8Array, at: number): void {
  const skipped = Math.max(0, -at);
  copyBytes(target, at + skipped, source, from + skipped, from + Math.min(BLOCK_BYTES, target.length - at));
}

/** Blocks tend to differ early, so this is faster than a native comparison. */
function isSameBlock(a: Uint8Array, b: Uint8Array): boolean {
  for (let i = 0; i < BLOCK_BYTES; i++) if (a[i] !== b[i]) return false;
  return true;
}
