/**
 * `bun run bench:large --dir <directory>` measures data larger than memory, and prints a table for each part:
 *
 * - reads: random reads, and writes that read first, while the tables are dropped from the page cache.
 * - count: INFO, and the first and a repeated DBSIZE.
 * - load: a bulk load of a third more keys, on one node and on three.
 * - join: two nodes join a loaded node that receives writes.
 * - memory: the CPU time of commands on data in memory, in turns with the baseline. It uses the temporary
 *   directory.
 * - fill: only loads the data of `reads` and `count`, for later runs with `--keep`. It does not run by
 *   default.
 *
 * The subjects are this checkout, another one (`--baseline`), and Kvrocks if it is on the PATH. They run one
 * at a time. Nodes size themselves for 512 MiB. The kernel does not enforce that limit, so each part reports
 * the peak resident memory of the largest node.
 *
 * The exit code is 1 if a measurement failed, and 2 for invalid arguments. It needs redis-benchmark, and
 * Linux with glibc.
 */
import { statSync } from "node:fs";
import { resolve } from "node:path";
import { Command, CommanderError, InvalidArgumentError } from "commander";
import { plainTable } from "../src/cli/table.ts";
import { createProgress } from "../src/load/progress.ts";
import { formatNumber } from "./collections/bench-node.ts";
import { checkoutOf } from "./compare/baseline.ts";
import { compareInMemory } from "./large/memory.ts";
import { measureCounts, measureReads } from "./large/reads.ts";
import { type Figures, type Run, SUBJECTS, type Subject } from "./large/store.ts";
import { fill, measureJoin, measureLoad } from "./large/writes.ts";
import { someOf } from "./some-of.ts";
import { whole } from "./whole-number.ts";

interface Options extends Pick<Run, "dir" | "keys" | "seconds" | "keep" | "baseline"> {
  readonly parts: readonly string[];
  readonly subjects: readonly Subject[];
}

/** Returns its report. */
type Part = (options: Options, tell: Run["tell"]) => Promise<string>;

const PARTS: Readonly<Record<string, Part>> = {
  fill: forEachSubject(fill),
  reads: forEachSubject(measureReads),
  // The DBSIZE of Kvrocks returns the result of an earlier scan, and its replicas are asynchronous.
  count: forEachSubject(measureCounts, "kvrocks"),
  load: forEachSubject(measureLoad),
  join: forEachSubject(measureJoin, "kvrocks"),
  memory: async ({ baseline, seconds }, tell) =>
    baseline === undefined ? "skipped: it needs --baseline" : await compareInMemory(baseline, seconds, tell),
};

process.exit(await main(process.argv.slice(2)));

async function main(args: readonly string[]): Promise<number> {
  let options: Options;
  try {
    options = parseOptions(args);
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    throw error;
  }
  for (const name of options.parts) {
    const progress = createProgress(process.stderr);
    try {
      const report = await PARTS[name]!(options, (text) => progress.show(`${name}: ${text}`));
      progress.finish();
      console.log(`${name}\n${report}\n`);
    } catch (error) {
      progress.finish();
      console.error(`bench:large: ${name}: ${(error as Error).message}`);
      return 1;
    }
  }
  return 0;
}

/** A part whose table has a column for each subject. */
function forEachSubject(measure: (run: Run) => Promise<Figures>, except?: Subject): Part {
  return async (options, tell) => {
    const subjects = options.subjects.filter((subject) => subject !== except);
    const columns: Figures[] = [];
    for (const subject of subjects)
      columns.push(await measure({ ...options, subject, tell: (text) => tell(`${subject}: ${text}`) }));
    const table = plainTable(["what", ...subjects], {}, { right: subjects.map((_, i) => i + 1) });
    for (const row of new Set(columns.flatMap(Object.keys)))
      table.push([row, ...columns.map((figures) => (row in figures ? formatNumber(figures[row]!) : "-"))]);
    return table.toString();
  };
}

function parseOptions(args: readonly string[]): Options {
  const names = Object.keys(PARTS);
  const command = new Command("bench:large")
    .description("Measure data larger than memory, beside another checkout and Kvrocks.")
    .exitOverride()
    .allowExcessArguments(false)
    .requiredOption("--dir <directory>", "store the data in this directory", directoryOf)
    .option("--keys <n>", "number of strings of 1,000 bytes", whole(1000, 100_000_000), 3_000_000)
    .option("--seconds <n>", "duration of each measured load", whole(1, 600), 10)
    .option("--parts <list>", `some of ${names.join()}`, someOf(names), names.slice(1))
    .option("--subjects <list>", `some of ${SUBJECTS.join()} (default: all available)`, someOf(SUBJECTS))
    .option("--baseline <directory>", "another checkout of Flotilla", checkoutOf)
    .option("--keep", "keep the data of the parts reads and count, and reuse it in later runs", false)
    .parse([...args], { from: "user" });
  const given = command.opts<Omit<Options, "subjects"> & Partial<Options>>();
  const has = { ours: true, baseline: given.baseline !== undefined, kvrocks: Bun.which("kvrocks") !== null };
  const subjects = given.subjects ?? SUBJECTS.filter((subject) => has[subject]);
  if (subjects.some((subject) => !has[subject]))
    command.error("error: the subject baseline needs --baseline, and kvrocks must be on the PATH");
  return { ...given, subjects };
}

function directoryOf(text: string): string {
  if (statSync(text, { throwIfNoEntry: false })?.isDirectory()) return resolve(text);
  throw new InvalidArgumentError("Expected an existing directory.");
}
