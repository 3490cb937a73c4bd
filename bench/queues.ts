/**
 * `bun run bench queues [parts] [options]` measures job queues. The parts are:
 *
 * - flotilla, redis: Sidekiq, Celery and RQ under faults, with the settings of docs/job-queues.md.
 * - pops: the rate of BRPOP with and without redelivery. `--baseline <checkout>` adds another version.
 *
 * It needs sidekiq, celery, rq and redis-server, which `.ci/install.sh` installs.
 */
import { cpSync, mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Argument } from "commander";
import { baselineOption, checkoutOf } from "./harness/baseline.ts";
import { temporaryDirectory } from "./harness/cleanup.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { positive, whole } from "./harness/options.ts";
import { report, tableOf } from "./harness/output.ts";
import { requirePrograms } from "./harness/programs.ts";
import { comparePops } from "./queues/pops.ts";
import { type Result, runQueues } from "./queues/run.ts";
import { type Store, startFlotillaStore, startRedisStore } from "./queues/stores.ts";

/** A job whose node has died returns within this time. */
const REDELIVERY_MS = 45_000;

const PARTS: Readonly<Record<string, () => Promise<string>>> = {
  flotilla: () => underFaults(startFlotillaStore),
  redis: () => underFaults(startRedisStore),
  pops: () => comparePops({ rounds, scale, warmup: 6 * scale, checkout }),
};
const NAMES = Object.keys(PARTS);
/** The run's own temporary directory is removed at the exit, so logs that must remain are copied here. */
const LOGS_PREFIX = join(tmpdir(), "flotilla-queues-");

const command = workloadCommand("queues")
  .addArgument(new Argument("[parts...]", "what to measure").choices(NAMES).default(NAMES))
  .option("--jobs <n>", "jobs of each library", whole(0), 5000)
  .option("--faults <n>", "number of faults", whole(0), 30)
  .option("--seed <n>", "seed of the faults", whole(0, 2 ** 32), Date.now() % 2 ** 31)
  .option("--rounds <n>", "pops: number of turns of each side", whole(1), 7)
  .option("--scale <n>", "multiply the length of a turn, and the wait for late redeliveries", positive, 1)
  .addOption(baselineOption("in the part pops, also measure"))
  .parse();
const { jobs, faults, seed, rounds, scale, baseline } = command.opts<
  Record<"jobs" | "faults" | "seed" | "rounds" | "scale", number> & { baseline?: string }
>();
const checkout = await checkoutOf(baseline);
report(`seed ${seed}`);
for (const name of command.processedArgs[0]) report(name, await PARTS[name]!(), "");

async function underFaults(start: () => Promise<Store>): Promise<string> {
  requirePrograms("sidekiq", "celery", "rq", "setpriv");
  await using store = await start();
  using logs = temporaryDirectory();
  const plan = { seed, jobs, faults, lingerMs: REDELIVERY_MS * scale, directory: logs.path };
  const keepLogs = (): string => {
    const kept = mkdtempSync(LOGS_PREFIX);
    cpSync(logs.path, kept, { recursive: true });
    return `The events and logs of the workers are in ${kept}.`;
  };
  const results = await runQueues(store, plan).catch((error: unknown) => {
    report(keepLogs());
    throw error;
  });
  const missing = results.flatMap(missingOf);
  if (missing.length === 0) return outcomeTable(results);
  return [outcomeTable(results), ...missing, keepLogs()].join("\n");
}

function outcomeTable(results: readonly Result[]): string {
  const fates = ["lost before the reply", "dropped by the worker", "still stored", "repeated"];
  const rows = results.map(
    ({ library, acknowledged, lost, dropped, stored, repeated, busyExits, idleExits }) => {
      const counts = [lost, dropped, Object.values(stored).flat(), repeated].map(({ length }) => length);
      return [library, acknowledged, ...counts, busyExits, idleExits];
    },
  );
  return tableOf(["library", "acknowledged", ...fates, "exits, busy", "exits, idle"], rows);
}

/** Names the first jobs of each kind that have not run, so that they can be found in the logs. */
function missingOf({ library, lost, dropped, stored }: Result): string[] {
  return Object.entries({ lost, dropped, ...stored })
    .filter(([, ids]) => ids.length > 0)
    .map(([where, ids]) => `${library}, ${where}: ${ids.length} (${ids.slice(0, 10).join(" ")})`);
}
