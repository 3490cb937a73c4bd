/**
 * A count-min sketch has `depth` rows of `width` counters. An item raises one counter in each row. Other
 * items may share each of them, so the lowest one is the best estimate, and is never too low.
 *
 *     header = f64 width, f64 depth, u64 sum of all increments; little-endian, like the u32 counters
 */
import { Collection } from "../collection.ts";
import type { Section } from "../sparse-bits.ts";
import type { Transaction } from "../transaction.ts";
import { ARRAY_BYTES_MAX, bytesOfWords, DEPTH_MAX, isWhole, Sketch, wordsOf } from "./sketch.ts";

export const COUNTER_BYTES = 4;
/** A counter stays at this value. */
export const COUNTER_MAX = 2 ** 32 - 1;
const HEADER_BYTES = 24;
const TOTAL_END = 2n ** 63n;

export interface CountMinHeader {
  readonly width: number;
  readonly depth: number;
  readonly total: bigint;
}

export class CountMin extends Sketch implements CountMinHeader {
  readonly width: number;
  readonly depth: number;
  total: bigint;

  private constructor(collection: Collection, { width, depth, total }: CountMinHeader) {
    super(collection);
    this.width = width;
    this.depth = depth;
    this.total = total;
  }

  /** Returns `undefined` if the key is missing. Throws `DataError` (WRONG_TYPE) if it has another type. */
  static open(transaction: Transaction, key: Uint8Array): CountMin | undefined {
    const collection = Collection.open(transaction, key, "cms");
    return collection && new CountMin(collection, decodeCountMin(collection.state)!);
  }

  static create(transaction: Transaction, key: Uint8Array, header: CountMinHeader, deadline = 0): CountMin {
    return new CountMin(Collection.create(transaction, key, "cms", deadline), header);
  }

  header(): Uint8Array {
    return encodeCountMin(this);
  }

  /** The counters of an item. */
  offsetsOf(item: Uint8Array): number[] {
    const { width, depth } = this;
    const offsets: number[] = [];
    for (let row = 0; row < depth; row++)
      offsets.push(COUNTER_BYTES * (row * width + this.columnOf(item, row, width)));
    return offsets;
  }

  countOf(item: Uint8Array): number {
    return Math.min(...this.offsetsOf(item).map((offset) => this.#counterAt(offset)));
  }

  /** Returns the new estimate. */
  add(item: Uint8Array, increment: bigint): number {
    let lowest = COUNTER_MAX;
    for (const offset of this.offsetsOf(item)) {
      const count = Math.min(COUNTER_MAX, this.#counterAt(offset) + Number(increment));
      this.bits.write(offset, bytesOfWords(count));
      lowest = Math.min(lowest, count);
    }
    this.total = BigInt.asUintN(64, this.total + increment);
    return lowest;
  }

  /**
   * Fills a new sketch with the weighted sum of sketches of the same size. Returns `false` if a counter or
   * the total would leave its range. The work follows the stored counters, and not the size.
   */
  sum(sources: readonly (readonly [sketch: CountMin, weight: bigint])[]): boolean {
    this.total = sources.reduce((total, [sketch, weight]) => total + sketch.total * weight, 0n);
    if (this.total < 0n || this.total >= TOTAL_END) return false;
    const sections = sectionsOfCountMin(this);
    for (let offset = 0; ; ) {
      const chunks = sources.flatMap(([sketch]) => sketch.bits.readChunk(sections, offset) ?? []);
      if (chunks.length === 0) return true;
      const first = chunks.reduce((a, b) => (a.end - a.data.length <= b.end - b.data.length ? a : b));
      const start = first.end - first.data.length;
      offset = first.end;
      const sums = new Float64Array((offset - start) / COUNTER_BYTES);
      for (const [sketch, weight] of sources) {
        const counters = wordsOf(sketch.bits.read(start, offset));
        const factor = Number(weight);
        this.collection.work.chargeBytes(counters.byteLength);
        for (let at = 0; at < sums.length; at++) {
          const product = counters[at]! * factor;
          sums[at]! += product;
          if (!Number.isSafeInteger(product) || !Number.isSafeInteger(sums[at])) return false;
        }
      }
      if (sums.some((sum) => sum < 0 || sum > COUNTER_MAX)) return false;
      this.bits.write(start, new Uint8Array(new Uint32Array(sums).buffer));
    }
  }

  get deadline(): number {
    return this.collection.deadline;
  }

  #counterAt(offset: number): number {
    return wordsOf(this.bits.read(offset, offset + COUNTER_BYTES))[0]!;
  }
}

export function isValidCountMin(width: number, depth: number): boolean {
  return isWhole(depth, 1, DEPTH_MAX) && isWhole(width, 1, ARRAY_BYTES_MAX / COUNTER_BYTES / depth);
}

export function sectionsOfCountMin({ width, depth }: CountMinHeader): readonly Section[] {
  return [{ start: 0, bytes: COUNTER_BYTES * width * depth }];
}

export function encodeCountMin({ width, depth, total }: CountMinHeader): Uint8Array {
  const view = new DataView(new ArrayBuffer(HEADER_BYTES));
  view.setFloat64(0, width, true);
  view.setFloat64(8, depth, true);
  view.setBigUint64(16, total, true);
  return new Uint8Array(view.buffer);
}

/** Returns `undefined` if the header is invalid. */
export function decodeCountMin(header: Uint8Array): CountMinHeader | undefined {
  if (header.length !== HEADER_BYTES) return undefined;
  const view = new DataView(header.buffer, header.byteOffset);
  const [width, depth] = [view.getFloat64(0, true), view.getFloat64(8, true)];
  return isValidCountMin(width, depth) ? { width, depth, total: view.getBigUint64(16, true) } : undefined;
}
