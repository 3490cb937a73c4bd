/** The stages of `.ci/nightly`, and how each runs its checks. */
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { WORKLOADS } from "../../bench/workloads.ts";
import { ROOT } from "../../test/house/source-files.ts";
import { MUTANTS } from "../../test/sim/mutants/all.ts";
import { DETECTING_TESTS } from "../../test/sim/mutants/detecting-tests.ts";
import { type Detector, detectorOf } from "../../test/sim/mutants/detectors.ts";
import type { Hunt } from "../../test/sim/mutants/mutant-hunt.ts";
import { parseSimArguments } from "../../test/sim/runs/arguments.ts";
import { runMany } from "../../test/sim/runs/many-runs.ts";
import type { Part } from "../tests/parts.ts";
import { partsOfStage, runStage } from "../tests/run-stage.ts";
import { commandOf, RUNS_OF_STAGE, type SimulatorRun, seriesOf, spreadSeeds } from "./profiles.ts";
import type { Checks } from "./progress.ts";

const HUNTER = "test/sim/mutants.ts";
/** Further entry files of the tests that run other tests, or programs whose paths they compute. */
const ALSO_RUNS: Readonly<Record<string, readonly string[]>> = {
  "test/sim/mutants.slow.test.ts": Object.keys(DETECTING_TESTS),
  "bench/workloads.slow.test.ts": WORKLOADS.map(({ name, file = `${name}.ts` }) => `bench/${file}`),
};

/** The stages that a release needs, in the order in which they run. */
export function requiredStages(seed: number): Record<string, Checks> {
  return {
    quick: quickTests(),
    long: tests(["long", "balanced", "compiled"], seed),
    // The tests include the first runs from their seed on.
    simulator: simulator(spreadSeeds(seed + 1000, RUNS_OF_STAGE)),
    "planted-bugs": plantedBugs(),
  };
}

/**
 * A check for each part of these stages of the runner. The stages after the first are variants, and precede
 * the names of their parts, as in `compiled: src/redis`. A part with a skipped test has not passed.
 */
export function tests(stages: readonly string[], seed: number): Checks {
  const checkOf = (stage: string, part: string): string => (stage === stages[0] ? part : `${stage}: ${part}`);
  const entriesOf = ({ name, files }: Part): string[] => [...files, ...(ALSO_RUNS[name] ?? [])];
  return {
    list: () =>
      new Map(
        stages.flatMap((stage) =>
          partsOfStage(stage).map((part) => [checkOf(stage, part.name), entriesOf(part)]),
        ),
      ),
    run: async (names, done) => {
      for (const stage of stages) {
        const parts = partsOfStage(stage).filter(({ name }) => names.includes(checkOf(stage, name)));
        if (parts.length === 0) continue;
        await runStage(stage, parts, seed, ({ name, report }) =>
          done(checkOf(stage, name), report.failed + report.skipped.length === 0),
        );
      }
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
    list: () => new Map(runs.map((run) => [commandOf(run), ["test/sim/runs/many-runs.ts"]])),
    run: (names, done) =>
      simulateAll(
        runs.filter((run) => names.includes(commandOf(run))),
        (run, problem) => done(commandOf(run), problem === undefined),
      ),
  };
}

function plantedBugs(): Checks {
  const entriesOf = (detector: Detector): string[] =>
    "file" in detector ? [HUNTER, detector.file] : [HUNTER];
  return {
    list: () => new Map(MUTANTS.map(({ name }) => [name, entriesOf(detectorOf(name))])),
    run: async (names, done) => {
      const words = [process.execPath, HUNTER, "--mutants", names.join()];
      const child = Bun.spawn(words, { cwd: ROOT, stderr: "inherit" });
      for await (const line of createInterface(Readable.from(child.stdout))) {
        console.log(line);
        if (!line.startsWith('{"mutant":')) continue;
        const { mutant, caught } = JSON.parse(line) as Hunt;
        done(mutant, caught);
      }
      await child.exited;
    },
  };
}

/** The lint and the house rules read every file, so a pass is valid for exactly one tree. */
function quickTests(): Checks {
  return {
    list: () => new Map([["npm test", "all"]]),
    run: async (_, done) => {
      const child = Bun.spawn(["npm", "test"], {
        cwd: ROOT,
        env: process.env,
        stdio: ["ignore", "inherit", "inherit"],
      });
      done("npm test", (await child.exited) === 0);
    },
  };
}
