import { expect, test } from "bun:test";
import { parseSimArguments } from "../../test/sim/runs/arguments.ts";
import { PROFILES, RUNS_OF_STAGE, seriesOf, spreadSeeds } from "./profiles.ts";

test.each([0, 1, 7, 500, RUNS_OF_STAGE])("%d seeds are spread over the profiles in proportion", (count) => {
  const spread = spreadSeeds(100, count);
  expect(spread.map(({ seed }) => seed)).toEqual(Array.from({ length: count }, (_, index) => 100 + index));
  for (const { flags, runs } of PROFILES) {
    const given = spread.filter((run) => run.flags === flags).length;
    expect(Math.abs(given - (count * runs) / RUNS_OF_STAGE), flags).toBeLessThan(1);
  }
});

test("a series ends at a gap in the seeds, and where the flags change", () => {
  const runs = [1, 2, 4, 5, 6].map((seed) => ({ seed, flags: seed < 5 ? "" : "--damage" }));
  expect(seriesOf(runs).map((series) => series.map(({ seed }) => seed))).toEqual([[1, 2], [4], [5, 6]]);
});

test("the simulator knows the flags of each profile", () => {
  for (const { flags } of PROFILES) expect(() => parseSimArguments(flags.match(/\S+/g) ?? [])).not.toThrow();
});
