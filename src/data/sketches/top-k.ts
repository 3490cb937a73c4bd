/**
 * A Top-K list finds the most frequent items with the method HeavyKeeper. Like a count-min sketch, it has
 * `depth` rows of `width` buckets. But a bucket belongs to one fingerprint, and other items wear its count
 * down, each with the chance `decay` to the power of the count. A heap keeps the `k` items with the highest
 * counts, and has the lowest one at its root.
 *
 *     header = f64 k, width, depth, decay
 *     bucket = u32 fingerprint, u32 count
 *     a slot of the heap is an item of the tree: the key is 255 and a u32, the value a bucket and the name
 */
import { readUint, writeUint } from "../../lib/big-endian.ts";
import { concatBytes, equalBytes } from "../../lib/bytes.ts";
import type { Random } from "../../lib/prng.ts";
import { Collection } from "../collection.ts";
import type { Section } from "../sparse-bits.ts";
import type { Transaction } from "../transaction.ts";
import type { Cursor } from "../tree/cursor.ts";
import { COUNTER_MAX } from "./count-min.ts";
import {
  ARRAY_BYTES_MAX,
  bytesOfDoubles,
  bytesOfWords,
  DEPTH_MAX,
  doublesOf,
  isWhole,
  Sketch,
  wordsOf,
} from "./sketch.ts";

/** As in Redis, finding an item in the heap takes time in proportion to `k`. */
export const K_MAX = 100_000;
const BUCKET_BYTES = 8;
const FINGERPRINT_SEED = 1919;
const SLOT_PREFIX = 255;

export interface TopKHeader {
  readonly k: number;
  readonly width: number;
  readonly depth: number;
  readonly decay: number;
}

export interface HeapEntry {
  readonly fingerprint: number;
  readonly count: number;
  readonly name: Uint8Array;
}

export class TopK extends Sketch {
  readonly settings: TopKHeader;

  private constructor(collection: Collection, settings: TopKHeader) {
    super(collection);
    this.settings = settings;
  }

  /** Returns `undefined` if the key is missing. Throws `DataError` (WRONG_TYPE) if it has another type. */
  static open(transaction: Transaction, key: Uint8Array): TopK | undefined {
    const collection = Collection.open(transaction, key, "topk");
    return collection && new TopK(collection, decodeTopK(collection.state)!);
  }

  static create(transaction: Transaction, key: Uint8Array, settings: TopKHeader, deadline = 0): TopK {
    return new TopK(Collection.create(transaction, key, "topk", deadline), settings);
  }

  header(): Uint8Array {
    return encodeTopK(this.settings);
  }

  /** The stored size, with the names. */
  get bytes(): number {
    return this.collection.bytes;
  }

  /** The buckets of an item. */
  offsetsOf(item: Uint8Array): number[] {
    const { width, depth } = this.settings;
    const offsets: number[] = [];
    for (let row = 0; row < depth; row++)
      offsets.push(BUCKET_BYTES * (row * width + this.columnOf(item, row, width)));
    return offsets;
  }

  has(item: Uint8Array): boolean {
    return this.#slotOf(item) !== undefined;
  }

  /** For an item of the heap, a bucket below the heap's lowest count is ignored, as in Redis. */
  countOf(item: Uint8Array): number {
    const own = Bun.hash.murmur32v2(item, FINGERPRINT_SEED);
    let highest = 0;
    for (const offset of this.offsetsOf(item)) {
      const [fingerprint, count] = wordsOf(this.bits.read(offset, offset + BUCKET_BYTES));
      if (fingerprint === own) highest = Math.max(highest, count!);
    }
    return highest < (this.#entryAt(0)?.count ?? 0) && this.has(item) ? 0 : highest;
  }

  /** Returns the item that has left the heap, if any. */
  add(name: Uint8Array, increment: number, random: Random): Uint8Array | undefined {
    const fingerprint = Bun.hash.murmur32v2(name, FINGERPRINT_SEED);
    let count = 0;
    for (const offset of this.offsetsOf(name))
      count = Math.max(count, this.#addToBucket(offset, fingerprint, increment, random));
    const lowest = this.#entryAt(0);
    if (count < (lowest?.count ?? 0)) return undefined;
    const slot = this.#slotOf(name);
    this.#sink(slot ?? 0, { fingerprint, count, name });
    return slot === undefined ? lowest?.name : undefined;
  }

  /** The entries from the slot `first` on. A slot that was never used has none. */
  *entries(first = 0): Generator<readonly [slot: number, entry: HeapEntry], void> {
    for (const cursor = this.#slots(first); cursor.next(); )
      yield [readUint(cursor.key(), 1, 4), decodeEntry(cursor.value())];
  }

  setEntry(slot: number, entry: HeapEntry | undefined): void {
    const { tree } = this.collection;
    if (entry === undefined) tree.delete(keyOf(slot));
    else tree.set(keyOf(slot), encodeEntry(entry));
  }

  /** Returns the bucket's count if the bucket then belongs to the fingerprint, and otherwise 0. */
  #addToBucket(offset: number, own: number, increment: number, random: Random): number {
    const bucket = wordsOf(this.bits.read(offset, offset + BUCKET_BYTES));
    let [owner, count, left] = [bucket[0]!, bucket[1]!, increment];
    while (owner !== own && count > 0 && left > 0) {
      this.collection.work.chargeBytes();
      // The number of failures before the next success has a geometric distribution.
      const chance = this.settings.decay ** count;
      left -= chance === 0 ? left : Math.floor(Math.log1p(-random.float()) / Math.log1p(-chance));
      // The increment that empties the bucket also counts for its new owner.
      if (left > 0 && --count > 0) left--;
    }
    if (count === 0) owner = own;
    if (owner === own) count = Math.min(COUNTER_MAX, count + left);
    if (owner !== bucket[0] || count !== bucket[1]) this.bits.write(offset, bytesOfWords(owner, count));
    return owner === own ? count : 0;
  }

  /** Puts the entry at `slot` or below it. As in Redis, it passes an equal count only in the first step. */
  #sink(start: number, entry: HeapEntry): void {
    const { k } = this.settings;
    let slot = start;
    for (let child = 2 * slot + 1; child < k; child = 2 * slot + 1) {
      let lower = this.#entryAt(child);
      const right = child + 1 < k ? this.#entryAt(child + 1) : lower;
      if ((right?.count ?? 0) < (lower?.count ?? 0)) [child, lower] = [child + 1, right];
      const count = lower?.count ?? 0;
      if (count > entry.count || (count === entry.count && slot !== start)) break;
      this.setEntry(slot, lower);
      slot = child;
    }
    this.setEntry(slot, entry);
  }

  #entryAt(slot: number): HeapEntry | undefined {
    const value = this.collection.tree.get(keyOf(slot));
    return value && decodeEntry(value);
  }

  #slotOf(name: Uint8Array): number | undefined {
    let [isKey, slot] = [false, 0];
    let found: number | undefined;
    const bulk = (bytes: Uint8Array, from = 0, to = bytes.length): void => {
      isKey = !isKey;
      if (isKey) slot = readUint(bytes, from + 1, 4);
      else if (to - from - BUCKET_BYTES === name.length && bytes[to - 1] === (name.at(-1) ?? bytes[to - 1]))
        if (equalBytes(bytes.subarray(from + BUCKET_BYTES, to), name)) found = slot;
    };
    const cursor = this.#slots(0);
    while (cursor.writeLeaf({ bulk }, 0, true) && found === undefined) this.collection.work.chargeBytes();
    return found;
  }

  #slots(first: number): Cursor {
    const { tree } = this.collection;
    return tree.range(tree.rankOf(keyOf(first)), tree.size);
  }
}

function keyOf(slot: number): Uint8Array {
  const key = Uint8Array.of(SLOT_PREFIX, 0, 0, 0, 0);
  writeUint(key, 1, 4, slot);
  return key;
}

function encodeEntry({ fingerprint, count, name }: HeapEntry): Uint8Array {
  return concatBytes([bytesOfWords(fingerprint, count), name]);
}

function decodeEntry(value: Uint8Array): HeapEntry {
  const view = new DataView(value.buffer, value.byteOffset);
  const name = value.slice(BUCKET_BYTES);
  return { fingerprint: view.getUint32(0, true), count: view.getUint32(4, true), name };
}

export function isValidTopK({ k, width, depth, decay }: TopKHeader): boolean {
  const fits = isWhole(depth, 1, DEPTH_MAX) && isWhole(width, 1, ARRAY_BYTES_MAX / BUCKET_BYTES / depth);
  return fits && isWhole(k, 1, K_MAX) && decay > 0 && decay <= 1;
}

export function sectionsOfTopK({ width, depth }: TopKHeader): readonly Section[] {
  return [{ start: 0, bytes: BUCKET_BYTES * width * depth }];
}

export function encodeTopK({ k, width, depth, decay }: TopKHeader): Uint8Array {
  return bytesOfDoubles([k, width, depth, decay]);
}

/** Returns `undefined` if the header is invalid. */
export function decodeTopK(header: Uint8Array): TopKHeader | undefined {
  const [k = 0, width = 0, depth = 0, decay = 0] = doublesOf(header);
  const settings = { k, width, depth, decay };
  return isValidTopK(settings) ? settings : undefined;
}
