/**
 * Sends a fixed rate of `GET` and `SET` to one store at a time, and prints the latencies, the CPU time, the
 * peak of memory and the bytes written. `latency/run.ts` lists the subjects.
 */
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { InvalidArgumentError } from "commander";
import { baselineOption, checkoutOf } from "./harness/baseline.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { someOf, whole } from "./harness/options.ts";
import { report, tableOf } from "./harness/output.ts";
import { chartOf } from "./latency/chart.ts";
import { LATENCY_HEAD, latencyCells, resultsOf } from "./latency/report.ts";
import {
  lackOf,
  measureLatency,
  type Run,
  SECURED_SUBJECTS,
  SINGLE_SUBJECTS,
  type SubjectName,
} from "./latency/run.ts";
import type { SteadyLoad } from "./latency/steady-load.ts";

interface Options extends SteadyLoad {
  readonly rounds: number;
  readonly subjects?: readonly SubjectName[];
  readonly baseline?: string;
  readonly results?: string;
  readonly chart?: string;
}

const NAMES = [...SINGLE_SUBJECTS, ...SECURED_SUBJECTS];

const { rounds, subjects, baseline, results, chart, ...load } = workloadCommand("latency")
  .option("--rate <n>", "requests per second, of which 30% are writes", whole(10, 100_000), 4000)
  .option("--keys <n>", "number of keys", whole(1, 100_000_000), 300_000)
  .option("--value-bytes <n>", "length of each value", whole(1, 1_000_000), 1000)
  .option("--seconds <n>", "duration of each run", whole(1, 3600), 100)
  .option("--warmup <seconds>", "how long the load runs before it is measured", whole(0, 3600), 10)
  .option("--restart", "kill and start all servers once they are filled; use it with --warmup 0")
  .option("--rounds <n>", "number of runs of each subject", whole(0, 100), 5)
  .option(
    "--subjects <list>",
    `some of ${NAMES.join()} (default: the available single servers)`,
    someOf(NAMES),
  )
  .addOption(baselineOption())
  .option("--results <file>", "append each run to this file, and also report its earlier runs of this load")
  .option("--chart <file>", "also draw the latencies as SVG")
  .parse()
  .opts<Options>();

const checkout = await checkoutOf(baseline);
const chosen = subjects ?? SINGLE_SUBJECTS.filter((name) => !lackOf(name, checkout));
for (const name of chosen)
  if (lackOf(name, checkout))
    throw new InvalidArgumentError(`the subject ${name} needs ${lackOf(name, checkout)}`);
const earlier = results && existsSync(results) ? (Bun.JSONL.parse(readFileSync(results)) as Run[]) : [];
const runs = earlier.filter((run) => Bun.deepEquals(run.load, load));
await measureLatency(chosen, load, { rounds, checkout }, (run) => {
  runs.push(run);
  if (results !== undefined) appendFileSync(results, `${JSON.stringify(run)}\n`);
});
if (runs.length === 0) throw new Error("there is no run with this load; check --rounds and --results");
const rows = resultsOf(runs).map((result) => [
  result.label,
  result.runs,
  ...latencyCells(result),
  result.stolenPercent,
]);
report(
  tableOf(["server", "runs", ...LATENCY_HEAD, "stolen %"], rows),
  "Latencies are in milliseconds. Each figure is the median of the runs.",
);
if (chart !== undefined) await Bun.write(chart, chartOf(resultsOf(runs)));
