import { bytesOfName } from "../../lib/bytes.ts";
import { type Language, STEMMED_BYTES } from "../language.ts";
import { grown } from "./arrays.ts";
import { Dictionary } from "./dictionary.ts";
import { Postings } from "./postings.ts";

/**
 * The words of a text field, or the tags of a tag field. A word is stemmed only at its first occurrence in
 * the segment, and each stem lists its words. So the occurrences of a word are stored once.
 */
export class TermColumn {
  readonly terms: Dictionary;
  readonly postings = new Postings();
  readonly #language: Language | undefined;
  readonly #stems: Dictionary | undefined;
  /** Linked lists: the latest word of each stem, and for each word the previous one with the same stem. */
  #latestWords = new Int32Array(0);
  #previousWords = new Int32Array(0);

  /** Without a `language`, the terms are not stemmed. */
  constructor(seed: number, language: Language | undefined) {
    this.terms = new Dictionary(seed);
    this.#language = language;
    this.#stems = language && new Dictionary(seed);
  }

  get bytes(): number {
    const stemBytes =
      (this.#stems?.bytes ?? 0) + this.#latestWords.byteLength + this.#previousWords.byteLength;
    return this.terms.bytes + this.postings.bytes + stemBytes;
  }

  /** Returns how often the row has the term now. */
  add(bytes: Uint8Array, length: number, row: number, position: number): number {
    const known = this.terms.count;
    const term = this.terms.add(bytes, length);
    if (term > known && this.#stems !== undefined && length >= STEMMED_BYTES.min) this.#noteStem(term);
    return this.postings.add(term, row, position);
  }

  /** The words that have this stem, and differ from it. */
  wordsOf(stem: Uint8Array): readonly number[] {
    const words: number[] = [];
    const found = this.#stems?.find(stem) ?? 0;
    for (let word = found && this.#latestWords[found]!; word !== 0; word = this.#previousWords[word]!)
      words.push(word);
    return words;
  }

  trim(): void {
    this.terms.trim();
    this.postings.trim();
    this.#stems?.trim();
  }

  #noteStem(term: number): void {
    if (this.terms.lengthOf(term) > STEMMED_BYTES.max) return;
    const word = this.terms.textOf(term);
    const text = this.#language!.stemOf(word);
    if (text === word) return;
    const stem = this.#stems!.add(bytesOfName(text));
    this.#latestWords = grown(this.#latestWords, stem + 1);
    this.#previousWords = grown(this.#previousWords, term + 1);
    this.#previousWords[term] = this.#latestWords[stem]!;
    this.#latestWords[stem] = term;
  }
}
