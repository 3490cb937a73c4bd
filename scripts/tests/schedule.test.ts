import { expect, test } from "bun:test";
import { TIMING_LANE } from "../../test/support/lanes.ts";
import { poolSize, schedule } from "./schedule.ts";

test("tests of function share the pool, and tests of timing run alone", async () => {
  const [first, second] = TIMING_LANE as [string, string];
  const parts = [first, "a", "b", second, "c"].map((name) => ({ name }));
  const running = new Set<string>();
  const atEachStart: string[][] = [];
  const run = async ({ name }: { name: string }): Promise<void> => {
    atEachStart.push([...running.add(name)]);
    await new Promise((resolve) => setImmediate(resolve));
    running.delete(name);
  };
  await schedule(parts, run, 2);
  expect(atEachStart).toEqual([["a"], ["a", "b"], ["b", "c"], [first], [second]]);
});

test.each([
  [2, 16, 3],
  [16, 8, 4],
  [4, 1, 1],
  [128, 512, 12],
])("with %i cores and %i GiB, the pool has the size %i", (cores, gibibytes, size) => {
  expect(poolSize(cores, gibibytes * 1024 ** 3)).toBe(size);
});
