/**
 * Bounds the distances of a segment's vectors from a query, without reading the vectors.
 *
 * A row stores its vector, less a center, as `scale * codes + error`, with codes of 8 bits. The query is
 * treated likewise, with 16 bits. By the Cauchy-Schwarz inequality, the product of the codes is then wrong by
 * at most `|query| |error of the row| + |error of the query| |scale * codes|`. Every metric is a sum of that
 * product and of terms that are known, so each row gets a lower and an upper bound. A search reads only the
 * vectors that the bounds cannot decide, and so is exact. An approximate search first lets `SignCodes` rule
 * out most rows.
 */
import { dot } from "../../data/vector-sets/vectors.ts";
import type { Job } from "../../time/background-work.ts";
import { addRow, type Bits, countRows, grown } from "../segment/arrays.ts";
import { BLOCK_ROWS, CODES_PER_STEP, Dots } from "./dots.ts";
import { SignCodes, type SignQuery } from "./sign-codes.ts";
import type { Space } from "./space.ts";

/** A scale of NaN marks a row without useful codes. */
const [SCALE, NORM, ERROR, TERM, FACTS] = [0, 1, 2, 3, 4];
/**
 * The first rows of the parts that have centers of their own. A center is the mean of the earlier vectors,
 * because the errors grow with the distance from it.
 */
const PART_STARTS = [0, BLOCK_ROWS, 32 * BLOCK_ROWS];
/** These cover the rounding and the underflow of 32-bit floats, and the cancellation in sums of doubles. */
const [ROUNDING, UNDERFLOW, CANCELLATION] = [1e-6, 1e-30, 1e-11];
const CODES_PER_PAUSE = 512 * 1024;
const CODES_PER_US = 16_000;
/** The signs of a block take about as long as the codes of this many rows. */
const SIGNS_ROWS = 4;

/** Takes the rows of a scan. */
export interface Sieve {
  /** Rows that are further away are not wanted. It may fall during the scan. */
  readonly limit: number;
  /** Whether the scan must miss no row within the limit. */
  readonly isExact: boolean;
  /** The row's distance is from `lower` to `upper`. */
  add(row: number, lower: number, upper: number): void;
}

type Kind = Pick<Space, "dimensions" | "metric" | "algorithm">;

/** The progress of a scan. */
interface Scan {
  readonly rows: Bits;
  readonly sieve: Sieve;
  /** A row for which it returns `undefined` gets no upper bound, so that it displaces no other. */
  readonly passes: ((row: number) => boolean | undefined) | undefined;
  word: number;
}

interface Codes {
  readonly scale: number;
  readonly norm: number;
  readonly error: number;
}

/** What the bounds need of a query, for one center. */
interface CodedQuery extends Codes {
  readonly codes: Int16Array;
  /** The distance is `term + TERM of the row - factor * product`. */
  readonly term: number;
  readonly factor: number;
  readonly slack: number;
  readonly signs: SignQuery | undefined;
}

export class VectorColumn {
  readonly #space: Kind;
  readonly #width: number;
  /** The codes of `BLOCK_ROWS` rows each. */
  readonly #blocks: (Int8Array | undefined)[] = [];
  #blockCount = 0;
  readonly #signs: SignCodes | undefined;
  /** The rows that have a vector. */
  #rows: Bits = new Int32Array(0);
  #facts = new Float32Array(0);
  readonly #centers: (Float64Array | undefined)[] = [];
  #mean: Float64Array | undefined;
  #meanCount = 0;

  constructor(space: Kind) {
    this.#space = space;
    this.#width = Math.ceil(space.dimensions / CODES_PER_STEP) * CODES_PER_STEP;
    this.#signs = space.algorithm === "FLAT" ? undefined : SignCodes.create(this.#width);
  }

  get bytes(): number {
    const centerBytes = this.#mean === undefined ? 0 : (this.#centers.length + 1) * this.#mean.byteLength;
    const codeBytes = this.#blockCount * BLOCK_ROWS * this.#width + (this.#signs?.bytes ?? 0);
    return codeBytes + this.#facts.byteLength + this.#rows.byteLength + centerBytes;
  }

  /** Adds or replaces a row, and overwrites `vector`. Without one, the row is a candidate in each scan. */
  set(row: number, vector: Float64Array | undefined): void {
    const word = row >> 5;
    this.#rows = grown(this.#rows, word + 1);
    addRow(this.#rows, row);
    this.#facts = grown(this.#facts, FACTS * BLOCK_ROWS * (word + 1));
    this.#facts[FACTS * row + SCALE] = Number.NaN;
    if (this.#blocks[word] === undefined) this.#blockCount++;
    this.#blocks[word] ??= new Int8Array(BLOCK_ROWS * this.#width);
    if (vector === undefined || !Number.isFinite(Math.fround(dot(vector, vector)))) {
      this.#signs?.set(row, undefined, 0);
      return;
    }
    const center = this.#centerFor(row, vector);
    const at = (row % BLOCK_ROWS) * this.#width;
    const { scale, norm, error } = quantize(vector, center, 127, this.#blocks[word], at);
    const term = this.#space.metric === "L2" ? norm * norm : -dot(center, vector);
    const isKnown = Number.isFinite(Math.fround(term));
    if (isKnown) this.#facts.set([scale, norm, error, term], FACTS * row);
    this.#signs?.set(row, isKnown ? vector : undefined, term - ROUNDING * Math.abs(term));
  }

  /**
   * Gives the sieve the rows among `within` that may be within its limit, and that pass a test. Returns how
   * many of `within` have a vector.
   */
  *scan(query: Float64Array, within: Bits, sieve: Sieve, passes?: Scan["passes"]): Job<number> {
    const rows = within.slice(0, this.#rows.length);
    for (let word = 0; word < rows.length; word++) rows[word]! &= this.#rows[word]!;
    const scan = { rows, sieve, passes, word: 0 };
    for (let part = 0; part < PART_STARTS.length; part++) {
      const end = Math.min(rows.length, (PART_STARTS[part + 1] ?? Number.POSITIVE_INFINITY) / BLOCK_ROWS);
      const count = countRows(rows.subarray(scan.word, end));
      const usesSigns = !sieve.isExact && count > Math.max(SIGNS_ROWS * (end - scan.word), 4 * BLOCK_ROWS);
      if (count === 0) scan.word = end;
      else {
        const coded = this.#encode(query, this.#centers[part] ?? new Float64Array(query.length), usesSigns);
        while (scan.word < end) yield this.#scanWords(coded, scan, end) / CODES_PER_US;
      }
    }
    return countRows(rows);
  }

  #centerFor(row: number, vector: Float64Array): Float64Array {
    const part = PART_STARTS.findLastIndex((start) => start <= row);
    this.#mean ??= vector.slice();
    this.#centers[part] ??= this.#mean.slice();
    if (part < PART_STARTS.length - 1) {
      const [mean, count] = [this.#mean, ++this.#meanCount];
      for (let at = 0; at < mean.length; at++) mean[at]! += (vector[at]! - mean[at]!) / count;
    }
    return this.#centers[part];
  }

  #encode(query: Float64Array, center: Float64Array, usesSigns: boolean): CodedQuery {
    const codes = new Int16Array(this.#width);
    const centered = query.slice();
    // No sum of products may overflow 32 bits.
    const found = quantize(centered, center, Math.min(32_767, Math.floor(2 ** 24 / this.#width)), codes, 0);
    const isL2 = this.#space.metric === "L2";
    const term = isL2 ? found.norm * found.norm : 1 - dot(query, center);
    const size = Math.sqrt(dot(center, center)) + found.norm;
    const slack = ROUNDING * Math.abs(term) + (isL2 ? 0 : CANCELLATION * size * size) + UNDERFLOW;
    const factor = isL2 ? 2 : 1;
    const signs = usesSigns ? this.#signs?.encode(centered, factor) : undefined;
    return { ...found, codes, term, factor, slack, signs };
  }

  /** Advances the scan by one step. Returns its work, as a number of codes. */
  #scanWords(query: CodedQuery, scan: Scan, end: number): number {
    const { sieve, passes } = scan;
    const { scale, norm, error, term, factor, slack, signs } = query;
    const facts = this.#facts;
    const dots = Dots.withQuery(query.codes, signs?.tables);
    const { products } = dots;
    let codes = 0;
    for (; scan.word < end && codes < CODES_PER_PAUSE; scan.word++) {
      const { word } = scan;
      let rows = scan.rows[word]!;
      if (signs !== undefined && rows !== 0) {
        const limit = sieve.limit - term;
        rows &= this.#signs!.rowsUpTo(limit + slack + ROUNDING * Math.abs(limit), word, signs, dots);
        codes += SIGNS_ROWS * this.#width;
      }
      if (rows === 0) continue;
      dots.multiply(this.#blocks[word]!, rows);
      for (; rows !== 0; rows &= rows - 1) {
        const bit = 31 - Math.clz32(rows & -rows);
        const row = BLOCK_ROWS * word + bit;
        const at = FACTS * row;
        codes += this.#width;
        const estimate = term + facts[at + TERM]! - factor * products[bit]! * facts[at + SCALE]! * scale;
        const rowNorm = facts[at + NORM]!;
        const rowError = facts[at + ERROR]! + ROUNDING * rowNorm + UNDERFLOW;
        const margin =
          factor * (norm * rowError + error * (rowNorm + rowError)) +
          ROUNDING * Math.abs(facts[at + TERM]!) +
          slack;
        const isKnown = Number.isFinite(Math.fround(Math.abs(estimate) + margin));
        const lower = isKnown ? estimate - margin : Number.NEGATIVE_INFINITY;
        const verdict = lower <= sieve.limit && (passes === undefined || passes(row));
        if (verdict !== false)
          sieve.add(row, lower, isKnown && verdict ? estimate + margin : Number.POSITIVE_INFINITY);
      }
    }
    return codes;
  }
}

/** Subtracts `center` from `vector`, and writes the codes of the difference to `out`. */
function quantize(
  vector: Float64Array,
  center: Float64Array,
  codeMax: number,
  out: Int8Array | Int16Array,
  outAt: number,
): Codes {
  let largest = UNDERFLOW;
  for (let at = 0; at < vector.length; at++) {
    vector[at]! -= center[at]!;
    const size = Math.abs(vector[at]!);
    if (size > largest) largest = size;
  }
  const scale = Math.fround(largest / codeMax);
  const inverse = 1 / scale;
  let [squares, errors] = [0, 0];
  for (let at = 0; at < vector.length; at++) {
    const number = vector[at]!;
    const code = Math.floor(number * inverse + 0.5);
    out[outAt + at] = code;
    squares += number * number;
    errors += (number - code * scale) * (number - code * scale);
  }
  return { scale, norm: Math.sqrt(squares), error: Math.sqrt(errors) };
}
