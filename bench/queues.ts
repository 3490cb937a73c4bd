/**
 * `bun run bench:queues [parts] [options]` measures job queues. The parts are:
 *
 * - flotilla, redis: Sidekiq, Celery and RQ under faults, with the settings of docs/job-queues.md.
 * - pops: the rate of BRPOP with and without redelivery. `--baseline <checkout>` adds another version.
 *
 * It needs sidekiq, celery, rq, redis-server and redis-benchmark, which `.ci/install.sh` installs.
 */
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { plainTable } from "../src/cli/table.ts";
import { comparePops } from "./queues/pops.ts";
import { type Result, runQueues } from "./queues/run.ts";
import { type Store, startFlotillaStore, startRedisStore } from "./queues/stores.ts";

/** A job whose node has died returns within this time. */
const REDELIVERY_MS = 45_000;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    jobs: { type: "string", default: "5000" },
    faults: { type: "string", default: "30" },
    seed: { type: "string", default: String(Date.now() % 2 ** 31) },
    rounds: { type: "string", default: "7" },
    baseline: { type: "string" },
  },
});
const tell = (progress: string): void => console.error(progress);

const PARTS: Readonly<Record<string, () => Promise<string>>> = {
  flotilla: () => underFaults(startFlotillaStore),
  redis: () => underFaults(startRedisStore),
  pops: () => comparePops({ baseline: values.baseline, rounds: Number(values.rounds), tell }),
};
const chosen = positionals.length > 0 ? positionals : Object.keys(PARTS);
if (!chosen.every((name) => Object.hasOwn(PARTS, name))) {
  console.error(
    "usage: bun run bench:queues [flotilla] [redis] [pops] [--jobs n] [--faults n] [--seed n] [--rounds n] [--baseline checkout]",
  );
  process.exit(2);
}
console.log(`seed ${values.seed}`);
for (const name of chosen) console.log(`${name}\n${await PARTS[name]!()}\n`);

async function underFaults(start: () => Promise<Store>): Promise<string> {
  await using store = await start();
  const directory = mkdtempSync(join(tmpdir(), "flotilla-queues-"));
  tell(`the events and logs of the workers are in ${directory}`);
  const results = await runQueues(store, {
    seed: Number(values.seed),
    jobs: Number(values.jobs),
    faults: Number(values.faults),
    lingerMs: REDELIVERY_MS,
    directory,
    tell,
  });
  return [tableOf(results), ...results.flatMap(missingOf)].join("\n");
}

function tableOf(results: readonly Result[]): string {
  const head = [
    "library",
    "acknowledged",
    "lost before the reply",
    "dropped by the worker",
    "still stored",
    "repeated",
    "exits, busy",
    "exits, idle",
  ];
  const table = plainTable(head, {}, { right: [1, 2, 3, 4, 5, 6, 7] });
  for (const { library, acknowledged, lost, dropped, stored, repeated, busyExits, idleExits } of results) {
    const jobs = [lost, dropped, Object.values(stored).flat(), repeated].map(({ length }) => length);
    table.push([library, ...[acknowledged, ...jobs, busyExits, idleExits].map(String)]);
  }
  return table.toString();
}

/** Names the first jobs of each kind that have not run, so that they can be found in the logs. */
function missingOf({ library, lost, dropped, stored }: Result): string[] {
  return Object.entries({ lost, dropped, ...stored })
    .filter(([, ids]) => ids.length > 0)
    .map(([where, ids]) => `${library}, ${where}: ${ids.length} (${ids.slice(0, 10).join(" ")})`);
}
