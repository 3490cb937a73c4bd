/**
 * `bun run bench scrub` measures what a background scrub costs the clients of three nodes: the highest rates
 * of `GET` and `SET`, and their p99 at a fixed rate.
 *
 * The load never pauses, because a cluster that has rested is faster for a while. It runs in short turns:
 * without a scrub, while all nodes check their files, and while they compare their replicas. A turn in which
 * the phase changes is left out.
 */

import type { RunningScrub } from "../protocol/client/scrub-status.ts";
import { INTEGER } from "../src/client/answers.ts";
import { Client } from "../src/client/cluster-client.ts";
import { PLAIN_SETTINGS } from "../src/settings/plain-settings.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { positive, whole } from "./harness/options.ts";
import { report, tableOf, tell } from "./harness/output.ts";
import { median } from "./harness/statistics.ts";
import { prepareClients } from "./latency/steady-load.ts";
import { redisRow } from "./load/redis-rows.ts";

const { keys, mibPerSecond, rate, rounds, seconds } = workloadCommand("scrub")
  .option("--keys <n>", "number of values of 1,000 bytes", whole(1), 40_000)
  .option("--mib-per-second <n>", "rate of the scrub", whole(1), PLAIN_SETTINGS.scrubMibPerSecond.default)
  .option("--rate <n>", "requests per second while p99 is measured", whole(1), 1000)
  .option("--rounds <n>", "number of scrubs", whole(1), 3)
  .option(
    "--seconds <n>",
    "length of a turn of GET or SET; one at the fixed rate takes twice that",
    positive,
    1,
  )
  .parse()
  .opts<Record<"keys" | "mibPerSecond" | "rate" | "rounds" | "seconds", number>>();

/** All nodes check their files, but one node compares the replicas of all shards. */
const PHASES: Readonly<Record<string, (passes: readonly (RunningScrub | undefined)[]) => boolean>> = {
  "no scrub": (passes) => passes.every((pass) => pass === undefined),
  files: (passes) => passes.every((pass) => pass !== undefined && pass.shardsLeft === undefined),
  replicas: (passes) => passes.some((pass) => pass?.shardsLeft !== undefined),
};
const QUIET_TURNS = 12;

// The workload requests each scrub, so that it controls the phases.
const flags = ["--scrub-interval-ms", "0", "--verify-mib-per-second", String(mibPerSecond)];
// With few shards, each takes seconds to compare, as on a node with much more data.
await using nodes = await startFlotilla(3, { flags, shards: 4 });
using client = await nodes.connect();
using steady = await prepareClients(nodes, { keys, valueBytes: 1000, rate, seconds, warmup: 0 });
const rows = [redisRow({ name: "GET", keys: 1000 }), redisRow({ name: "SET", keys: 1000 })];
for (const row of rows) await row.prepare!(nodes);

let seed = 0;
// The latencies come first, because the compactions after a saturating load would dominate them.
const latencies = await measure(["GET p99, ms", "SET p99, ms"], async () => {
  seed += 2;
  return (await steady.send(2 * seconds, seed)).map(({ p99 }) => p99);
});
report(latencies);
const rates = await measure(["GET/s", "SET/s"], async () => {
  const figures: number[] = [];
  for (const row of rows) figures.push((await row.measure(nodes, seconds)).opsPerSecond);
  return figures;
});
report(rates, "Figures are medians of the turns.");

/** Runs `turn` again and again, and returns a table of its results by phase. */
async function measure(names: readonly string[], turn: () => Promise<readonly number[]>): Promise<string> {
  const samples = new Map(Object.keys(PHASES).map((phase) => [phase, [] as (readonly number[])[]]));
  const takeTurn = async (): Promise<string | undefined> => {
    const before = await currentPhase();
    const figures = await turn();
    const after = await currentPhase();
    if (before !== undefined && before === after) samples.get(before)!.push(figures);
    return after;
  };
  tell("warming up");
  for (let count = 0; count < QUIET_TURNS; count++) await turn();
  for (let round = 1; round <= rounds; round++) {
    tell(`${names.join(", ")}: round ${round} of ${rounds}`);
    for (let count = 0; count < QUIET_TURNS; count++) await takeTurn();
    for (const { id } of (await client.status()).nodes)
      await Client.runnerOf(client).run({ kind: "maintainDisk", node: id, action: "scrub" }, INTEGER, "any");
    while ((await takeTurn()) !== "no scrub");
  }
  const medianOf = (phase: string, at: number): number => {
    const turns = samples.get(phase)!;
    if (turns.length === 0) throw new Error(`the phase "${phase}" is shorter than a turn; raise --keys`);
    return median(turns.map((figures) => figures[at]!));
  };
  return tableOf(
    ["phase", "turns", ...names.flatMap((name) => [name, "ratio"])],
    Array.from(samples, ([phase, turns]) => [
      phase,
      turns.length,
      ...names.flatMap((_, at) => [medianOf(phase, at), medianOf(phase, at) / medianOf("no scrub", at)]),
    ]),
  );
}

async function currentPhase(): Promise<string | undefined> {
  const passes = (await client.status()).nodes.map(({ status }) => status?.scrub?.running);
  return Object.keys(PHASES).find((phase) => PHASES[phase]!(passes));
}
