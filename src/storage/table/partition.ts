/**
 * A partition of a table's index: the positions of consecutive data blocks, and a bloom filter for their
 * keys.
 *
 *     partition = index block, bloom filter, u32 length of the index block
 *
 * The index block has an entry for each data block. Its key is a separator: not below the block's last entry,
 * and below the next block's first one. Its value is u64 offset, u32 length of the block. An entry (key,
 * sequence) can only be in the first block whose separator does not sort before it. The table's top index has
 * the same form, with an entry for each partition.
 */
import { assert } from "../../lib/assert.ts";
import { GrowingBytes, readU32, writeU32, writeU64 } from "../encoding.ts";
import { Entry } from "../entry.ts";
import { Block } from "./block.ts";
import { BlockBuilder } from "./block-builder.ts";
import { bloomBytes, bloomMayContain, LINE_BYTES, writeBloom } from "./bloom.ts";
import { IndexBlock } from "./index-block.ts";
import { BLOCK_POINTER_BYTES, type BlockPointer } from "./table-format.ts";

/** A partition that was read and whose checksum was right. */
export class Partition {
  readonly index: IndexBlock;
  readonly #bytes: Uint8Array;
  readonly #filterStart: number;
  readonly #filterLines: number;
  /** Kept here, so that a lookup reads a single line of the filter. */
  readonly #filterProbes: number;

  /** Owns `bytes` from now on. */
  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    const filterEnd = bytes.length - 4;
    assert(filterEnd > 0, "partition: too short");
    this.#filterStart = readU32(bytes, filterEnd);
    const filterBytes = filterEnd - this.#filterStart;
    assert(filterBytes > LINE_BYTES && filterBytes % LINE_BYTES === 1, "partition: no filter of whole lines");
    this.#filterLines = (filterBytes - 1) / LINE_BYTES;
    this.#filterProbes = bytes[filterEnd - 1]!;
    this.index = new IndexBlock(new Block(bytes, this.#filterStart));
  }

  /** Bytes in memory. */
  get byteLength(): number {
    return this.#bytes.length + this.index.headBytes;
  }

  /** False: no key with this `bloomHash` is in the data blocks. */
  mayContain(hash: number): boolean {
    return bloomMayContain(this.#bytes, this.#filterStart, this.#filterLines, this.#filterProbes, hash);
  }
}

/** Builds an index block. */
export class IndexBuilder {
  readonly #block = new BlockBuilder(1);
  readonly #entry = new Entry();

  constructor() {
    this.#entry.valueBytes = new Uint8Array(BLOCK_POINTER_BYTES);
    this.#entry.valueEnd = BLOCK_POINTER_BYTES;
  }

  get count(): number {
    return this.#block.count;
  }

  get byteLength(): number {
    return this.#block.byteLength;
  }

  /** Adds the next block. The bytes are copied. */
  add(separator: Uint8Array, sequence: number, { offset, length }: BlockPointer): void {
    const entry = this.#entry;
    entry.keyBytes = separator;
    entry.keyEnd = separator.length;
    entry.sequence = sequence;
    writeU64(entry.valueBytes, 0, offset);
    writeU32(entry.valueBytes, 8, length);
    this.#block.add(entry);
  }

  /** The finished block, borrowed until the next `add`. The builder is empty again. */
  finish(): Uint8Array {
    return this.#block.finish();
  }
}

/** Builds one partition after another. */
export class PartitionBuilder {
  readonly index = new IndexBuilder();
  readonly #out = new GrowingBytes(8192);
  readonly #bitsPerKey: number;
  #hashes = new Uint32Array(1024);
  #keys = 0;

  constructor(bitsPerKey: number) {
    this.#bitsPerKey = bitsPerKey;
  }

  /** Length of the finished partition in bytes. */
  get byteLength(): number {
    return this.index.byteLength + bloomBytes(this.#keys, this.#bitsPerKey) + 4;
  }

  /** Number of keys so far. */
  get keys(): number {
    return this.#keys;
  }

  /** Adds a key of the data blocks by its `bloomHash`. */
  addKey(hash: number): void {
    if (this.#keys === this.#hashes.length) {
      const larger = new Uint32Array(this.#keys * 2);
      larger.set(this.#hashes);
      this.#hashes = larger;
    }
    this.#hashes[this.#keys++] = hash;
  }

  /** The finished partition, borrowed until the next one. The builder is empty again. */
  finish(): Uint8Array {
    const out = this.#out;
    out.length = 0;
    out.append(this.index.finish());
    const filterStart = out.length;
    const filterBytes = bloomBytes(this.#keys, this.#bitsPerKey);
    out.reserve(filterBytes);
    out.bytes.fill(0, filterStart, filterStart + filterBytes);
    writeBloom(out.bytes, filterStart, this.#hashes, this.#keys, this.#bitsPerKey);
    out.length += filterBytes;
    out.u32(filterStart);
    this.#keys = 0;
    return out.view();
  }
}

/** A key above `last` and below `next` that is shorter than `last`; `undefined` if none was found. */
export function shortSeparator(last: Uint8Array, next: Uint8Array): Uint8Array | undefined {
  const common = Math.min(last.length, next.length);
  let at = 0;
  while (at < common && last[at] === next[at]) at++;
  if (at === common) return undefined;
  // Increment the byte at this position. If that would give `next` itself, use a later position: everything
  // there is below `next`.
  if (last[at]! + 1 === next[at]! && at + 1 === next.length) at++;
  while (at < last.length && last[at] === 0xff) at++;
  if (at + 1 >= last.length) return undefined;
  const separator = last.slice(0, at + 1);
  separator[at]! += 1;
  return separator;
}
