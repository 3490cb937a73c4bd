/**
 * Rules out most rows of a search with one bit for each dimension, by the method RaBitQ (Gao and Long, 2024).
 *
 * A row keeps the signs of its vector after a fixed rotation. They give an estimate of the product with a
 * query, whose error is about normally distributed with a known deviation. A row is ruled out if it is too
 * far away even with an error of `DEVIATIONS`. So data on which the estimates are poor costs time, and hardly
 * any neighbors.
 */
import { dot } from "../../data/vector-sets/vectors.ts";
import { hadamard } from "../../lib/hadamard.ts";
import { seededRandom } from "../../lib/prng.ts";
import { BLOCK_ROWS, Dots } from "./dots.ts";

/** With fewer dimensions, the estimates rule out too little. With more, the kernel's sums would overflow. */
const [WIDTH_MIN, WIDTH_MAX] = [64, 4096];
const DEVIATIONS = 3;
/** An entry of a table is from 0 to twice this, so that the sum of four fits into a byte. */
const ENTRY_MIDDLE = 31;
/** Beyond these lengths, the kernel's 32-bit floats could overflow or underflow. */
const [NORM_MIN, NORM_MAX] = [1e-12, 1e12];
/** See `dots.wat` for the layout of a block. */
const LANES = 16;
const [TERM, SCALE, ERROR, FACTS] = [0, 1, 2, 3];
const ROUNDS = 3;

let shared: { readonly signs: Float64Array; readonly numbers: Float64Array } | undefined;

/** A query, less the center of the rows. */
export interface SignQuery {
  /** For each four dimensions, their product with each of the 16 combinations of signs. */
  readonly tables: Uint8Array;
  readonly step: number;
  readonly margin: number;
}

export class SignCodes {
  bytes = 0;
  readonly #width: number;
  readonly #blocks: (Uint8Array | undefined)[] = [];

  private constructor(width: number) {
    this.#width = width;
  }

  /** Returns `undefined` if such codes would not pay. `width` is a multiple of 16. */
  static create(width: number): SignCodes | undefined {
    return width >= WIDTH_MIN && width <= WIDTH_MAX && Dots.shared.hasSimd ? new SignCodes(width) : undefined;
  }

  /**
   * The row's distance is the query's term plus `term`, less a factor times the product. A row without
   * `centered` is never ruled out.
   */
  set(row: number, centered: Float64Array | undefined, term: number): void {
    const width = this.#width;
    const halfBytes = LANES * (width / 8 + 4 * FACTS);
    if (this.#blocks[row >> 5] === undefined) this.bytes += 2 * halfBytes;
    this.#blocks[row >> 5] ??= new Uint8Array(2 * halfBytes);
    const block = this.#blocks[row >> 5]!;
    const [start, lane] = [row % BLOCK_ROWS < LANES ? 0 : halfBytes, row % LANES];
    const facts = new Float32Array(block.buffer, start + (LANES * width) / 8, LANES * FACTS);
    const numbers = centered && rotated(centered, width);
    facts[LANES * TERM + lane] = numbers === undefined ? Number.NaN : term;
    if (numbers === undefined) return;
    let sizes = 0;
    for (let at = 0; at < width; at += 8) {
      let bits = 0;
      for (let bit = 0; bit < 8; bit++) {
        bits |= Number(numbers[at + bit]! > 0) << bit;
        sizes += Math.abs(numbers[at + bit]!);
      }
      block[start + (LANES * at) / 8 + lane] = bits;
    }
    const squares = dot(numbers, numbers);
    const tangentSquared = Math.max(0, (width * squares) / (sizes * sizes) - 1);
    facts[LANES * SCALE + lane] = squares / sizes;
    // The second summand stands for the rounding of the tables.
    facts[LANES * ERROR + lane] = Math.sqrt((squares * (tangentSquared + 0.01)) / (width - 1));
  }

  /** Returns `undefined` if the query can rule nothing out. */
  encode(centered: Float64Array, factor: number): SignQuery | undefined {
    const numbers = rotated(centered, this.#width);
    if (numbers === undefined) return undefined;
    let largest = 0;
    for (let at = 0, sum = 0; at < numbers.length; at++) {
      sum = (at % 4 === 0 ? 0 : sum) + Math.abs(numbers[at]!);
      if (sum > largest) largest = sum;
    }
    const tables = new Uint8Array(4 * numbers.length);
    const inverse = ENTRY_MIDDLE / largest;
    for (let at = 0; at < numbers.length; at += 4)
      for (let high = 0; high < 4; high++) {
        const third = high & 1 ? numbers[at + 2]! : -numbers[at + 2]!;
        const base =
          ENTRY_MIDDLE + 0.5 + inverse * (high & 2 ? third + numbers[at + 3]! : third - numbers[at + 3]!);
        const sum = inverse * (numbers[at]! + numbers[at + 1]!);
        const difference = inverse * (numbers[at]! - numbers[at + 1]!);
        const first = 4 * (at + high);
        tables[first] = base - sum;
        tables[first + 1] = base + difference;
        tables[first + 2] = base - difference;
        tables[first + 3] = base + sum;
      }
    return { tables, step: factor / inverse, margin: factor * DEVIATIONS * Math.sqrt(dot(numbers, numbers)) };
  }

  /**
   * The rows of a block whose distance, less the query's term, may be at most `limit`. `dots` must have the
   * query's tables.
   */
  rowsUpTo(limit: number, word: number, { step, margin }: SignQuery, dots: Dots): number {
    return dots.sift(this.#blocks[word]!, this.#width, (ENTRY_MIDDLE * this.#width) / 4, step, margin, limit);
  }
}

/**
 * Flips random signs and applies a Hadamard transform, in three windows that overlap. The result is borrowed
 * until the next call. It is `undefined` if the vector is too short or too long.
 */
function rotated(vector: Float64Array, width: number): Float64Array | undefined {
  const norm = Math.sqrt(dot(vector, vector));
  if (!(norm >= NORM_MIN && norm <= NORM_MAX)) return undefined;
  if (shared === undefined) {
    const random = seededRandom(1);
    const signs = Float64Array.from({ length: ROUNDS * WIDTH_MAX }, () => 2 * random.below(2) - 1);
    shared = { signs, numbers: new Float64Array(WIDTH_MAX) };
  }
  const { signs } = shared;
  const numbers = shared.numbers.subarray(0, width);
  numbers.fill(0, vector.length).set(vector);
  const length = 1 << (31 - Math.clz32(width));
  const scale = 1 / Math.sqrt(length);
  for (let round = 0; round < ROUNDS; round++) {
    const start = round === 0 ? 0 : (width - length) >> (round - 1);
    for (let at = 0; at < length; at++) numbers[start + at]! *= scale * signs[round * WIDTH_MAX + at]!;
    hadamard(numbers, start, length);
  }
  return numbers;
}
