/**
 * `bun run bench large --dir <directory>` measures data larger than memory, and prints a table for each part:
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
 * It needs Linux with glibc.
 */
import { mkdirSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { InvalidArgumentError } from "commander";
import { baselineOption, checkoutOf } from "./harness/baseline.ts";
import { temporaryDirectory } from "./harness/cleanup.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { positive, someOf, whole } from "./harness/options.ts";
import { report, tableOf } from "./harness/output.ts";
import { isInstalled } from "./harness/programs.ts";
import { compareInMemory } from "./large/memory.ts";
import { measureCounts, measureReads } from "./large/reads.ts";
import { type Figures, type Run, SUBJECTS, type Subject } from "./large/store.ts";
import { fill, measureJoin, measureLoad } from "./large/writes.ts";

interface Options extends Pick<Run, "keys" | "seconds"> {
  readonly dir: string;
  readonly keep?: true;
  readonly baseline?: string;
  readonly parts: readonly string[];
  readonly subjects?: readonly Subject[];
}

const PARTS: Readonly<Record<string, () => Promise<string>>> = {
  fill: () => forEachSubject(fill, { isKept: keep }),
  reads: () => forEachSubject(measureReads, { isKept: keep }),
  // The DBSIZE of Kvrocks returns the result of an earlier scan, and its replicas are asynchronous.
  count: () => forEachSubject(measureCounts, { isKept: keep, except: "kvrocks" }),
  load: () => forEachSubject(measureLoad, {}),
  join: () => forEachSubject(measureJoin, { except: "kvrocks" }),
  memory: async () => (checkout ? await compareInMemory(checkout, seconds) : "skipped: it needs --baseline"),
};
const NAMES = Object.keys(PARTS);

const {
  dir,
  keys,
  seconds,
  keep = false,
  ...given
} = workloadCommand("large")
  .requiredOption("--dir <directory>", "store the data in this directory", directoryOf)
  .option("--keys <n>", "number of strings of 1,000 bytes", whole(1000, 100_000_000), 3_000_000)
  .option("--seconds <n>", "duration of each measured load", positive, 10)
  .option("--parts <list>", `some of ${NAMES.join()}`, someOf(NAMES), NAMES.slice(1))
  .option("--subjects <list>", `some of ${SUBJECTS.join()} (default: all available)`, someOf(SUBJECTS))
  .addOption(baselineOption())
  .option("--keep", "keep the data of the parts reads and count, and reuse it in later runs")
  .parse()
  .opts<Options>();
const checkout = await checkoutOf(given.baseline);
const has = { ours: true, baseline: checkout !== undefined, kvrocks: isInstalled("kvrocks") };
const chosen = given.subjects ?? SUBJECTS.filter((subject) => has[subject]);
if (chosen.some((subject) => !has[subject]))
  throw new InvalidArgumentError("the subject baseline needs --baseline, and kvrocks must be on the PATH");
for (const name of given.parts) report(name, await PARTS[name]!(), "");

/** Returns a table with a column for each subject. */
async function forEachSubject(
  measure: (run: Run) => Promise<Figures>,
  { isKept, except }: { isKept?: boolean; except?: Subject },
): Promise<string> {
  const subjects = chosen.filter((subject) => subject !== except);
  const columns = await Array.fromAsync(subjects, async (subject) => {
    using temporary = isKept ? undefined : temporaryDirectory(dir);
    const directory = temporary?.path ?? join(dir, `large-${subject}-${keys}`);
    mkdirSync(directory, { recursive: true });
    return await measure({ subject, directory, keys, seconds, checkout });
  });
  const rows = [...new Set(columns.flatMap(Object.keys))].map((row) => [
    row,
    ...columns.map((all) => all[row]),
  ]);
  return tableOf(["what", ...subjects], rows);
}

function directoryOf(text: string): string {
  if (statSync(text, { throwIfNoEntry: false })?.isDirectory()) return resolve(text);
  throw new InvalidArgumentError("Expected an existing directory.");
}
