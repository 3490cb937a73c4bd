import { assert } from "../../lib/assert.ts";

const SLOTS_MIN = 64;
/** Integers per slot: the key's hash, the node, and the offset and length of its key in the arena. */
const SLOT_INTS = 4;
const NODE = 1;
const KEY_OFFSET = 2;
const KEY_LENGTH = 3;

/**
 * Finds the newest entry of a key: a hash table with open addressing. The slot is chosen by the upper bits of
 * the hash, so growing reads the old slots and writes the new ones sequentially. The table never shrinks.
 *
 * A slot says where the key is, so a lookup of the newest entry does not read the node. This matters in a
 * large memtable, where each memory access misses the CPU cache and takes 100 to 200 ns. The misses add up,
 * because each address depends on the previous read.
 */
export class HashIndex {
  /**
   * The number of slots is a power of two; at most five eighths are in use. A slot whose node is 0 is empty.
   */
  #slots = new Int32Array(SLOTS_MIN * SLOT_INTS);
  #shift = 32 - Math.log2(SLOTS_MIN);
  #used = 0;

  /** The estimated memory of the index in bytes, at about two slots per key. */
  get byteLength(): number {
    return this.#used * 2 * SLOT_INTS * 4;
  }

  /** Removes all keys, and keeps the memory. */
  clear(): void {
    if (this.#used > 0) this.#slots.fill(0);
    this.#used = 0;
  }

  /**
   * Returns the position of the slot that holds `key[start, end)`, or of the free slot where that key
   * belongs. `hash` is the key's hash. `arena` holds the bytes of the indexed keys.
   */
  slotOf(arena: Uint8Array, key: Uint8Array, start: number, end: number, hash: number): number {
    const slots = this.#slots;
    const signed = hash | 0;
    let slot = (hash >>> this.#shift) * SLOT_INTS;
    for (;;) {
      if (slots[slot + NODE] === 0) return slot;
      if (slots[slot] === signed && slots[slot + KEY_LENGTH] === end - start) {
        let at = slots[slot + KEY_OFFSET]!;
        let i = start;
        while (i < end && arena[at] === key[i]) {
          at++;
          i++;
        }
        if (i === end) return slot;
      }
      slot += SLOT_INTS;
      if (slot === slots.length) slot = 0;
    }
  }

  /** Returns the node in a slot, or 0 if the slot is empty. */
  nodeIn(slot: number): number {
    return this.#slots[slot + NODE]!;
  }

  /** Returns the offset of the slot's key in the arena. */
  keyOffsetIn(slot: number): number {
    return this.#slots[slot + KEY_OFFSET]!;
  }

  /** Stores a node in the slot of its key, whose hash is `hash`. Call `reserve` before. */
  set(slot: number, hash: number, node: number, keyOffset: number, keyLength: number): void {
    const slots = this.#slots;
    if (slots[slot + NODE] === 0) this.#used++;
    slots[slot] = hash;
    slots[slot + NODE] = node;
    slots[slot + KEY_OFFSET] = keyOffset;
    slots[slot + KEY_LENGTH] = keyLength;
  }

  /** Makes room for `more` keys. */
  reserve(more: number): void {
    const needed = (this.#used + more) * 8;
    let count = this.#slots.length / SLOT_INTS;
    if (needed <= count * 5) return;
    while (needed > count * 5) count *= 2;
    this.#grow(count);
  }

  #grow(count: number): void {
    assert(count <= 2 ** 29, "hash index: too many keys");
    const old = this.#slots;
    const slots = new Int32Array(count * SLOT_INTS);
    const shift = 32 - Math.log2(count);
    for (let from = 0; from < old.length; from += SLOT_INTS) {
      if (old[from + NODE] === 0) continue;
      let to = (old[from]! >>> shift) * SLOT_INTS;
      while (slots[to + NODE] !== 0) {
        to += SLOT_INTS;
        if (to === slots.length) to = 0;
      }
      for (let i = 0; i < SLOT_INTS; i++) slots[to + i] = old[from + i]!;
    }
    this.#slots = slots;
    this.#shift = shift;
  }
}
