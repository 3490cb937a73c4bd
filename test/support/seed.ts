import { relative } from "node:path";
import type { Random } from "../../src/env/env.ts";
import { seededRandom } from "../../src/lib/prng.ts";

const SEED = Number(process.env.SEED ?? 1);

/** The seed for the randomness of a test. It is printed after `name`, so that a run can be repeated. */
export function testSeed(name: string): number {
  console.log(`${name}: SEED=${SEED}`);
  return SEED;
}

const generatorsByFile = new Map<string, number>();

/**
 * Returns a different generator on each call, because nodes and clients draw ids that must be unique. A test
 * file gets the same generators for the same seed, whichever files have run before it.
 */
export function nextRandom(): Random {
  const file = relative(import.meta.dir, Bun.main);
  const count = generatorsByFile.get(file) ?? 0;
  generatorsByFile.set(file, count + 1);
  return seededRandom(SEED, Bun.hash.crc32(file) + count);
}
