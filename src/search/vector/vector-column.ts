/**
 * Bounds the distances of a segment's vectors from a query, without reading the vectors.
 *
 * A row stores its vector, less a center, as `scale * codes + error`, with codes of 8 bits. The query is
 * treated likewise, with 16 bits. By the Cauchy-Schwarz inequality, the product of the codes is then wrong by
 * at most `|query| |error of the row| + |error of the query| |scale * codes|`. Every metric is a sum of that
 * product and of terms that are known, so each row gets a lower and an upper bound. A search reads only the
 * vectors that the bounds cannot decide, and so is exact.
 */
import type { Job } from "../../time/background-work.ts";
import { type Bits, borrowNumbers, grown, hasRow } from "../segment/arrays.ts";
import { BLOCK_ROWS, CODES_PER_STEP, Dots } from "./dots.ts";
import { dot, type Space, vectorOf } from "./space.ts";

/** A scale of 0 marks a row without a vector, and NaN one without useful codes. */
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

/**
 * By row: the distance is from `lower` to `upper`. `rows` are the requested rows that have a vector. The
 * numbers are borrowed.
 */
export interface Bounds {
  readonly rows: Bits;
  readonly lower: Float64Array;
  readonly upper: Float64Array;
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
}

export class VectorColumn {
  readonly #space: Space;
  readonly #width: number;
  /** The codes of `BLOCK_ROWS` rows each. */
  readonly #blocks: (Int8Array | undefined)[] = [];
  #blockCount = 0;
  #facts = new Float32Array(0);
  readonly #centers: (Float64Array | undefined)[] = [];
  #mean: Float64Array | undefined;
  #meanCount = 0;

  constructor(space: Space) {
    this.#space = space;
    this.#width = Math.ceil(space.dimensions / CODES_PER_STEP) * CODES_PER_STEP;
  }

  get bytes(): number {
    const centerBytes = this.#mean === undefined ? 0 : (this.#centers.length + 1) * this.#mean.byteLength;
    return this.#blockCount * BLOCK_ROWS * this.#width + this.#facts.byteLength + centerBytes;
  }

  /** Rows must ascend. A document with several vectors gets no codes, so each search reads it. */
  add(row: number, blobs: readonly Uint8Array[]): void {
    const word = row >> 5;
    this.#facts = grown(this.#facts, FACTS * BLOCK_ROWS * (word + 1));
    this.#facts[FACTS * row + SCALE] = Number.NaN;
    if (this.#blocks[word] === undefined) this.#blockCount++;
    this.#blocks[word] ??= new Int8Array(BLOCK_ROWS * this.#width);
    const vector = vectorOf(blobs[0]!, this.#space);
    if (blobs.length > 1 || !Number.isFinite(Math.fround(dot(vector, vector)))) return;
    const center = this.#centerFor(row, vector);
    const at = (row % BLOCK_ROWS) * this.#width;
    const { scale, norm, error } = quantize(vector, center, 127, this.#blocks[word], at);
    const term = this.#space.metric === "L2" ? norm * norm : -dot(center, vector);
    if (Number.isFinite(Math.fround(term))) this.#facts.set([scale, norm, error, term], FACTS * row);
  }

  *bound(query: Float64Array, within: Bits): Job<Bounds> {
    const rows = new Int32Array(within.length);
    const bounds = {
      rows,
      lower: borrowNumbers(),
      upper: borrowNumbers(),
    };
    const wordsPerStep = Math.ceil(CODES_PER_PAUSE / BLOCK_ROWS / this.#width);
    for (const [part, start] of PART_STARTS.entries()) {
      const end = Math.min(within.length, (PART_STARTS[part + 1] ?? Number.POSITIVE_INFINITY) / BLOCK_ROWS);
      if (start / BLOCK_ROWS >= end) break;
      const coded = this.#encode(query, this.#centers[part] ?? new Float64Array(query.length));
      for (let word = start / BLOCK_ROWS; word < end; word += wordsPerStep) {
        const words = this.#boundWords(coded, within, word, Math.min(end, word + wordsPerStep), bounds);
        yield (words * this.#width) / CODES_PER_US;
      }
    }
    return bounds;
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

  #encode(query: Float64Array, center: Float64Array): CodedQuery {
    const codes = new Int16Array(this.#width);
    const centered = query.slice();
    // No sum of products may overflow 32 bits.
    const found = quantize(centered, center, Math.min(32_767, Math.floor(2 ** 24 / this.#width)), codes, 0);
    const isL2 = this.#space.metric === "L2";
    const term = isL2 ? found.norm * found.norm : 1 - dot(query, center);
    const size = Math.sqrt(dot(center, center)) + found.norm;
    const slack = ROUNDING * Math.abs(term) + (isL2 ? 0 : CANCELLATION * size * size) + UNDERFLOW;
    return { ...found, codes, term, factor: isL2 ? 2 : 1, slack };
  }

  /** Returns the number of words that had rows. */
  #boundWords(query: CodedQuery, within: Bits, first: number, end: number, bounds: Bounds): number {
    const { rows, lower, upper } = bounds;
    const { scale, norm, error, term, factor, slack } = query;
    const facts = this.#facts;
    const dots = Dots.withQuery(query.codes);
    const { products } = dots;
    let words = 0;
    for (let word = first; word < end; word++) {
      const block = this.#blocks[word];
      if (within[word] === 0 || block === undefined) continue;
      words++;
      dots.multiply(block, within[word]!);
      for (let bit = 0, row = BLOCK_ROWS * word; bit < BLOCK_ROWS; bit++, row++) {
        const at = FACTS * row;
        if (!hasRow(within, row) || facts[at + SCALE] === 0) continue;
        rows[word]! |= 1 << bit;
        const estimate = term + facts[at + TERM]! - factor * products[bit]! * facts[at + SCALE]! * scale;
        const rowNorm = facts[at + NORM]!;
        const rowError = facts[at + ERROR]! + ROUNDING * rowNorm + UNDERFLOW;
        const margin =
          factor * (norm * rowError + error * (rowNorm + rowError)) +
          ROUNDING * Math.abs(facts[at + TERM]!) +
          slack;
        const isKnown = Number.isFinite(Math.fround(Math.abs(estimate) + margin));
        lower[row] = isKnown ? estimate - margin : Number.NEGATIVE_INFINITY;
        upper[row] = isKnown ? estimate + margin : Number.POSITIVE_INFINITY;
      }
    }
    return words;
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
