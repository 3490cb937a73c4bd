import { readFileSync } from "node:fs";
import wasmFile from "./dots.wasm" with { type: "file" };

/** The rows of one block, and the number of codes that a row's length must be a multiple of. */
export const BLOCK_ROWS = 32;
export const CODES_PER_STEP = 16;

/** The query of the most dimensions ends here, and a block of such rows fits behind the products. */
const PRODUCTS_AT = 65_536;
const ROWS_AT = PRODUCTS_AT + 4 * BLOCK_ROWS;
/** A query that has tables has few dimensions, so they fit behind it. */
const TABLES_AT = 32_768;
/** The pages of 64 KiB that `dots.wat` declares. */
const MEMORY_BYTES = 18 * 65_536;

interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  dots(row: number, count: number, width: number, out: number): void;
  readonly sift?: (...numbers: [number, number, number, number, number, number, number, number]) => number;
}

/**
 * Runs `dots.wat`. The codes are kept outside of the module's memory, which could never shrink, and are
 * copied into it a block at a time.
 */
export class Dots {
  static #instance: Dots | undefined;
  /** By row of the last block. */
  readonly products: Int32Array;
  readonly #dots: Exports["dots"];
  readonly #sift: Exports["sift"];
  readonly #query: Int16Array;
  readonly #bytes: Int8Array;
  readonly #unsigned: Uint8Array;

  private constructor() {
    const wasm = readFileSync(new URL(wasmFile, import.meta.url));
    const { memory, dots, sift } = WebAssembly.validate(wasm)
      ? (new WebAssembly.Instance(new WebAssembly.Module(wasm)).exports as unknown as Exports)
      : withoutSimd();
    this.products = new Int32Array(memory.buffer, PRODUCTS_AT, BLOCK_ROWS);
    this.#dots = dots;
    this.#sift = sift;
    this.#unsigned = new Uint8Array(memory.buffer);
    this.#query = new Int16Array(memory.buffer);
    this.#bytes = new Int8Array(memory.buffer);
  }

  static get shared(): Dots {
    Dots.#instance ??= new Dots();
    return Dots.#instance;
  }

  /** All searches share one instance, so set the query again after each pause. */
  static withQuery(codes: Int16Array, tables?: Uint8Array): Dots {
    const dots = Dots.shared;
    dots.#query.set(codes);
    if (tables !== undefined) dots.#unsigned.set(tables, TABLES_AT);
    return dots;
  }

  get hasSimd(): boolean {
    return this.#sift !== undefined;
  }

  /** Runs `sift` of `dots.wat` on both halves of a block. It needs SIMD, and overwrites `products`. */
  sift(
    block: Uint8Array,
    width: number,
    middle: number,
    step: number,
    margin: number,
    limit: number,
  ): number {
    const sift = this.#sift!;
    this.#unsigned.set(block, ROWS_AT);
    const low = sift(TABLES_AT, ROWS_AT, width, PRODUCTS_AT, middle, step, margin, limit);
    return (
      low |
      (sift(TABLES_AT, ROWS_AT + (block.length >> 1), width, PRODUCTS_AT, middle, step, margin, limit) << 16)
    );
  }

  /** Computes `products` for the rows whose bits are set. */
  multiply(block: Int8Array, rows: number): void {
    const width = block.length / BLOCK_ROWS;
    for (let first = 0, end = 0; first < BLOCK_ROWS; first = ++end) {
      while (end < BLOCK_ROWS && (rows >>> end) & 1) end++;
      if (end === first) continue;
      this.#bytes.set(rows === -1 ? block : block.subarray(first * width, end * width), ROWS_AT);
      this.#dots(ROWS_AT, end - first, width, PRODUCTS_AT + 4 * first);
    }
  }
}

/** The equivalent of `dots` in `dots.wat` for x64 processors without AVX, where the runtime rejects SIMD. */
function withoutSimd(): Exports {
  const buffer = new ArrayBuffer(MEMORY_BYTES);
  const [query, bytes, products] = [new Int16Array(buffer), new Int8Array(buffer), new Int32Array(buffer)];
  const dots: Exports["dots"] = (first, count, width, out) => {
    for (let row = 0, start = first; row < count; row++, start += width) {
      let sum = 0;
      for (let at = 0; at < width; at++) sum = (sum + Math.imul(bytes[start + at]!, query[at]!)) | 0;
      products[out / 4 + row] = sum;
    }
  };
  return { memory: { buffer }, dots };
}
