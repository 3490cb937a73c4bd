import type { Job } from "../../time/background-work.ts";
import type { Charge } from "../../time/time-budget.ts";
import type { Field } from "../definition.ts";
import { type AnyTokenizer, tokenizerFor } from "../pair-tokenizer.ts";
import { lowerCase, trimmedTag } from "../text.ts";
import { vectorOf } from "../vector/space.ts";
import { VectorColumn } from "../vector/vector-column.ts";
import { addRow, type Bits, grown } from "./arrays.ts";
import type { Dictionary } from "./dictionary.ts";
import { NumberColumn } from "./number-column.ts";
import { SortColumn } from "./sort-column.ts";
import { TermColumn } from "./term-column.ts";

/**
 * As in Redis, this many words seem to stand between two elements of a JSON array, so no phrase spans them.
 */
const ELEMENT_GAP = 99;
const TERM_US = 0.1;
const TERMS_PER_STEP = 2048;
const NO_BYTES = new Uint8Array(0);

/** Counts the words of one document across its fields. A word counts with the weight of its field. */
interface WordCounts {
  position: number;
  length: number;
  /** The highest count of a word in one field. */
  countMax: number;
}

export interface Row {
  readonly number: number;
  readonly words: WordCounts;
  readonly stopWords: Dictionary;
  readonly charge: Charge;
}

/** All that a segment knows about one field. */
export class FieldColumn {
  /** Unset if the field has another type, or the flag NOINDEX. */
  readonly terms: TermColumn | undefined;
  readonly numbers: NumberColumn | undefined;
  readonly vectors: VectorColumn | undefined;
  /** Only for a sortable field that is not numeric. */
  readonly sortValues: SortColumn | undefined;
  /** The rows with a value. Only filled for the flag INDEXMISSING. */
  present: Bits = new Int32Array(0);
  readonly #field: Field;

  constructor(field: Field, seed: number) {
    const { type, flags, space } = field;
    this.#field = field;
    const hasTerms = type === "TEXT" || type === "TAG";
    if (hasTerms && !flags.has("NOINDEX"))
      this.terms = new TermColumn(seed, flags.has("NOSTEM") ? undefined : field.language);
    if (type === "NUMERIC" || type === "GEO") this.numbers = new NumberColumn(type === "GEO" ? 2 : 1);
    if (space !== undefined) this.vectors = new VectorColumn(space);
    if (type !== "NUMERIC" && flags.has("SORTABLE")) this.sortValues = new SortColumn(field, seed);
  }

  get bytes(): number {
    const valueBytes = (this.terms ?? this.numbers ?? this.vectors)?.bytes ?? 0;
    return valueBytes + this.present.byteLength + (this.sortValues?.bytes ?? 0);
  }

  /** `values` must not be empty. */
  add(row: Row, values: readonly Uint8Array[], numbers: readonly number[] | undefined): void {
    const { flags } = this.#field;
    if (flags.has("INDEXMISSING")) {
      this.present = grown(this.present, (row.number >> 5) + 1);
      addRow(this.present, row.number);
    }
    this.numbers?.add(row.number, numbers!);
    // A document with several vectors gets no codes, so each search reads it.
    this.vectors?.set(row.number, values.length > 1 ? undefined : vectorOf(values[0]!, this.#field.space!));
    this.sortValues?.add(row.number, values);
  }

  /** Follows `add`, for a column with `terms`. */
  *addTerms(row: Row, values: readonly Uint8Array[]): Job {
    const { language, flags } = this.#field;
    const token = language && tokenizerFor(language);
    for (const [index, value] of values.entries()) {
      if (index > 0) yield 0;
      if (token === undefined) {
        for (let at = this.#addTags(row, value, 0); at <= value.length; at = this.#addTags(row, value, at))
          yield 0;
        continue;
      }
      if (index > 0) row.words.position += ELEMENT_GAP;
      if (value.length === 0 && flags.has("INDEXEMPTY"))
        this.terms!.add(NO_BYTES, 0, row.number, row.words.position);
      for (token.begin(value); this.#addWords(row, token); ) yield 0;
    }
  }

  /** Only for a numeric or sortable field. */
  sortValueAt(row: number): number | string | undefined {
    return (this.sortValues ?? this.numbers!).at(row);
  }

  trim(): void {
    this.terms?.trim();
    this.numbers?.trim();
    this.sortValues?.trim();
  }

  /**
   * Adds up to `TERMS_PER_STEP` tags. Returns where the next one begins, which is beyond the end after the
   * last.
   */
  #addTags({ number, charge }: Row, value: Uint8Array, from: number): number {
    const { flags, separator } = this.#field;
    for (let count = 0; count < TERMS_PER_STEP && from <= value.length; count++) {
      const found = separator === undefined ? -1 : value.indexOf(separator, from);
      const end = found < 0 ? value.length : found;
      const tag = trimmedTag(value, from, end);
      from = end + 1;
      charge(TERM_US);
      if (tag.length === 0 && !flags.has("INDEXEMPTY")) continue;
      const term = flags.has("CASESENSITIVE") ? tag : lowerCase(tag);
      this.terms!.add(term, term.length, number, 0);
    }
    return from;
  }

  /** Adds up to `TERMS_PER_STEP` words. Returns whether more may follow. */
  #addWords({ number, words, stopWords, charge }: Row, token: AnyTokenizer): boolean {
    const terms = this.terms!;
    const { weight } = this.#field;
    let count = 0;
    for (; count < TERMS_PER_STEP && token.next(); count++) {
      const { word, length } = token;
      if (stopWords.find(word, length) !== 0) continue;
      words.countMax = Math.max(words.countMax, weight * terms.add(word, length, number, words.position++));
      words.length += weight;
    }
    charge(count * TERM_US);
    return count === TERMS_PER_STEP;
  }
}
