import type { Field } from "../definition.ts";
import { lowerCase } from "../text.ts";
import { grown } from "./arrays.ts";
import { Dictionary } from "./dictionary.ts";

/** The value by which each row is sorted, for a sortable field that is not numeric. */
export class SortColumn {
  readonly #isRaw: boolean;
  readonly #values: Dictionary;
  #terms = new Int32Array(0);

  constructor({ flags }: Field, seed: number) {
    this.#isRaw = flags.has("UNF") || flags.has("CASESENSITIVE");
    this.#values = new Dictionary(seed);
  }

  get bytes(): number {
    return this.#values.bytes + this.#terms.byteLength;
  }

  /** `values` must not be empty. */
  add(row: number, values: readonly Uint8Array[]): void {
    this.#terms = grown(this.#terms, row + 1);
    this.#terms[row] = this.#values.add(this.#isRaw ? values[0]! : lowerCase(values[0]!));
  }

  at(row: number): string | undefined {
    const term = this.#terms[row];
    return term ? this.#values.textOf(term) : undefined;
  }

  trim(): void {
    this.#values.trim();
  }
}
