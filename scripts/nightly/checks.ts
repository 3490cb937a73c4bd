/** The stages of `.ci/nightly`, and how each runs its checks. */
import { ROOT } from "../../test/house/source-files.ts";
import { MUTANTS } from "../../test/sim/mutants/all.ts";
import type { Hunt } from "../../test/sim/mutants/mutant-hunt.ts";
import { parseSimArguments } from "../../test/sim/runs/arguments.ts";
import { runMany } from "../../test/sim/runs/many-runs.ts";
import { partsOfStage, runStage } from "../tests/run-stage.ts";
import { costChecks } from "./cost.ts";
import { commandOf, RUNS_OF_STAGE, type SimulatorRun, seriesOf, spreadSeeds } from "./profiles.ts";
import type { Checks } from "./progress.ts";
import { resultsOf } from "./results.ts";

/** The stages with the long tests that `.ci/run` leaves out. */
export const LONG_STAGES = ["components", "e2e", "generated", "compatibility", "timing"];

/** All stages, in the order in which they run. The first two repeat `.ci/run`, which keeps no record. */
export function nightlyStages(seed: number): Record<string, Checks> {
  return {
    quick: command(["npm", "test"]),
    ...Object.fromEntries(["smoke", ...LONG_STAGES].map((stage) => [stage, tests(stage, seed)])),
    // With the same seed, this stage would repeat the inputs of the stages above.
    seeded: tests("seeded", seed + 1),
    balanced: tests("balanced", seed),
    compiled: tests("compiled", seed),
    // The tests include the first runs from their seed on.
    simulator: simulator(spreadSeeds(seed + 1000, RUNS_OF_STAGE)),
    "planted-bugs": plantedBugs(),
    "newest-bun": command([".ci/newest-bun"]),
    cost: costChecks(),
  };
}

/** A check for each part. A part with a skipped test has not passed. */
export function tests(stage: string, seed: number): Checks {
  return {
    names: () => partsOfStage(stage).map(({ name }) => name),
    run: async (names, done) => {
      const parts = partsOfStage(stage).filter(({ name }) => names.includes(name));
      await runStage(stage, parts, seed, ({ name, report }) =>
        done(name, report.failed + report.skipped.length === 0),
      );
    },
  };
}

/** Calls `done` as each run ends, with the problem if it has failed. */
export async function simulateAll(
  runs: readonly SimulatorRun[],
  done: (run: SimulatorRun, problem: string | undefined) => void,
): Promise<void> {
  for (const series of seriesOf(runs)) {
    const first = series[0]!;
    console.log(`${commandOf(first)} --runs ${series.length}`);
    const { options, workers } = parseSimArguments(`--seed ${first.seed} ${first.flags}`.trim().split(" "));
    await runMany({
      options,
      workers,
      runs: series.length,
      done: ({ seed, ok, problem, lastEvents }) => {
        const run = series[seed - first.seed]!;
        if (!ok) console.log([`FAIL ${commandOf(run)}: ${problem}`, ...lastEvents].join("\n  "));
        done(run, ok ? undefined : String(problem));
        return true;
      },
    });
  }
}

function simulator(runs: readonly SimulatorRun[]): Checks {
  return {
    names: () => runs.map(commandOf),
    run: (names, done) =>
      simulateAll(
        runs.filter((run) => names.includes(commandOf(run))),
        (run, problem) => done(commandOf(run), problem === undefined),
      ),
  };
}

function plantedBugs(): Checks {
  return {
    names: () => MUTANTS.map(({ name }) => name),
    run: async (names, done) => {
      for await (const { mutant, caught } of resultsOf<Hunt>("mutant", [
        "test/sim/mutants.ts",
        "--mutants",
        names.join(),
      ]))
        done(mutant, caught);
    },
  };
}

function command(words: string[]): Checks {
  const name = words.join(" ");
  return {
    names: () => [name],
    run: async (_, done) => {
      const child = Bun.spawn(words, {
        cwd: ROOT,
        env: process.env,
        stdio: ["ignore", "inherit", "inherit"],
      });
      done(name, (await child.exited) === 0);
    },
  };
}
