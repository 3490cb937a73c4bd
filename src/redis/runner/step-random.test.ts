import { expect, test } from "bun:test";
import { seededRandom } from "../../lib/prng.ts";
import { drawSeed, StepRandom } from "./step-random.ts";

test("no two of many steps get the same random numbers", () => {
  const steps = 300_000;
  const [seeds, random] = [seededRandom(1), new StepRandom()];
  const drawn = new Set<number>();
  for (let i = 0; i < steps; i++) {
    random.restart(drawSeed(seeds));
    drawn.add(random.below(2 ** 32) * 2 ** 20 + random.below(2 ** 20));
  }
  expect(drawn.size).toBe(steps);
});
