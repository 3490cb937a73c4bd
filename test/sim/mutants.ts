/**
 * `bun run sim:mutants` plants known bugs, one at a time, in a copy of the source tree, and counts how many seeds the
 * simulator needs to find each. It prints a line of JSON per mutant, `{"mutant","caught","seeds"}`, with the seed that
 * found the bug and the problem that was reported. This shows that the checks of the simulator work.
 *
 * `--seeds N` is the most seeds to try for each (2000 by default), `--first S` the first seed, `--mutants a,b` selects
 * mutants by name. `--regressions` runs only the bugs in `regressions.txt`, each with its own run.
 *
 * The exit code is 1 if a bug was not caught.
 */
import { Command, CommanderError, InvalidArgumentError } from "commander";
import { MUTANTS } from "./mutants/all.ts";
import type { Mutant } from "./mutants/mutant.ts";
import { MutantTree } from "./mutants/mutant-hunt.ts";
import { readRegressions } from "./regressions.ts";
import { atLeast, EXIT_USAGE } from "./runs/arguments.ts";

/** Runs of the simulator on the tree with one bug. */
interface Task {
  readonly mutant: Mutant;
  readonly flags: readonly string[];
}

function parseTasks(): readonly Task[] {
  const command = new Command("sim:mutants")
    .description(
      "Plant known bugs in a copy of the source tree, and count the seeds that the simulator needs to find each.",
    )
    .option("--seeds <n>", "most seeds to try for each bug", atLeast(1), 2000)
    .option("--first <seed>", "the first seed", atLeast(0), 1)
    .option("--workers <n>", "processes that share the runs", atLeast(1), navigator.hardwareConcurrency)
    .option("--mutants <list>", "names of bugs, separated by commas", mutantsOf)
    .option("--regressions", "run only the bugs in regressions.txt, each with its own run", false);
  command.exitOverride().parse();
  const { seeds, first, workers, mutants, regressions } = command.opts();
  const chosen: readonly Mutant[] = mutants ?? MUTANTS;
  const many = ["--seed", `${first}`, "--runs", `${seeds}`, "--workers", `${workers}`, "--bail"];
  if (!regressions) {
    return chosen.map((mutant) => {
      const flags = [...many];
      if (mutant.scenario !== undefined) flags.push("--scenario", mutant.scenario);
      if (mutant.isLeaderless === true) flags.push("--leaderless");
      return { mutant, flags };
    });
  }
  return readRegressions().flatMap(({ mutant: name, flags }) =>
    chosen.filter((mutant) => mutant.name === name).map((mutant) => ({ mutant, flags })),
  );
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
  const tasks = parseTasks();
  const tree = new MutantTree();
  let missed = 0;
  try {
    // All mutants are prepared first, so that one that does not apply is reported at once.
    const texts = tree.textsOf(tasks.map(({ mutant }) => mutant));
    for (const [number, { mutant, flags }] of tasks.entries()) {
      const { caught, seeds, seed, problem } = await (mutant.test === undefined
        ? tree.hunt(mutant.file, texts[number]!, flags)
        : tree.test(mutant.file, texts[number]!, mutant.test));
      if (!caught) missed++;
      console.log(JSON.stringify({ mutant: mutant.name, caught, seeds, seed, problem }));
    }
  } finally {
    tree.remove();
  }
  return missed === 0;
}

try {
  process.exitCode = (await main()) ? 0 : 1;
} catch (error) {
  if (!(error instanceof CommanderError)) throw error;
  process.exitCode = error.exitCode === 0 ? 0 : EXIT_USAGE;
}
