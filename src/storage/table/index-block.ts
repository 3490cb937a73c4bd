import { assert } from "../../lib/assert.ts";
import { readU32, readU64 } from "../encoding.ts";
import { firstHead, keyHead, orderByPrefix } from "../key-heads.ts";
import type { Block } from "./block.ts";
import { BLOCK_POINTER_BYTES, type BlockPointer } from "./table-format.ts";

/** The array of key heads is built with this search. */
const SEARCHES_WITHOUT_HEADS = 3;

/**
 * A block that points to other blocks: the index of a partition, or of a table. Every entry is a restart
 * point.
 *
 * A block that is searched repeatedly gets the heads of its keys (`key-heads.ts`). Building them takes as
 * long as some searches.
 */
export class IndexBlock {
  readonly block: Block;
  readonly count: number;
  /** Length of the prefix that all keys share. */
  #prefix = 0;
  /** Offset of the first key, which starts with the shared prefix. */
  #prefixAt = 0;
  #heads: Int32Array | undefined;
  #searches = 0;

  constructor(block: Block) {
    this.block = block;
    this.count = block.restartCount;
  }

  /** Memory of the array, if it is built. */
  get headBytes(): number {
    return this.count * 4;
  }

  /** The index of the first entry at or after (key, sequence); `count` if there is none. */
  lowerBound(key: Uint8Array, sequence: number): number {
    if (this.count === 0) return 0;
    if (this.#heads !== undefined) return this.#searchHeads(this.#heads, key, sequence);
    if (++this.#searches === SEARCHES_WITHOUT_HEADS) this.#makeHeads();
    return this.#searchBlock(0, this.count, key, sequence, 0);
  }

  #makeHeads(): void {
    const { block, count } = this;
    const heads = new Int32Array(count);
    const prefix = commonPrefix(block, 0, count - 1);
    for (let i = 0; i < count; i++) {
      const start = block.restartKeyAt(i);
      heads[i] = keyHead(block.bytes, start + prefix, start + block.restartKeyLength(i));
    }
    this.#prefix = prefix;
    this.#prefixAt = block.restartKeyAt(0);
    this.#heads = heads;
  }

  #searchHeads(heads: Int32Array, key: Uint8Array, sequence: number): number {
    const { block, count } = this;
    const prefix = this.#prefix;
    const order = orderByPrefix(block.bytes, this.#prefixAt, prefix, key);
    if (order !== 0) return order < 0 ? 0 : count;
    const sought = keyHead(key, prefix, key.length);
    const low = firstHead(heads, 0, count, sought);
    if (low === count || heads[low] !== sought) return low;
    // Several keys have the same four bytes.
    let high = low + 1;
    while (high < count && heads[high] === sought) high++;
    return this.#searchBlock(low, high, key, sequence, prefix);
  }

  /** Searches the block's entries `[first, end)`. All of them share the first `common` bytes with `key`. */
  #searchBlock(first: number, end: number, key: Uint8Array, sequence: number, common: number): number {
    const { block } = this;
    let low = first;
    let high = end;
    // All keys between two that share a prefix with `key` share it too, so it is not compared again.
    let commonLow = common;
    let commonHigh = common;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const found = block.probe(middle, key, sequence, Math.min(commonLow, commonHigh));
      if ((found & 1) === 0) {
        low = middle + 1;
        commonLow = found >>> 1;
      } else {
        high = middle;
        commonHigh = found >>> 1;
      }
    }
    return low;
  }

  /** The number of entries whose blocks begin at or before `offset` in the file. */
  countUpTo(offset: number): number {
    let count = 0;
    while (count < this.count && this.pointer(count).offset <= offset) count++;
    return count;
  }

  /** A copy of the key of entry `index`. */
  key(index: number): Uint8Array {
    const start = this.block.restartKeyAt(index);
    return this.block.bytes.slice(start, start + this.block.restartKeyLength(index));
  }

  /** The block that entry `index` points to. Asserts that the entry is a pointer. */
  pointer(index: number): BlockPointer {
    const { block } = this;
    const end = index + 1 < this.count ? block.restart(index + 1) : block.entriesEnd;
    const at = end - BLOCK_POINTER_BYTES;
    assert(at >= 0 && end <= block.entriesEnd, "index block: an entry is too short");
    return { offset: readU64(block.bytes, at), length: readU32(block.bytes, at + 8) };
  }
}

function commonPrefix(block: Block, first: number, second: number): number {
  const a = block.restartKeyAt(first);
  const b = block.restartKeyAt(second);
  const length = Math.min(block.restartKeyLength(first), block.restartKeyLength(second));
  let common = 0;
  while (common < length && block.bytes[a + common] === block.bytes[b + common]) common++;
  return common;
}
