/** Measures the published comparisons, and prints the tables of the README and of docs/performance.md. */

import { existsSync } from "node:fs";
import { baselineOption, checkoutOf } from "./harness/baseline.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { comparisonTable } from "./harness/comparison.ts";
import { pattern, positive, someOf, whole } from "./harness/options.ts";
import { report } from "./harness/output.ts";
import { requirePrograms } from "./harness/programs.ts";
import { startStealMeter } from "./harness/usage.ts";
import { markdownOf } from "./headline/markdown.ts";
import { type HeadlineEffort, PARTS, type PartName } from "./headline/parts.ts";
import { describeSetting, mergeResults, type RowResult, readResults } from "./headline/results.ts";
import { chartOf } from "./latency/chart.ts";
import { resultsOf } from "./latency/report.ts";

interface Options extends HeadlineEffort {
  readonly parts: readonly PartName[];
  readonly baseline?: string;
  readonly results?: string;
  readonly print?: string;
  readonly details?: true;
  readonly chart?: string;
}

const NAMES = Object.keys(PARTS) as PartName[];

const options = workloadCommand("headline")
  .option("--parts <list>", `some of ${NAMES.join()}`, someOf(NAMES), NAMES)
  .option("--rows <regex>", "measure only the rows whose names match, as the progress shows them", pattern)
  .addOption(baselineOption("except for failovers, also measure"))
  .option("--rounds <n>", "number of turns of each store for a rate", whole(1), 5)
  .option("--scale <n>", "multiply the length of each turn", positive, 1)
  .option("--warmup <seconds>", "warm-up of each load on three nodes; one node gets half", positive, 6)
  .option("--kills <n>", "how often each leader is killed or frozen", whole(1), 5)
  .option("--latency-rounds <n>", "number of latency runs of each store", whole(1), 3)
  .option("--latency-seconds <n>", "duration of a latency run", positive, 25)
  .option("--latency-keys <n>", "number of keys in a latency run", whole(1), 100_000)
  .option(
    "--latency-rate <n>",
    "requests per second in a latency run; three nodes get a quarter",
    whole(10),
    4000,
  )
  .option("--results <file>", "save the samples in this file; its rows that are not measured again remain")
  .option("--print <file>", "measure nothing, and print the tables of these saved results")
  .option("--details", "also print CPU times and the range of the rounds")
  .option("--chart <file>", "also draw the latencies as SVG")
  .parse()
  .opts<Options>();

const results = options.print === undefined ? await measure() : await readResults(options.print);
if (results.length === 0) throw new Error("no row was measured; check --parts and --rows");
report(markdownOf(results));
if (options.details) report("", comparisonTable(results.flatMap(({ rates }) => rates ?? [])));
const latencies = resultsOf(results.flatMap(({ runs }) => runs ?? []));
if (options.chart !== undefined) await Bun.write(options.chart, chartOf(latencies));

async function measure(): Promise<RowResult[]> {
  const { parts, results: file, baseline } = options;
  requirePrograms(...parts.flatMap((part) => PARTS[part].programs));
  const effort = { ...options, checkout: await checkoutOf(baseline) };
  let all = file !== undefined && existsSync(file) ? await readResults(file) : [];
  for (const part of parts) {
    const setting = await describeSetting(PARTS[part].programs, baseline);
    const stolen = startStealMeter();
    const rows = await PARTS[part].measure(effort);
    const conditions = { part, ...setting, stolenPercent: stolen() };
    all = mergeResults(
      all,
      rows.map((row) => ({ ...conditions, ...row })),
    );
    if (file !== undefined) await Bun.write(file, JSON.stringify(all));
  }
  return all;
}
