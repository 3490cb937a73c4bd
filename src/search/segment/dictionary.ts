import { bytesOfName } from "../../lib/bytes.ts";
import { grown } from "./arrays.ts";

/**
 * Numbers byte strings (terms) from 1, in the order in which they are added. Three typed arrays hold
 * everything, so the size is known, and the garbage collector has nothing to visit.
 */
export class Dictionary {
  count = 0;
  /** The length of the longest term. */
  lengthMax = 0;
  readonly #seed: number;
  /** A hash table with linear probing. 0 marks a free slot. */
  #slots = new Int32Array(8);
  /** Term `t` is `#text[#ends[t - 1], #ends[t])`. */
  #ends = new Int32Array(1);
  #text = new Uint8Array(0);

  /** A secret `seed` keeps clients from choosing terms that collide. */
  constructor(seed: number) {
    this.#seed = seed;
  }

  static of(words: readonly string[]): Dictionary {
    const dictionary = new Dictionary(0);
    for (const word of words) dictionary.add(bytesOfName(word));
    return dictionary;
  }

  get bytes(): number {
    return this.#slots.byteLength + this.#ends.byteLength + this.#text.length;
  }

  /** Dictionaries with the same seed can share the result. */
  hashOf(bytes: Uint8Array, start: number, end: number): number {
    let hash = this.#seed;
    for (let at = start; at < end; at++) {
      hash = Math.imul(hash ^ bytes[at]!, 0x9e3779b1) + this.#seed;
      hash ^= hash >>> 15;
    }
    return hash;
  }

  /** Returns the number of `bytes[0, length)`, or 0. */
  find(bytes: Uint8Array, length = bytes.length, hash?: number): number {
    if (length > this.lengthMax) return 0;
    return this.#slots[this.#slotOf(bytes, 0, length, hash ?? this.hashOf(bytes, 0, length))]!;
  }

  /** Like `find`, but adds a missing term. */
  add(bytes: Uint8Array, length = bytes.length): number {
    const slot = this.#slotOf(bytes, 0, length, this.hashOf(bytes, 0, length));
    if (this.#slots[slot] !== 0) return this.#slots[slot]!;
    const start = this.#ends[this.count]!;
    const term = ++this.count;
    if (start + length > this.#text.length) this.#text = grown(this.#text, start + length);
    if (term >= this.#ends.length) this.#ends = grown(this.#ends, term + 1);
    for (let at = 0; at < length; at++) this.#text[start + at] = bytes[at]!;
    this.#ends[term] = start + length;
    this.#slots[slot] = term;
    this.lengthMax = Math.max(this.lengthMax, length);
    if (1.5 * term > this.#slots.length) this.#rehash();
    return term;
  }

  lengthOf(term: number): number {
    return this.#ends[term]! - this.#ends[term - 1]!;
  }

  /** The result stays valid, because terms never change. */
  bytesOf(term: number): Uint8Array {
    return this.#text.subarray(this.#ends[term - 1], this.#ends[term]);
  }

  /** The term as a byte string. */
  textOf(term: number): string {
    return Buffer.prototype.toString.call(this.#text, "latin1", this.#ends[term - 1], this.#ends[term]);
  }

  /** Returns the first term in [from, to) that begins with `prefix` and ends with `suffix`, or `to`. */
  nextBetween(prefix: Uint8Array, suffix: Uint8Array, from: number, to: number): number {
    const [ends, text] = [this.#ends, this.#text];
    for (let term = from; term < to; term++) {
      const start = ends[term - 1]!;
      const suffixStart = ends[term]! - suffix.length;
      if (suffixStart - start < prefix.length) continue;
      let same = 0;
      while (same < prefix.length && text[start + same] === prefix[same]) same++;
      if (same < prefix.length) continue;
      for (same = 0; same < suffix.length && text[suffixStart + same] === suffix[same]; ) same++;
      if (same === suffix.length) return term;
    }
    return to;
  }

  /** Frees the unused room. */
  trim(): void {
    this.#ends = this.#ends.slice(0, this.count + 1);
    this.#text = this.#text.slice(0, this.#ends[this.count]);
  }

  #slotOf(bytes: Uint8Array, start: number, end: number, hash: number): number {
    const slots = this.#slots;
    const ends = this.#ends;
    const text = this.#text;
    for (let slot = hash & (slots.length - 1); ; slot = (slot + 1) & (slots.length - 1)) {
      const term = slots[slot]!;
      if (term === 0) return slot;
      let own = ends[term - 1]!;
      if (ends[term]! - own !== end - start) continue;
      let at = start;
      while (at < end && text[own++] === bytes[at]) at++;
      if (at === end) return slot;
    }
  }

  #rehash(): void {
    const [ends, text] = [this.#ends, this.#text];
    const slots = new Int32Array(2 * this.#slots.length);
    for (let term = 1; term <= this.count; term++) {
      let slot = this.hashOf(text, ends[term - 1]!, ends[term]!) & (slots.length - 1);
      while (slots[slot] !== 0) slot = (slot + 1) & (slots.length - 1);
      slots[slot] = term;
    }
    this.#slots = slots;
  }
}
