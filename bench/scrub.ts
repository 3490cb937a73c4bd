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
import { spreadOf } from "./harness/statistics.ts";
import { prepareClients } from "./latency/steady-load.ts";
import { redisRow } from "./load/redis-rows.ts";

const { keys, mibPerSecond, rate, rounds, seconds } = workloadCommand("scrub")
  .option("--keys <n>", "number of values of 1,000 bytes", whole(1), 30_000)
  .option("--mib-per-second <n>", "rate of the scrub", whole(1), PLAIN_SETTINGS.scrubMibPerSecond.default)
  .option("--rate <n>", "requests per second while p99 is measured", whole(1), 2000)
  .option("--rounds <n>", "number of scrubs", whole(1), 4)
  .option("--seconds <n>", "length of each of the three loads of a turn", positive, 1)
  .parse()
  .opts<Record<"keys" | "mibPerSecond" | "rate" | "rounds" | "seconds", number>>();

/** All nodes check their files, but one node compares the replicas of all shards. */
const PHASES: Readonly<Record<string, (passes: readonly (RunningScrub | undefined)[]) => boolean>> = {
  "no scrub": (passes) => passes.every((pass) => pass === undefined),
  files: (passes) => passes.every((pass) => pass !== undefined && pass.shardsLeft === undefined),
  replicas: (passes) => passes.some((pass) => pass?.shardsLeft !== undefined),
};
const FIGURES = ["GET/s", "SET/s", "GET p99", "SET p99"];
const QUIET_TURNS = 8;

// The workload requests each scrub, so that it controls the phases.
const flags = ["--scrub-interval-ms", "0", "--verify-mib-per-second", String(mibPerSecond)];
// With few shards, each takes seconds to compare, as on a node with much more data.
await using nodes = await startFlotilla(3, { flags, shards: 4 });
using client = await nodes.connect();
using steady = await prepareClients(nodes, { keys, valueBytes: 1000, rate, seconds, warmup: 0 });
const rows = [redisRow({ name: "GET", keys: 1000 }), redisRow({ name: "SET", keys: 1000 })];
for (const row of rows) await row.prepare!(nodes);

const samples = Object.fromEntries(Object.keys(PHASES).map((phase): [string, number[][]] => [phase, []]));
let turns = 0;
for (let round = 0; round <= rounds; round++) {
  tell(round === 0 ? "warming up" : `round ${round} of ${rounds}`);
  for (let turn = 0; turn < QUIET_TURNS; turn++) await takeTurn(round > 0);
  if (round === 0) continue;
  for (const { id } of (await client.status()).nodes)
    await Client.runnerOf(client).run({ kind: "maintainDisk", node: id, action: "scrub" }, INTEGER, "any");
  while ((await currentPhase()) !== "no scrub") await takeTurn(true);
}
for (const [phase, { length }] of Object.entries(samples))
  if (length === 0) throw new Error(`the phase "${phase}" is shorter than a turn; raise --keys`);

const medianOf = (phase: string, figure: number): number =>
  spreadOf(samples[phase]!.map((turn) => turn[figure]!)).median;
report(
  tableOf(
    ["phase", "turns", ...FIGURES.flatMap((name) => [name, "ratio"])],
    Object.keys(PHASES).map((phase) => [
      phase,
      samples[phase]!.length,
      ...FIGURES.flatMap((_, at) => [medianOf(phase, at), medianOf(phase, at) / medianOf("no scrub", at)]),
    ]),
  ),
  "Figures are medians of the turns. Latencies are milliseconds.",
);

async function currentPhase(): Promise<string | undefined> {
  const passes = (await client.status()).nodes.map(({ status }) => status?.scrub?.running);
  return Object.keys(PHASES).find((phase) => PHASES[phase]!(passes));
}

async function takeTurn(isCounted: boolean): Promise<void> {
  const phase = await currentPhase();
  const rates: number[] = [];
  for (const row of rows) rates.push((await row.measure(nodes, seconds)).opsPerSecond);
  const latencies = await steady.send(seconds, 2 * ++turns);
  if (isCounted && phase !== undefined && phase === (await currentPhase()))
    samples[phase]!.push([...rates, ...latencies.map(({ p99 }) => p99)]);
}
