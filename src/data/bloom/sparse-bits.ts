import { readUint, writeUint } from "../../lib/big-endian.ts";
import { equalBytes } from "../../lib/bytes.ts";
import { copyBytes } from "../../lib/copy-bytes.ts";
import type { Cursor } from "../tree/cursor.ts";
import type { Tree } from "../tree/tree.ts";

const BLOCK_BYTES = 64;
const KEY_BYTES = 5;
const ZEROS = new Uint8Array(BLOCK_BYTES);

/**
 * An array of bits in a sorted tree. Each block of 64 bytes that is not zero is an item, whose key is the
 * block's number as a u40. Bit 0 is the lowest bit of the first byte. The tree may also have an item with the
 * empty key, which this class ignores.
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
    const bytes = new Uint8Array(end - start);
    for (const cursor = this.#blocks(start, end); cursor.next(); )
      copyOverlap(cursor.value(), offsetOf(cursor), bytes, start);
    return bytes;
  }

  /** Overwrites the bytes from the offset `start` on. */
  write(start: number, bytes: Uint8Array): void {
    const tree = this.#tree;
    for (let offset = start - (start % BLOCK_BYTES); offset < start + bytes.length; offset += BLOCK_BYTES) {
      const key = keyAt(offset);
      const before = tree.get(key) ?? ZEROS;
      const block = before.slice();
      copyOverlap(bytes, start, block, offset);
      if (equalBytes(block, before)) continue;
      if (equalBytes(block, ZEROS)) tree.delete(key);
      else tree.set(key, block);
    }
  }

  /**
   * Finds the first stored bytes in [start, end), and returns the range that begins there. The range ends
   * after `bytesMax` bytes, or before more than `gapBytesMax` zeros. `undefined`: all bytes are zero.
   */
  findRun(
    start: number,
    end: number,
    bytesMax: number,
    gapBytesMax: number,
  ): readonly [start: number, end: number] | undefined {
    const cursor = this.#blocks(start, end);
    if (!cursor.next()) return undefined;
    const first = Math.max(start, offsetOf(cursor));
    const limit = Math.min(end, first + bytesMax);
    let reached: number;
    do reached = offsetOf(cursor) + BLOCK_BYTES;
    while (cursor.next() && offsetOf(cursor) < limit && offsetOf(cursor) - reached <= gapBytesMax);
    return [first, Math.min(reached, limit)];
  }

  /** The stored blocks that overlap [start, end). */
  #blocks(start: number, end: number): Cursor {
    const tree = this.#tree;
    return tree.range(tree.rankOf(keyAt(start)), tree.rankOf(keyAt(end + BLOCK_BYTES - 1)));
  }
}

/** The key of the block that holds the byte at `offset`. */
function keyAt(offset: number, key = new Uint8Array(KEY_BYTES)): Uint8Array {
  writeUint(key, 0, KEY_BYTES, Math.floor(offset / BLOCK_BYTES));
  return key;
}

function offsetOf(cursor: Cursor): number {
  return readUint(cursor.key(), 0, KEY_BYTES) * BLOCK_BYTES;
}

function maskOf(bit: number): number {
  return 1 << (bit % 8);
}

/** Copies the bytes that two pieces of the array have in common. Each piece is given with its offset. */
function copyOverlap(source: Uint8Array, sourceStart: number, target: Uint8Array, targetStart: number): void {
  const start = Math.max(sourceStart, targetStart);
  const end = Math.min(sourceStart + source.length, targetStart + target.length);
  copyBytes(target, start - targetStart, source, start - sourceStart, end - sourceStart);
}
