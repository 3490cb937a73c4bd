/**
 * A partition of a table's index: the positions of consecutive data blocks, and a bloom filter for their
 * keys.
 *
 *     partition = index block, bloom filter, u32 length of the index block
 *
 * The index block maps a separator to each data block's u64 offset and u32 length. A separator sorts at or
 * after its block's last entry, and before the next block's first entry. A lookup therefore reads the first
 * block whose separator is at or after the wanted entry. The table's top index finds partitions likewise.
 */
import { assert } from "../../lib/assert.ts";
import { GrowingBytes, readU32, writeU32, writeU64 } from "../encoding.ts";
import { Entry } from "../entry.ts";
import { Block } from "./block.ts";
import { BlockBuilder } from "./block-builder.ts";
import { bloomBytes, bloomMayContain, LINE_BYTES, writeBloom } from "./bloom.ts";
import { IndexBlock } from "./index-block.ts";
import { BLOCK_POINTER_BYTES, type BlockPointer } from "./table-format.ts";

/** A partition that was read from disk and has passed its checksum. */
export class Partition {
  readonly index: IndexBlock;
  readonly filterLines: number;
  readonly #bytes: Uint8Array;
  readonly #filterStart: number;
  /** How many bits each key sets. Copied from the filter's last byte, to save a CPU cache miss per lookup. */
  readonly #filterProbes: number;

  /** Takes ownership of `bytes`. */
  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    const filterEnd = bytes.length - 4;
    assert(filterEnd > 0, "partition: too short");
    this.#filterStart = readU32(bytes, filterEnd);
    const filterBytes = filterEnd - this.#filterStart;
    assert(filterBytes > LINE_BYTES && filterBytes % LINE_BYTES === 1, "partition: no filter of whole lines");
    this.filterLines = (filterBytes - 1) / LINE_BYTES;
    this.#filterProbes = bytes[filterEnd - 1]!;
    this.index = new IndexBlock(new Block(bytes, this.#filterStart));
  }

  get byteLength(): number {
    return this.#bytes.length + this.index.headBytes;
  }

  /** Returns `false` if the partition's data blocks certainly have no key with this `bloomHash`. */
  mayContain(hash: number): boolean {
    return bloomMayContain(this.#bytes, this.#filterStart, this.filterLines, this.#filterProbes, hash);
  }
}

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

export class PartitionBuilder {
  readonly index = new IndexBuilder();
  readonly #out = new GrowingBytes(8192);
  readonly #bitsPerKey: number;
  #hashes = new Uint32Array(1024);
  #keys = 0;

  constructor(bitsPerKey: number) {
    this.#bitsPerKey = bitsPerKey;
  }

  /** The length in bytes that the partition would have if it were finished now. */
  get byteLength(): number {
    return this.index.byteLength + bloomBytes(this.#keys, this.#bitsPerKey) + 4;
  }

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

  /** Returns the finished partition, which is borrowed until the next `finish`. Resets the builder. */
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

/**
 * Returns a key between `last` and `next` that is shorter than `last`, or `undefined` if it finds none. For
 * example, "apple" and "cherry" give "b".
 */
export function shortSeparator(last: Uint8Array, next: Uint8Array): Uint8Array | undefined {
  const common = Math.min(last.length, next.length);
  let at = 0;
  while (at < common && last[at] === next[at]) at++;
  if (at === common) return undefined;
  // The separator is a prefix of `last` whose final byte, at index `at`, is incremented. It must be less than
  // `next`, so take a longer prefix if the two would be equal: "abcd" and "b" give "ac", not "b".
  if (last[at]! + 1 === next[at]! && at + 1 === next.length) at++;
  while (at < last.length && last[at] === 0xff) at++;
  if (at + 1 >= last.length) return undefined;
  const separator = last.slice(0, at + 1);
  separator[at]! += 1;
  return separator;
}
