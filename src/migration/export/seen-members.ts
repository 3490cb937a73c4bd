import { xxh32, xxh64 } from "../../lib/hash.ts";

const WORDS = 3;
const FIRST_SLOTS = 1024;

/**
 * The members of a collection that a scan has returned. A scan may repeat members, and Redis refuses a
 * value that has a member twice. The members may be larger than memory, so this is a hash table of
 * their fingerprints. With 95 bits, the chance that two of a billion members share one is about 10⁻¹¹.
 */
export class SeenMembers {
  /** Open addressing with linear probing. The last word of a slot is 0 only if the slot is empty. */
  #table = new Uint32Array(FIRST_SLOTS * WORDS);
  #size = 0;

  /** Returns whether the member is new. */
  add(member: Uint8Array): boolean {
    const hash = xxh64(member);
    if (!this.#insert(Number(hash & 0xffff_ffffn), Number(hash >> 32n), (xxh32(member) | 1) >>> 0))
      return false;
    if (++this.#size * WORDS > 0.75 * this.#table.length) this.#grow();
    return true;
  }

  #insert(first: number, second: number, third: number): boolean {
    const table = this.#table;
    let at = (first % (table.length / WORDS)) * WORDS;
    for (; table[at + 2] !== 0; at = (at + WORDS) % table.length)
      if (table[at] === first && table[at + 1] === second && table[at + 2] === third) return false;
    table[at] = first;
    table[at + 1] = second;
    table[at + 2] = third;
    return true;
  }

  #grow(): void {
    const old = this.#table;
    this.#table = new Uint32Array(2 * old.length);
    for (let at = 0; at < old.length; at += WORDS)
      if (old[at + 2] !== 0) this.#insert(old[at]!, old[at + 1]!, old[at + 2]!);
  }
}
