/**
 * `bun run sim:mutants` plants known bugs, one at a time, in a copy of the source tree, and runs the scenario
 * or the test that aims at each (`mutants/detectors.ts`). It prints a line of JSON per bug,
 * `{"mutant","caught","by","seeds","seed","problem"}`, and the totals on the standard error. This shows that
 * the checks work.
 *
 * The exit code is 1 if a bug was not caught.
 */
import { Command, CommanderError, InvalidArgumentError } from "commander";
import { MUTANTS } from "./mutants/all.ts";
import { detectorOf } from "./mutants/detectors.ts";
import type { Mutant } from "./mutants/mutant.ts";
import { DEFAULT_SEEDS_MAX, type Hunt, type HuntOptions, huntMutants } from "./mutants/mutant-hunt.ts";
import { readRegressions } from "./regressions.ts";
import { atLeast, EXIT_USAGE, parseSimArguments } from "./runs/arguments.ts";

function parseOptions(): Omit<HuntOptions, "done"> {
  const command = new Command("sim:mutants")
    .description("Plant known bugs in a copy of the source tree, and check that each is caught.")
    .option("--seeds <n>", "most seeds to try for each bug", atLeast(1), DEFAULT_SEEDS_MAX)
    .option("--first <seed>", "the first seed (default: that of the bug's detector)", atLeast(0))
    .option("--workers <n>", "bugs to hunt at the same time", atLeast(1), navigator.hardwareConcurrency)
    .option("--mutants <list>", "names of bugs, separated by commas", mutantsOf)
    .option("--regressions", "only the bugs in regressions.txt", false)
    .option("--sim <flags>", "run the simulator with these flags instead of the bugs' detectors");
  command.exitOverride().parse();
  const { seeds, first, workers, mutants, regressions, sim } = command.opts();
  if (sim !== undefined) parseSimArguments(sim.match(/\S+/g) ?? []);
  const found = readRegressions();
  const targets = ((mutants ?? MUTANTS) as readonly Mutant[])
    .filter(({ name }) => !regressions || found.includes(name))
    .map((mutant) => ({ mutant, detector: sim === undefined ? detectorOf(mutant.name) : { sim } }));
  return { targets, seedsMax: seeds, firstSeed: first, workers };
}

function mutantsOf(list: string): readonly Mutant[] {
  const names = list.split(",");
  for (const name of names) {
    if (!MUTANTS.some((mutant) => mutant.name === name))
      throw new InvalidArgumentError(`there is no mutant "${name}"`);
  }
  return MUTANTS.filter(({ name }) => names.includes(name));
}

/** Resolves to whether all bugs were caught. */
async function main(): Promise<boolean> {
  const hunts: Hunt[] = [];
  const done = (hunt: Hunt): void => {
    hunts.push(hunt);
    console.log(JSON.stringify(hunt));
  };
  await huntMutants({ ...parseOptions(), done });
  const caught = hunts.filter((hunt) => hunt.caught);
  const seeds = caught.filter(({ by }) => by === "sim").map((hunt) => hunt.seeds);
  console.error(
    `caught ${caught.length} of ${hunts.length} bugs in ${Math.round(performance.now() / 1000)} s: ` +
      `${caught.length - seeds.length} by tests, and ${seeds.length} by the simulator within ${Math.max(0, ...seeds)} seeds`,
  );
  return caught.length === hunts.length;
}

try {
  process.exitCode = (await main()) ? 0 : 1;
} catch (error) {
  if (!(error instanceof CommanderError)) throw error;
  process.exitCode = error.exitCode === 0 ? 0 : EXIT_USAGE;
}
