/**
 * `bun run bench compaction` simulates the compaction policy without a disk (`engine/sim-store.ts`). It
 * reports the write, space and read amplification of several workloads, by default over a million flushes in
 * all.
 */
import { seededRandom } from "../src/lib/prng.ts";
import { SIM_DEFAULTS, type SimResult, simulate, WORKLOADS, type Workload } from "./engine/sim-workloads.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { positive, someOf } from "./harness/options.ts";
import { report } from "./harness/output.ts";

interface Options extends Record<"flushes" | "keys" | "workers" | "seed", number> {
  readonly workloads: readonly Workload[];
  readonly speed?: number;
  readonly json?: true;
}

const options = workloadCommand("compaction")
  .option("--flushes <n>", "memtables flushed, for each workload", positive, 170_000)
  .option("--workloads <names>", `some of ${WORKLOADS.join(",")}`, someOf(WORKLOADS), WORKLOADS)
  .option("--keys <n>", "different keys; a memtable holds 64", positive, SIM_DEFAULTS.keys)
  .option("--workers <n>", "merges at a time", positive, 1)
  .option("--speed <n>", "memtables that a worker writes while one fills (default: any number)", positive)
  .option("--seed <n>", "seed of the keys", positive, 1)
  .option("--json", "a line of JSON for each workload")
  .addHelpText(
    "after",
    `
write: bytes written for each byte flushed. space: bytes held for each byte that is live. read: tables that a read looks into,
filters aside. tables: by level. garbage: entries that hold nothing, of all entries.`,
  )
  .parse()
  .opts<Options>();

const { keys, workers } = options;
const workerBytes =
  options.speed === undefined ? SIM_DEFAULTS.workerBytes : options.speed * 64 * SIM_DEFAULTS.putBytes;
for (const name of options.workloads) {
  const start = performance.now();
  const sim = { ...SIM_DEFAULTS, keys, workers, workerBytes };
  const result = simulate(name, sim, options.flushes, seededRandom(options.seed));
  const seconds = (performance.now() - start) / 1000;
  report(options.json ? JSON.stringify({ ...result, seconds }) : textOf(result, seconds));
}

function textOf(result: SimResult, seconds: number): string {
  const { counts } = result;
  return [
    `${result.workload.padEnd(10)} write ${result.writeAmplification.toFixed(2)}`,
    `space ${result.spaceAmplification.toFixed(2)} (at most ${result.spaceAmplificationMax.toFixed(2)})`,
    `read ${result.readAmplification.toFixed(2)}`,
    `${counts.merges} merges, ${counts.moved} moved, ${counts.dropped} dropped, ${counts.stalls} stalls`,
    `level 0 at most ${counts.level0Max}`,
    `tables ${result.tables.join("/")}`,
    `garbage at rest ${(result.garbageShare * 100).toFixed(1)} %, after compact ${result.garbageLeft}`,
    `${seconds.toFixed(1)} s`,
  ].join("; ");
}
