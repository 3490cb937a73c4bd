import { equalBytes } from "../../lib/bytes.ts";
import type { Field } from "../definition.ts";
import { lowerCase } from "../text.ts";
import { grown } from "./arrays.ts";
import { Dictionary } from "./dictionary.ts";

/** A longer value is kept only in lower case, so that it does not take its memory twice. */
const STORED_BYTES_MAX = 128;

/**
 * The first value of each row, for a sortable field that is not numeric. A search sorts by it in lower case,
 * whereas an aggregation needs it as it is stored.
 */
export class SortColumn {
  readonly #isRaw: boolean;
  readonly #values: Dictionary;
  /** By row: the term of the stored value, or else the negated term of its lower case. 0 for no value. */
  #terms = new Int32Array(0);
  /** By term: that of its lower case. 0 or nothing if it is the same. */
  #lowerTerms = new Int32Array(0);

  constructor({ flags }: Field, seed: number) {
    this.#isRaw = flags.has("UNF") || flags.has("CASESENSITIVE");
    this.#values = new Dictionary(seed);
  }

  get bytes(): number {
    return this.#values.bytes + this.#terms.byteLength + this.#lowerTerms.byteLength;
  }

  /** `values` must not be empty. */
  add(row: number, values: readonly Uint8Array[]): void {
    this.#terms = grown(this.#terms, row + 1);
    const value = values[0]!;
    const lower = this.#isRaw ? value : lowerCase(value);
    const lowerTerm = this.#values.add(lower);
    if (equalBytes(lower, value)) this.#terms[row] = lowerTerm;
    else if (value.length > STORED_BYTES_MAX) this.#terms[row] = -lowerTerm;
    else {
      const term = this.#values.add(value);
      this.#lowerTerms = grown(this.#lowerTerms, term + 1);
      this.#lowerTerms[term] = lowerTerm;
      this.#terms[row] = term;
    }
  }

  /** The value by which a search sorts. */
  at(row: number): string | undefined {
    const term = this.#terms[row];
    if (!term) return undefined;
    return this.#values.textOf(term < 0 ? -term : this.#lowerTerms[term] || term);
  }

  /** Rows with the same stored value have the same term. It is 0 for no value, and negative if not kept. */
  storedTermAt(row: number): number {
    return this.#terms[row] ?? 0;
  }

  /** Only for a row whose `storedTermAt` is not negative. */
  storedAt(row: number): string | undefined {
    const term = this.#terms[row];
    return term ? this.#values.textOf(term) : undefined;
  }

  get termMax(): number {
    return this.#values.count;
  }

  trim(): void {
    this.#values.trim();
  }
}
