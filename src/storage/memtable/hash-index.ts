import { assert } from "../../lib/assert.ts";

const BUCKETS_MIN = 64;
/**
 * A bucket is four integers: the key's hash, the number of the memtable node that describes its newest
 * version, and the offset and length of the key in the memtable's buffer (the arena).
 */
const BUCKET_INTS = 4;
const NODE = 1;
const KEY_OFFSET = 2;
const KEY_LENGTH = 3;

/**
 * A hash table with open addressing, from each key of a memtable to the node that describes the key's newest
 * version. The table never shrinks. The upper bits of the hash choose the bucket, so that the buckets keep
 * their order when the table grows.
 *
 * A bucket also stores where the key's bytes are, so a lookup can compare keys without reading the node. In a
 * large memtable, that saves a CPU cache miss of 100 to 200 ns.
 */
export class HashIndex {
  /**
   * The number of buckets is a power of two; at most five eighths are in use. A bucket whose node is 0 is
   * empty.
   */
  #buckets = new Int32Array(BUCKETS_MIN * BUCKET_INTS);
  #shift = 32 - Math.log2(BUCKETS_MIN);
  #used = 0;

  /** The estimated memory of the index in bytes, at about two buckets per key. */
  get byteLength(): number {
    return this.#used * 2 * BUCKET_INTS * 4;
  }

  /** Removes all keys, and keeps the memory. */
  clear(): void {
    if (this.#used > 0) this.#buckets.fill(0);
    this.#used = 0;
  }

  /**
   * Returns the position of the bucket that holds `key[start, end)`, or of the free bucket where that key
   * belongs. `hash` is the key's hash. `arena` holds the bytes of the indexed keys.
   */
  bucketOf(arena: Uint8Array, key: Uint8Array, start: number, end: number, hash: number): number {
    const buckets = this.#buckets;
    const signed = hash | 0;
    let bucket = (hash >>> this.#shift) * BUCKET_INTS;
    for (;;) {
      if (buckets[bucket + NODE] === 0) return bucket;
      if (buckets[bucket] === signed && buckets[bucket + KEY_LENGTH] === end - start) {
        let at = buckets[bucket + KEY_OFFSET]!;
        let i = start;
        while (i < end && arena[at] === key[i]) {
          at++;
          i++;
        }
        if (i === end) return bucket;
      }
      bucket += BUCKET_INTS;
      if (bucket === buckets.length) bucket = 0;
    }
  }

  /** Returns the number of the memtable node in a bucket, or 0 if the bucket is empty. */
  nodeIn(bucket: number): number {
    return this.#buckets[bucket + NODE]!;
  }

  keyOffsetIn(bucket: number): number {
    return this.#buckets[bucket + KEY_OFFSET]!;
  }

  /** Stores a key's node in the bucket that `bucketOf` has returned. Call `reserve` before `bucketOf`. */
  set(bucket: number, hash: number, node: number, keyOffset: number, keyLength: number): void {
    const buckets = this.#buckets;
    if (buckets[bucket + NODE] === 0) this.#used++;
    buckets[bucket] = hash;
    buckets[bucket + NODE] = node;
    buckets[bucket + KEY_OFFSET] = keyOffset;
    buckets[bucket + KEY_LENGTH] = keyLength;
  }

  reserve(more: number): void {
    const needed = (this.#used + more) * 8;
    let count = this.#buckets.length / BUCKET_INTS;
    if (needed <= count * 5) return;
    while (needed > count * 5) count *= 2;
    this.#grow(count);
  }

  #grow(count: number): void {
    assert(count <= 2 ** 29, "hash index: too many keys");
    const old = this.#buckets;
    const buckets = new Int32Array(count * BUCKET_INTS);
    const shift = 32 - Math.log2(count);
    for (let from = 0; from < old.length; from += BUCKET_INTS) {
      if (old[from + NODE] === 0) continue;
      let to = (old[from]! >>> shift) * BUCKET_INTS;
      while (buckets[to + NODE] !== 0) {
        to += BUCKET_INTS;
        if (to === buckets.length) to = 0;
      }
      for (let i = 0; i < BUCKET_INTS; i++) buckets[to + i] = old[from + i]!;
    }
    this.#buckets = buckets;
    this.#shift = shift;
  }
}
