/** `SEED` reaches every random test. */
import { expect, test } from "bun:test";
import fc from "fast-check";
import { testSeed } from "../support/seed.ts";
import { isTest, places, sourceFiles } from "./source-files.ts";

/** These draw a seed, or a port or name that must differ between processes with the same seed. */
const UNSEEDED = [
  "src/server/redis/cluster/cluster.test.ts",
  "test/package/client-suite.ts",
  "test/sim/runs/arguments.ts",
  "test/soak.ts",
  "test/support/free-port.ts",
  "test/support/seed.ts",
];

test("fast-check uses the seed of the run by default", () => {
  expect(fc.sample(fc.nat(), 20)).toEqual(
    fc.sample(fc.nat(), { numRuns: 20, seed: testSeed("house rules") }),
  );
});

test("tests take their randomness from testSeed", () => {
  const unseeded =
    /\bMath\.random\b|\bgetRandomValues\b|\benv\.SEED\b|\bcrypto\.random|\bseed = .*\bDate\.now\b/i;
  const files = sourceFiles(["src", "protocol", "bench", "scripts", "test"]).filter(
    ({ path }) => (isTest(path) || path.startsWith("test/")) && !UNSEEDED.includes(path),
  );
  expect(files.flatMap((file) => places(file, unseeded))).toEqual([]);
});
