/**
 * `bun run bench:latency` sends a fixed rate of `GET` and `SET` to one server at a time, and prints the
 * latencies, the CPU time, the peak of memory and the bytes written.
 *
 * The subjects are this checkout, another one (`--baseline`), and Kvrocks and Redis if they are on the PATH.
 * All of them sync every write. A Redis without a disk shows the pauses of the machine and of the load
 * generator. Each run has a new server, and the subjects take turns.
 *
 * The exit code is 1 if a measurement failed, and 2 for invalid arguments. Linux only.
 */
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { Command, CommanderError } from "commander";
import { createProgress } from "../src/load/progress.ts";
import { grouped } from "../src/load/report.ts";
import { checkoutOf } from "./compare/baseline.ts";
import { chartOf } from "./latency/chart.ts";
import { resultsOf, textTable } from "./latency/report.ts";
import { type Load, measureRun, type Run, SUBJECTS, type SubjectName } from "./latency/run.ts";
import { someOf } from "./some-of.ts";
import { whole } from "./whole-number.ts";

interface Options extends Load {
  readonly rounds: number;
  readonly subjects: readonly SubjectName[];
  readonly baseline?: string;
  readonly results?: string;
  readonly chart?: string;
}

process.exit(await main(process.argv.slice(2)));

async function main(args: readonly string[]): Promise<number> {
  const progress = createProgress(process.stderr);
  try {
    const { rate, keys, valueBytes, seconds, warmup, rounds, subjects, baseline, results, chart } =
      parseOptions(args);
    const load: Load = { rate, keys, valueBytes, seconds, warmup };
    const runs = results === undefined ? [] : earlierRuns(results, load);
    for (let round = 1; round <= rounds; round++) {
      for (const subject of subjects) {
        progress.show(`round ${round} of ${rounds}: ${subject}`);
        const run = await measureRun(subject, load, baseline);
        runs.push(run);
        if (results !== undefined) appendFileSync(results, `${JSON.stringify(run)}\n`);
      }
    }
    progress.finish();
    if (runs.length === 0) throw new Error("there is no run with this load; check --rounds and --results");
    console.log(textTable(resultsOf(runs)));
    const title = `Latency at ${grouped(rate)} requests a second, with values of ${grouped(valueBytes)} bytes`;
    if (chart !== undefined) await Bun.write(chart, chartOf(title, resultsOf(runs)));
    return 0;
  } catch (error) {
    progress.finish();
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    console.error(`bench:latency: ${(error as Error).message}`);
    return 1;
  }
}

function earlierRuns(path: string, load: Load): Run[] {
  if (!existsSync(path)) return [];
  const lines = readFileSync(path, "utf8").split("\n").filter(Boolean);
  return lines.map((line): Run => JSON.parse(line)).filter((run) => Bun.deepEquals(run.load, load));
}

function parseOptions(args: readonly string[]): Options {
  const names = Object.keys(SUBJECTS) as SubjectName[];
  const command = new Command("bench:latency")
    .description("Measure latency at a fixed rate, beside Kvrocks, Redis and another checkout.")
    .exitOverride()
    .allowExcessArguments(false)
    .option("--rate <n>", "requests per second, of which 30% are writes", whole(10, 100_000), 4000)
    .option("--keys <n>", "number of keys", whole(1, 100_000_000), 300_000)
    .option("--value-bytes <n>", "length of each value", whole(1, 1_000_000), 1000)
    .option("--seconds <n>", "duration of each run", whole(1, 3600), 100)
    .option("--warmup <seconds>", "how long the load runs before it is measured", whole(0, 3600), 10)
    .option("--rounds <n>", "number of runs of each subject", whole(0, 100), 5)
    .option("--subjects <list>", `some of ${names.join()} (default: all available)`, someOf(names))
    .option("--baseline <directory>", "another checkout of Flotilla", checkoutOf)
    .option("--results <file>", "append each run to this file, and also report its earlier runs of this load")
    .option("--chart <file>", "also draw the latencies as SVG")
    .addHelpText("after", "\nAll servers keep their data below $TMPDIR.")
    .parse([...args], { from: "user" });
  const given = command.opts<Omit<Options, "subjects"> & Partial<Options>>();
  const lacks = (name: SubjectName): string | undefined => {
    const subject = SUBJECTS[name];
    if ("program" in subject && Bun.which(subject.program) === null) return `${subject.program} on the PATH`;
    return name === "baseline" && given.baseline === undefined ? "--baseline" : undefined;
  };
  const subjects = given.subjects ?? names.filter((name) => lacks(name) === undefined);
  for (const name of subjects)
    if (lacks(name)) command.error(`error: the subject ${name} needs ${lacks(name)}`);
  return { ...given, subjects };
}
