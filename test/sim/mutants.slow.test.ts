/** The same as `bun run sim:mutants`. If it fails, `--mutants <name>` repeats the hunt for one bug. */
import { expect, test } from "bun:test";
import { MUTANTS } from "./mutants/all.ts";
import { detectorOf } from "./mutants/detectors.ts";
import { DEFAULT_SEEDS_MAX, type Hunt, huntMutants } from "./mutants/mutant-hunt.ts";

test("every planted bug is caught", async () => {
  const hunts: Hunt[] = [];
  await huntMutants({
    targets: MUTANTS.map((mutant) => ({ mutant, detector: detectorOf(mutant.name) })),
    seedsMax: DEFAULT_SEEDS_MAX,
    workers: navigator.hardwareConcurrency,
    done: (hunt) => hunts.push(hunt),
  });
  expect(hunts).toHaveLength(MUTANTS.length);
  expect(hunts.filter(({ caught }) => !caught)).toEqual([]);
}, 4_800_000);
