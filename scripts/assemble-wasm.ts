/** Assembles the WebAssembly kernel of the vector search. Run it after editing `dots.wat`. */
import loadWabt from "wabt";

export const KERNEL = `${import.meta.dir}/../src/search/vector/dots`;

export async function assembleKernel(): Promise<Uint8Array> {
  const module = (await loadWabt()).parseWat("dots.wat", await Bun.file(`${KERNEL}.wat`).text());
  module.validate();
  return module.toBinary({}).buffer;
}

if (import.meta.main) await Bun.write(`${KERNEL}.wasm`, await assembleKernel());
