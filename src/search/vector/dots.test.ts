import { expect, test } from "bun:test";
import { testSeed } from "../../../test/support/seed.ts";

/** Prints the products of random and of extreme codes, for full and for partial blocks. */
const PROGRAM = `
  import { seededRandom } from ${JSON.stringify(`${import.meta.dir}/../../lib/prng.ts`)};
  import { BLOCK_ROWS, Dots } from ${JSON.stringify(`${import.meta.dir}/dots.ts`)};
  const random = seededRandom(${testSeed("dots")});
  const products = [];
  for (const width of [16, 48, 384, 32_768])
    for (const code of [() => random.below(2 ** 16), () => -127])
      for (const rows of [-1, random.below(2 ** 32) | 0]) {
        const dots = Dots.withQuery(Int16Array.from({ length: width }, code));
        dots.multiply(Int8Array.from({ length: BLOCK_ROWS * width }, code), rows);
        products.push(...dots.products);
      }
  const wasm = await Bun.file(${JSON.stringify(`${import.meta.dir}/dots.wasm`)}).bytes();
  console.log(JSON.stringify({ hasSimd: WebAssembly.validate(wasm), products }));`;

/** The runtime turns this option off on a processor without AVX. */
function run(useWasmSimd: "0" | "1"): Promise<{ hasSimd: boolean; products: number[] }> {
  return Bun.$`${process.execPath} -e ${PROGRAM}`.env({ BUN_JSC_useWasmSIMD: useWasmSimd }).json();
}

test("a runtime without SIMD computes the same products", async () => {
  const [{ hasSimd, products }, without] = await Promise.all([run("1"), run("0")]);
  expect(hasSimd).toBe(true);
  expect(products).toContain(32_768 * 127 * 127);
  expect(without).toEqual({ hasSimd: false, products });
});
