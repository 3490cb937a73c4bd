/**
 * `bun run bench scrub` measures what a background scrub costs the clients of three nodes: the highest rates
 * of `GET` and `SET`, and their p99 at a fixed rate.
 *
 * One cluster takes turns without a scrub, while all nodes check their files, and while they compare their
 * replicas. Each of these phases must outlast a turn, so the run fails if there is too little data.
 */

import type { RunningScrub } from "../protocol/client/scrub-status.ts";
import { INTEGER } from "../src/client/answers.ts";
import { Client } from "../src/client/cluster-client.ts";
import { PLAIN_SETTINGS } from "../src/settings/plain-settings.ts";
import { eventually } from "../test/support/eventually.ts";
import { workloadCommand } from "./harness/command-line.ts";
import { startFlotilla } from "./harness/nodes.ts";
import { positive, whole } from "./harness/options.ts";
import { report, tableOf } from "./harness/output.ts";
import { spreadOf } from "./harness/statistics.ts";
import { takeTurns } from "./harness/turns.ts";
import { prepareClients } from "./latency/steady-load.ts";
import { redisRow } from "./load/redis-rows.ts";

const { keys, mibPerSecond, rate, rounds, seconds } = workloadCommand("scrub")
  .option("--keys <n>", "number of values of 1,000 bytes", whole(1), 50_000)
  .option("--mib-per-second <n>", "rate of the scrub", whole(1), PLAIN_SETTINGS.scrubMibPerSecond.default)
  .option("--rate <n>", "requests per second while p99 is measured", whole(1), 2000)
  .option("--rounds <n>", "number of turns of each phase", whole(1), 5)
  .option("--seconds <n>", "length of each of the three loads of a turn", positive, 3)
  .parse()
  .opts<Record<"keys" | "mibPerSecond" | "rate" | "rounds" | "seconds", number>>();

type IsInPhase = (running: RunningScrub | undefined) => boolean;
/** All nodes check their files, but one node compares the replicas of all shards. */
const PHASES: Readonly<Record<string, IsInPhase>> = {
  "no scrub": (running) => running === undefined,
  files: (running) => running !== undefined && running.shardsLeft === undefined,
  replicas: (running) => running?.shardsLeft !== undefined,
};
const FIGURES = ["GET/s", "SET/s", "GET p99", "SET p99"];
const PASS_MS_MAX = 3_600_000;

// The workload requests each scrub, so that it controls the phases.
const flags = ["--scrub-interval-ms", "0", "--verify-mib-per-second", String(mibPerSecond)];
await using nodes = await startFlotilla(3, { flags });
using client = await nodes.connect();
using steady = await prepareClients(nodes, { keys, valueBytes: 1000, rate, seconds, warmup: 0 });
const rows = [redisRow({ name: "GET", keys: 1000 }), redisRow({ name: "SET", keys: 1000 })];
for (const row of rows) await row.prepare!(nodes);

const { samples } = await takeTurns(
  "scrub",
  PHASES,
  { rounds, warmUpRounds: 1 },
  async (isInPhase, round) => {
    const hasPhase = async (): Promise<boolean> => {
      const passes = (await client.status()).nodes.map(({ status }) => status?.scrub?.running);
      return isInPhase === PHASES.replicas ? passes.some(isInPhase) : passes.every(isInPhase);
    };
    if (!isInPhase(undefined)) {
      for (const { id } of (await client.status()).nodes)
        await Client.runnerOf(client).run(
          { kind: "maintainDisk", node: id, action: "scrub" },
          INTEGER,
          "any",
        );
    }
    await eventually("the scrub reaches the phase", hasPhase, { intervalMs: 100, deadlineMs: PASS_MS_MAX });
    const rates: number[] = [];
    for (const row of rows) rates.push((await row.measure(nodes, seconds)).opsPerSecond);
    const latencies = await steady.send(seconds, 2 * round + 2);
    if (!(await hasPhase())) throw new Error("a phase of the scrub ended during its turn; raise --keys");
    return [...rates, ...latencies.map(({ p99 }) => p99)];
  },
);

const medianOf = (phase: string, figure: number): number =>
  spreadOf(samples[phase]!.map((turn) => turn[figure]!)).median;
report(
  tableOf(
    ["phase", ...FIGURES.flatMap((name) => [name, "ratio"])],
    Object.keys(PHASES).map((phase) => [
      phase,
      ...FIGURES.flatMap((_, at) => [medianOf(phase, at), medianOf(phase, at) / medianOf("no scrub", at)]),
    ]),
  ),
  "Figures are medians of the rounds. Latencies are milliseconds.",
);
