import { readFileSync } from "node:fs";
import wasmFile from "./dots.wasm" with { type: "file" };

/** The rows of one block, and the number of codes that a row's length must be a multiple of. */
export const BLOCK_ROWS = 32;
export const CODES_PER_STEP = 16;

/** The query of the most dimensions ends here, and a block of such rows fits behind the products. */
const PRODUCTS_AT = 65_536;
const ROWS_AT = PRODUCTS_AT + 4 * BLOCK_ROWS;
/** The pages of 64 KiB that `dots.wat` declares. */
const MEMORY_BYTES = 18 * 65_536;

interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  dots(row: number, count: number, width: number, out: number): void;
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
  readonly #query: Int16Array;
  readonly #bytes: Int8Array;

  private constructor() {
    const wasm = readFileSync(new URL(wasmFile, import.meta.url));
    const { memory, dots } = WebAssembly.validate(wasm)
      ? (new WebAssembly.Instance(new WebAssembly.Module(wasm)).exports as unknown as Exports)
      : withoutSimd();
    this.products = new Int32Array(memory.buffer, PRODUCTS_AT, BLOCK_ROWS);
    this.#dots = dots;
    this.#query = new Int16Array(memory.buffer);
    this.#bytes = new Int8Array(memory.buffer);
  }

  /** All searches share one instance, so set the query again after each pause. */
  static withQuery(codes: Int16Array): Dots {
    Dots.#instance ??= new Dots();
    Dots.#instance.#query.set(codes);
    return Dots.#instance;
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

/** The equivalent of `dots.wat` for x64 processors without AVX, where the runtime rejects SIMD. */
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
