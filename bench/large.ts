/**
 * `bun run bench large --dir <directory>` measures data larger than memory, and prints a table for each part:
 *
 * - reads: random reads, and writes that read first, while the tables are dropped from the page cache.
 * - count: INFO, and the first and a repeated DBSIZE.
 * - load: a bulk load of a third more keys, on one node and on three.
 * - join: two nodes join a loaded node that receives writes.
 * - restart: a node is killed under writes, and starts again.
 * - replica: an empty node gets a replica under writes.
 * - lagging: like `replica`; then that node misses more than the log holds, and needs another snapshot.
 * - backup: a backup under writes.
 * - restore: like `backup`; then that backup is restored into a new node.
 * - memory: the CPU time of commands on data in memory, in turns with the baseline. It uses the temporary
 *   directory.
 * - fill: only loads the data, for later runs with `--keep`.
 *
 * The subjects are this checkout, another one (`--baseline`), and Kvrocks if it is on the PATH. They run one
 * at a time, each part on its own copy of data that is loaded once. The kernel does not enforce
 * `--memory-mib`, so each part reports the peak resident memory.
 *
 * It needs Linux with glibc.
 */
import { statSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { InvalidArgumentError } from "commander";
import { SMALL_MACHINE_MIB } from "./collections/bench-node.ts";
import { baselineOption, checkoutOf } from "./harness/baseline.ts";
import { temporaryDirectory } from "./harness/cleanup.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { positive, someOf, whole } from "./harness/options.ts";
import { report, tableOf, tell } from "./harness/output.ts";
import { isInstalled } from "./harness/programs.ts";
import { directoryBytes, MIB } from "./harness/usage.ts";
import { measureBackup } from "./large/backups.ts";
import { copyData, loadOnce } from "./large/loaded-data.ts";
import { compareInMemory } from "./large/memory.ts";
import { measureCounts, measureReads } from "./large/reads.ts";
import { measureReplica } from "./large/replicas.ts";
import { measureRestart } from "./large/restart.ts";
import { type Figures, type Run, SUBJECTS, type Subject } from "./large/store.ts";
import { hashesFor, measureJoin, measureLoad } from "./large/writes.ts";
import { PAYLOAD_BYTES } from "./load/payloads.ts";

interface Options extends Pick<Run, "keys" | "valueBytes" | "memoryMib" | "seconds"> {
  readonly dir: string;
  readonly keep?: true;
  readonly sorted?: true;
  readonly baseline?: string;
  readonly parts: readonly string[];
  readonly subjects?: readonly Subject[];
}

/** The DBSIZE of Kvrocks returns the result of an earlier scan, and its replicas are asynchronous. */
const FLOTILLA: readonly Subject[] = ["ours", "baseline"];
const PARTS: Readonly<Record<string, () => Promise<string>>> = {
  fill: () => forEachSubject(SUBJECTS, onCopy(describeData)),
  reads: () => forEachSubject(SUBJECTS, onCopy(measureReads)),
  count: () => forEachSubject(FLOTILLA, onCopy(measureCounts)),
  load: () => forEachSubject(SUBJECTS, measureLoad),
  join: () => forEachSubject(FLOTILLA, onCopy(measureJoin)),
  restart: () => forEachSubject(FLOTILLA, onCopy(measureRestart)),
  replica: () =>
    forEachSubject(
      FLOTILLA,
      onCopy((run) => measureReplica(run, { lags: false })),
    ),
  lagging: () =>
    forEachSubject(
      FLOTILLA,
      onCopy((run) => measureReplica(run, { lags: true })),
    ),
  backup: () =>
    forEachSubject(
      ["ours"],
      onCopy((run) => measureBackup(run, { restores: false })),
    ),
  restore: () =>
    forEachSubject(
      ["ours"],
      onCopy((run) => measureBackup(run, { restores: true })),
    ),
  memory: async () => (checkout ? await compareInMemory(checkout, seconds) : "skipped: it needs --baseline"),
};
const NAMES = Object.keys(PARTS);
/** The other parts include the work of these three. */
const DEFAULT_PARTS = NAMES.filter((name) => !["fill", "replica", "backup"].includes(name));

const { dir, keys, valueBytes, memoryMib, seconds, ...given } = workloadCommand("large")
  .requiredOption("--dir <directory>", "store the data in this directory", directoryOf)
  .option(
    "--keys <n>",
    "number of strings; a fifth as many hashes are added",
    whole(1000, 100_000_000),
    3_000_000,
  )
  .option("--value-bytes <n>", "length of a value", whole(16, 100_000), PAYLOAD_BYTES)
  .option(
    "--memory-mib <n>",
    "memory for which each server sizes itself",
    whole(SMALL_MACHINE_MIB),
    SMALL_MACHINE_MIB,
  )
  .option("--sorted", "load the data in ascending order, which needs fewer compactions")
  .option("--seconds <n>", "duration of each measured load", positive, 10)
  .option("--parts <list>", `some of ${NAMES.join()}`, someOf(NAMES), DEFAULT_PARTS)
  .option("--subjects <list>", `some of ${SUBJECTS.join()} (default: all available)`, someOf(SUBJECTS))
  .addOption(baselineOption())
  .option("--keep", "keep the loaded data, and reuse it in later runs")
  .parse()
  .opts<Options>();
const checkout = await checkoutOf(given.baseline);
const has = { ours: true, baseline: checkout !== undefined, kvrocks: isInstalled("kvrocks") };
const chosen = given.subjects ?? SUBJECTS.filter((subject) => has[subject]);
if (chosen.some((subject) => !has[subject]))
  throw new InvalidArgumentError("the subject baseline needs --baseline, and kvrocks must be on the PATH");
using unkept = given.keep ? undefined : temporaryDirectory(dir);
for (const name of given.parts) report(name, await PARTS[name]!(), "");

type Measure = (run: Run) => Promise<Figures>;

/** Returns a table with a column for each chosen subject among `able`. */
async function forEachSubject(able: readonly Subject[], measure: Measure): Promise<string> {
  const subjects = chosen.filter((subject) => able.includes(subject));
  const columns = await Array.fromAsync(subjects, async (subject) => {
    using directory = temporaryDirectory(dir);
    const run = { subject, directory: directory.path, keys, valueBytes, memoryMib, seconds, checkout };
    const figures = await measure(run);
    // The next subject can take long, and can fail.
    tell(`${subject}: ${JSON.stringify(figures)}`);
    return figures;
  });
  const rows = [...new Set(columns.flatMap(Object.keys))].map((row) => [
    row,
    ...columns.map((all) => all[row]),
  ]);
  return tableOf(["what", ...subjects], rows);
}

/** Makes `measure` begin with a copy of the loaded data. */
function onCopy(measure: Measure): Measure {
  return async (run) => {
    // A cluster's feature level never falls, so the baseline could not open data that this checkout has
    // loaded.
    const loader = run.subject === "ours" && has.baseline ? "baseline" : run.subject;
    const version = loader === "baseline" ? basename(given.baseline!) : loader;
    const name = `large-${version}-${keys}x${valueBytes}${given.sorted ? "-sorted" : ""}`;
    const directory = join(unkept?.path ?? dir, name);
    await loadOnce({ ...run, subject: loader, directory }, given.sorted ?? false);
    copyData(directory, run.directory);
    return measure(run);
  };
}

async function describeData({ directory }: Run): Promise<Figures> {
  return { strings: keys, hashes: hashesFor(keys), "files, MiB": directoryBytes(directory) / MIB };
}

function directoryOf(text: string): string {
  if (statSync(text, { throwIfNoEntry: false })?.isDirectory()) return resolve(text);
  throw new InvalidArgumentError("Expected an existing directory.");
}
