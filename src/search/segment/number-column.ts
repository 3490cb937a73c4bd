import { addRow, type Bits, grown, hasRow } from "./arrays.ts";

/**
 * The numbers or places of a field. A value has `width` numbers. Each row has room for one value, and a list
 * holds the further values of JSON arrays.
 */
export class NumberColumn {
  readonly #width: number;
  /** NaN stands for a missing value, and so fails every comparison. */
  #first = new Float64Array(0);
  #further = new Float64Array(0);
  #furtherRows = new Uint16Array(0);
  #furtherCount = 0;
  #rows = 0;
  #min = Number.POSITIVE_INFINITY;
  #max = Number.NEGATIVE_INFINITY;

  constructor(width: 1 | 2) {
    this.#width = width;
  }

  get bytes(): number {
    return this.#first.byteLength + this.#further.byteLength + this.#furtherRows.byteLength;
  }

  /** For a width of 1, `at` by row. It has NaN or nothing in place of `undefined`. */
  get first(): Float64Array {
    return this.#first.subarray(0, this.#rows);
  }

  /** Rows must ascend. A row that is left out has no value. */
  add(row: number, numbers: readonly number[]): void {
    const width = this.#width;
    if (row >= this.#rows) {
      // Whole words of rows, so that `inRange` needs no check of the end.
      const rows = (row | 31) + 1;
      this.#first = grown(this.#first, width * rows).fill(Number.NaN, width * this.#rows, width * rows);
      this.#rows = rows;
    }
    const count = this.#furtherCount + Math.max(0, numbers.length / width - 1);
    this.#further = grown(this.#further, width * count);
    this.#furtherRows = grown(this.#furtherRows, count);
    if (count > this.#furtherCount) this.#furtherRows.fill(row, this.#furtherCount, count);
    for (let at = 0; at < numbers.length; at++) {
      const number = numbers[at]!;
      if (at < width) this.#first[width * row + at] = number;
      else this.#further[width * (this.#furtherCount - 1) + at] = number;
      this.#min = Math.min(this.#min, number);
      this.#max = Math.max(this.#max, number);
    }
    this.#furtherCount = count;
  }

  /** The first number of a row. */
  at(row: number): number | undefined {
    const number = row < this.#rows ? this.#first[this.#width * row]! : Number.NaN;
    return Number.isNaN(number) ? undefined : number;
  }

  /** The rows among `within` that have a number from `low` to `high`. Only for a width of 1. */
  inRange(within: Bits, low: number, high: number): Bits {
    const found = new Int32Array(within.length);
    if (high < this.#min || low > this.#max) return found;
    const numbers = this.#first;
    // For a narrow range, the processor predicts this rough test well, unlike a comparison with one bound.
    const middle = low / 2 + high / 2;
    const reach = Math.max(middle - low, high - middle);
    for (let word = Math.min(within.length, this.#rows >> 5) - 1; word >= 0; word--) {
      if (within[word] === 0) continue;
      let bits = 0;
      for (let bit = 0, row = 32 * word; bit < 32; bit++, row++) {
        const number = numbers[row]!;
        if (!(Math.abs(number - middle) > reach) && number >= low && number <= high) bits |= 1 << bit;
      }
      found[word] = within[word]! & bits;
    }
    this.#addFurther(within, found, (further, at) => further[at]! >= low && further[at]! <= high);
    return found;
  }

  /** The rows among `within` that have a value for which `test` holds. The value begins at `numbers[at]`. */
  filter(within: Bits, test: (numbers: Float64Array, at: number) => boolean): Bits {
    const found = new Int32Array(within.length);
    for (let row = Math.min(32 * within.length, this.#rows) - 1; row >= 0; row--)
      if (hasRow(within, row) && test(this.#first, this.#width * row)) addRow(found, row);
    this.#addFurther(within, found, test);
    return found;
  }

  trim(): void {
    this.#first = this.#first.slice(0, this.#width * this.#rows);
    this.#further = this.#further.slice(0, this.#width * this.#furtherCount);
    this.#furtherRows = this.#furtherRows.slice(0, this.#furtherCount);
  }

  #addFurther(within: Bits, found: Bits, test: (numbers: Float64Array, at: number) => boolean): void {
    for (let at = 0; at < this.#furtherCount; at++) {
      const row = this.#furtherRows[at]!;
      if (hasRow(within, row) && test(this.#further, this.#width * at)) addRow(found, row);
    }
  }
}
