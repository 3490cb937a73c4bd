/** The program behind `.ci/search`; `--help` lists the choices. */
import { randomInt } from "node:crypto";
import { Command } from "commander";
import { ROOT } from "../test/house/source-files.ts";
import { atLeast } from "../test/sim/runs/arguments.ts";
import { simulateAll, tests } from "./nightly/checks.ts";
import { spreadSeeds } from "./nightly/profiles.ts";
import { Checkout } from "./nightly/records.ts";
import { repetitionOf, Seeds, type Trial } from "./nightly/seeds.ts";

/** Fresh seeds begin above those of the stages, and stay below 2^31. */
const FIRST_SEEDS = [1_000_000, 2_000_000_000] as const;
const SEEDS_MAX = 1_000_000;

const checkout = new Checkout(ROOT);
const seeds = new Seeds(checkout.recordsDirectory);

const program = new Command(".ci/search")
  .description("Repeat the failing seeds, and try fresh ones. Fail while a failing seed has no explanation.")
  .argument("<seeds>", "number of fresh seeds for the simulator", atLeast(0, SEEDS_MAX))
  .option("--tests", 'also run the stage "seeded" with a fresh seed, and repeat its failures')
  .action(search);
program
  .command("explain")
  .description("Record why a seed has failed, which ends its repetitions.")
  .argument("<seed>", "a seed that has failed", atLeast(0))
  .argument("<explanation>", "the cause, and the commit that fixes it")
  .action((seed: number, explanation: string) => {
    if (explanation.trim() === "") program.error("error: the explanation is empty");
    if (!seeds.explain(seed, explanation)) program.error(`error: the seed ${seed} has not failed`);
  });
await program.parseAsync();

async function search(count: number, options: { readonly tests?: true }): Promise<void> {
  const kept = seeds.unexplained().map(({ trial }) => trial);
  const record = (trial: Trial, problem: string | undefined): void => seeds.record(checkout, trial, problem);
  const recordAgain = (trial: Trial, problem: string | undefined): void => {
    console.log(`${repetitionOf(trial)} ${problem === undefined ? "passes now" : "still fails"}`);
    record(trial, problem);
  };
  const firstSeed = randomInt(...FIRST_SEEDS);
  await simulateAll(
    kept.filter((trial) => "flags" in trial),
    recordAgain,
  );
  await simulateAll(spreadSeeds(firstSeed, count), record);
  let isComplete = true;
  if (options.tests) {
    for (const trial of kept) if ("part" in trial) await runTests(trial.seed, [trial.part], recordAgain);
    isComplete = await runTests(firstSeed + count, undefined, record);
  }
  console.log(seeds.report(checkout.commit).join("\n"));
  process.exitCode = isComplete && seeds.unexplained().length === 0 ? 0 : 1;
}

/** Runs some parts of the stage `seeded`, or all. Returns false if a missing program has prevented that. */
async function runTests(
  seed: number,
  parts: readonly string[] | undefined,
  done: (trial: Trial, problem: string | undefined) => void,
): Promise<boolean> {
  const { list, run } = tests(["seeded"], seed);
  let hasRun = false;
  await run(parts ?? [...list().keys()], (part, hasPassed) => {
    hasRun = true;
    done({ seed, part }, hasPassed ? undefined : "a test has failed");
  });
  return hasRun;
}
