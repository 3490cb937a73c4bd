/**
 * `bun run sim` runs the simulator once, or many times on all cores. The last line is JSON:
 * `{"seed","ok","trace","events","simulated_s","faults"}` for one run,
 * `{"runs","failed","seeds_failed","simulated_h"}` for many. Both end with the fields of `SplitCounts`, and
 * the counts of watches, restores and waits for the disk if there were any. A run that fails prints the
 * problem, and the command that shows the run event by event.
 */
import { CommanderError } from "commander";
import { EXIT_USAGE, parseSimArguments, type SimArguments } from "./runs/arguments.ts";
import { runApart, runMany } from "./runs/many-runs.ts";
import { flagsOf, type SimulationOptions } from "./runs/options.ts";
import { shrink } from "./runs/shrink.ts";
import { type RunResult, simulate } from "./simulation.ts";

/** A smaller run should not take longer than this many times the whole run. If it does, it is stuck. */
const SHRUNK_TIMES_MAX = 5;
/** A smaller run gets at least this long, since it starts a process of its own. */
const SHRUNK_MS_LEAST = 30_000;

async function main(): Promise<boolean> {
  const given = parseSimArguments(process.argv.slice(2));
  return given.runs === 1 ? runOne(given) : runAll(given);
}

async function runOne({ options, trace, shrink: shrinks }: SimArguments): Promise<boolean> {
  const startedMs = performance.now();
  const result = await simulate(options, trace ? (line) => console.log(line) : undefined);
  const limitMs = SHRUNK_MS_LEAST + SHRUNK_TIMES_MAX * (performance.now() - startedMs);
  if (!result.ok) {
    report(options, result);
    if (shrinks) {
      const smallest = await shrink({
        options,
        failure: result,
        attempt: (candidate) => runApart(candidate, limitMs),
        print: (line) => console.log(line),
      });
      console.log(`the smallest run that fails: bun run sim ${flagsOf(smallest)} --trace`);
    }
  }
  const { seed, ok, trace: hash, events, simulatedS, faults, splits, counts } = result;
  console.log(
    JSON.stringify({ seed, ok, trace: hash, events, simulated_s: simulatedS, faults, ...splits, ...counts }),
  );
  return ok;
}

async function runAll({ options, runs, workers, bail }: SimArguments): Promise<boolean> {
  const failed: number[] = [];
  let done = 0;
  let simulatedS = 0;
  const totals: Record<string, number> = {};
  await runMany({
    options,
    runs,
    workers,
    done: (result) => {
      done++;
      simulatedS += result.simulatedS;
      for (const [name, count] of Object.entries({ ...result.splits, ...result.counts }))
        totals[name] = (totals[name] ?? 0) + count;
      if (!result.ok) {
        failed.push(result.seed);
        report({ ...options, seed: result.seed }, result);
      }
      return !(bail && failed.length > 0);
    },
  });
  const summary = {
    runs: done,
    failed: failed.length,
    seeds_failed: failed.sort((a, b) => a - b),
    simulated_h: Math.round(simulatedS / 3.6) / 1000,
    ...totals,
  };
  console.log(JSON.stringify(summary));
  return failed.length === 0;
}

function report(options: SimulationOptions, { problem, lastEvents }: RunResult): void {
  console.log(`seed ${options.seed} failed: ${problem}`);
  for (const line of lastEvents) console.log(`  ${line}`);
  console.log(`at ${sourceVersion()}; to see every event: bun run sim ${flagsOf(options)} --trace`);
}

/** The version of the source, for people: the commit, and how many files differ from it. */
function sourceVersion(): string {
  const git = (...words: string[]): string =>
    Bun.spawnSync(["git", ...words], { cwd: import.meta.dir })
      .stdout.toString()
      .trim();
  const commit = git("rev-parse", "--short", "HEAD");
  if (commit === "") return "an unknown commit";
  const changed = git("status", "--porcelain").split("\n").filter(Boolean).length;
  return `commit ${commit}${changed === 0 ? "" : `, with ${changed} changed files`}`;
}

try {
  process.exitCode = (await main()) ? 0 : 1;
} catch (error) {
  if (!(error instanceof CommanderError)) throw error;
  process.exitCode = error.exitCode === 0 ? 0 : EXIT_USAGE;
}
