/**
 * Hunts a share of the planted bugs, which the seed selects. `bun run sim:mutants` hunts all of them, and its
 * flag `--mutants <name>` repeats the hunt for one.
 */
import { expect, test } from "bun:test";
import { testSeed } from "../support/seed.ts";
import { MUTANTS } from "./mutants/all.ts";
import { detectorOf } from "./mutants/detectors.ts";
import { DEFAULT_SEEDS_MAX, type Hunt, huntMutants } from "./mutants/mutant-hunt.ts";

const SHARES = 40;

test(`one in ${SHARES} planted bugs is hunted and caught`, async () => {
  const share = testSeed("planted bugs") % SHARES;
  const targets = MUTANTS.filter((_, i) => i % SHARES === share).map((mutant) => ({
    mutant,
    detector: detectorOf(mutant.name),
  }));
  const hunts: Hunt[] = [];
  await huntMutants({ targets, seedsMax: DEFAULT_SEEDS_MAX, workers: 1, done: (hunt) => hunts.push(hunt) });
  expect(hunts.length).toBeGreaterThanOrEqual(Math.floor(MUTANTS.length / SHARES));
  expect(hunts.filter(({ caught }) => !caught)).toEqual([]);
});
