/**
 * `bun run soak` does random work on a store for a long time and compares every result with a model. It
 * prints the seed and its progress, and stops with an error at the first wrong result.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Command, InvalidArgumentError } from "commander";
import { SOAK_ENGINE, Soak } from "./support/soak.ts";

const KEYS_MAX = 99_999_999;

const whole =
  (max: number) =>
  (text: string): number => {
    const value = Number(text);
    if (!Number.isInteger(value) || value < 1 || value > max)
      throw new InvalidArgumentError(`Expected a whole number from 1 to ${max}.`);
    return value;
  };

const program = new Command("soak")
  .description(
    "Do random work on a store and compare every result with a model. Stops at the first wrong result.",
  )
  .allowExcessArguments(false)
  .option("--ops <n>", "number of operations", whole(Number.MAX_SAFE_INTEGER), 10_000_000)
  .option("--keys <n>", "different keys", whole(KEYS_MAX), 200_000)
  .option("--seed <n>", "seed of all randomness (default: random)", whole(0x7fff_ffff))
  .option("--dir <path>", "directory for the store, which is kept (default: a temporary directory)")
  .parse();
const { ops, keys, seed, dir } = program.opts<{ ops: number; keys: number; seed?: number; dir?: string }>();
const chosen = seed ?? 1 + (crypto.getRandomValues(new Uint32Array(1))[0]! % 0x7fff_ffff);
const directory = dir ?? mkdtempSync(join(tmpdir(), "flotilla-soak-"));
const soak = new Soak({
  directory: join(directory, "store"),
  seed: chosen,
  keys,
  engine: SOAK_ENGINE,
  reopenEvery: Math.ceil(ops / 7),
});
console.log(`soak: ${ops} operations, ${keys} keys, seed ${chosen}, in ${directory}`);

const beganAtMs = performance.now();
const report = (): void => {
  const seconds = (performance.now() - beganAtMs) / 1000;
  const rate = Math.round(soak.operations / seconds);
  const megabytes = Math.round(process.memoryUsage().rss / 1e6);
  console.log(`${soak.operations} operations, ${rate}/s, ${soak.liveKeys} keys, ${megabytes} MB of memory`);
};
await soak.open();
for (let reportAt = 0; soak.operations < ops && soak.fatal === undefined; ) {
  await soak.round();
  if (soak.operations < reportAt) continue;
  report();
  reportAt += ops / 20;
}
if (soak.fatal !== undefined) throw soak.fatal;
soak.checkAll();
await soak.close();
await soak.open();
soak.checkAll();
await soak.close();
report();
console.log(`all results were right; ${soak.flushes} flushes, ${soak.compactions} compactions`);
if (dir === undefined) rmSync(directory, { recursive: true });
