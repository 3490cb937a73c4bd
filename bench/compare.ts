/**
 * `bun run bench:compare` measures Flotilla beside the peers that are installed, and prints one table of
 * ratios:
 *
 * - redis: one node in the text protocol. Needs redis-server and redis-benchmark.
 *
 * - redis-pipelines: one node under pipelines that mix commands, and under 100 callers that share one ioredis
 *   connection. Needs redis-server.
 *
 * - redis-replicas: three nodes beside a Redis primary with two replicas, whose clients wait with WAITAOF.
 *   Needs redis-server 7.2.
 *
 * - kvrocks: one node beside Kvrocks and Redis, on one hot key and on many keys. Needs kvrocks, redis-server,
 *   redis-cli and redis-benchmark.
 *
 * - etcd: three nodes, under load, and after the leader is killed or falls silent. Needs etcd.
 *
 * - etcd-http: the same clusters through the HTTP API, beside etcd's HTTP gateway. Needs etcd.
 *
 * - groups: steps across eight Raft groups, beside one group and beside etcd, and after `kill -9` of the
 *   coordinator.
 *
 * - engines: the embedded engine beside LevelDB and LMDB, which `bun install` brings, and RocksDB if there is
 *   db_bench.
 *
 * With `--baseline`, another checkout takes turns with both sides under the loads of redis, redis-pipelines,
 * redis-replicas and etcd, and in a few more rows.
 *
 * It starts the servers on free loopback ports and stops them. Both sides are warmed up, and take turns.
 * Rates depend on what else the machine does; processor time per operation holds on a busy machine, too.
 *
 * The exit code is 1 if a measurement failed, and 2 for invalid arguments. Linux only.
 */
import { Command, CommanderError, InvalidArgumentError } from "commander";
import { createProgress } from "../src/load/progress.ts";
import { compareAcrossGroups, compareCoordinatorFailovers } from "./compare/across-groups.ts";
import { besideBaseline, checkoutOf } from "./compare/baseline.ts";
import { compareFailovers } from "./compare/failover.ts";
import { besideEtcdGateway } from "./compare/http.ts";
import { besideKvrocks } from "./compare/kvrocks.ts";
import { measureLogGrowth } from "./compare/log-growth.ts";
import { compareMixedPipelines } from "./compare/mixed-pipelines.ts";
import { type Comparison, failoverTable, resultOf, textTable } from "./compare/report.ts";
import {
  besideEngines,
  besideEtcd,
  besideRedis,
  besideReplicatedRedis,
  type Effort,
} from "./compare/subjects.ts";
import type { EngineName } from "./engine/benchmarks.ts";
import { rocksdbIsThere } from "./engine/rocksdb.ts";
import { whole } from "./whole-number.ts";

const PEERS = [
  "redis",
  "redis-pipelines",
  "redis-replicas",
  "kvrocks",
  "etcd",
  "etcd-http",
  "groups",
  "engines",
] as const;
type Peer = (typeof PEERS)[number];

interface Options {
  readonly rounds: number;
  readonly scale: number;
  readonly peers: readonly Peer[];
  readonly warmup: number;
  readonly kills: number;
  readonly rows?: RegExp;
  readonly shards?: readonly number[];
  readonly baseline?: string;
  readonly json?: boolean;
}

process.exit(await main(process.argv.slice(2)));

async function main(args: readonly string[]): Promise<number> {
  const command = new Command("bench:compare")
    .description(
      "Measure Flotilla beside redis-server, Kvrocks, etcd, LevelDB, LMDB and RocksDB, as far as they are installed.",
    )
    .exitOverride()
    .allowExcessArguments(false)
    .option("--peers <list>", `some of ${PEERS.join(",")}`, peersOf, PEERS)
    .option(
      "--baseline <directory>",
      "also compare with another checkout of Flotilla; leaves out kvrocks, etcd-http, engines and kills",
      checkoutOf,
    )
    .option("--rows <regex>", "measure only the rows whose names match, such as 'put|kill'", patternOf)
    .option(
      "--warmup <seconds>",
      "how long each load runs on a cluster before it is measured",
      whole(1, 1000),
      10,
    )
    .option("--kills <n>", "how often each leader is killed or frozen", whole(1, 1000), 9)
    .option("--rounds <n>", "how often each measurement is repeated", whole(1, 1000), 3)
    .option("--scale <n>", "how much longer each measurement is", whole(1, 1000), 1)
    .option(
      "--shards <list>",
      "measure clusters with these numbers of shards and one Raft group per shard, instead of the default cluster",
      (text) => text.split(",").map(whole(1, 1000)),
    )
    .option("--json", "print a line of JSON for each row")
    .addHelpText(
      "after",
      "\nAll servers keep their data below $TMPDIR. Set it to measure on another file system.",
    );
  try {
    command.parse([...args], { from: "user" });
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    throw error;
  }
  const {
    rounds,
    scale,
    warmup,
    kills,
    rows = /./,
    peers,
    shards = [undefined],
    baseline,
    json,
  } = command.opts<Options>();
  const progress = createProgress(process.stderr);
  const effort: Effort = {
    rounds,
    scale,
    shards,
    warmUpSeconds: warmup,
    rows,
    baseline,
    tell: (text) => progress.show(text),
  };
  try {
    const comparisons: Comparison[] = [];
    for (const peer of peers) comparisons.push(...(await compareWith(peer, effort)));
    if (baseline !== undefined) comparisons.push(...(await besideBaseline(baseline, effort)));
    const hasEtcd = baseline === undefined && peers.includes("etcd") && Bun.which("etcd") !== null;
    const failovers = hasEtcd ? await compareFailovers(kills, effort) : [];
    if (peers.includes("groups")) failovers.push(...(await compareCoordinatorFailovers(kills, effort)));
    progress.finish();
    const results = comparisons.map(resultOf);
    if (json === true) for (const row of [...results, ...failovers]) console.log(JSON.stringify(row));
    else {
      if (results.length > 0) console.log(textTable(results));
      if (failovers.length > 0) console.log(`\n${failoverTable(failovers)}`);
    }
    const logRows = baseline === undefined ? 0 : await printLogGrowth(baseline, rows, json === true);
    if (results.length + failovers.length + logRows === 0)
      throw new Error("no row was measured; check --rows and --peers");
    return 0;
  } catch (error) {
    progress.finish();
    console.error(`bench:compare: ${(error as Error).message}`);
    return 1;
  }
}

async function compareWith(peer: Peer, effort: Effort): Promise<Comparison[]> {
  if (effort.baseline !== undefined && ["kvrocks", "etcd-http", "engines"].includes(peer)) return [];
  if (peer === "groups") return await compareAcrossGroups(effort);
  if (peer === "engines") {
    const others: EngineName[] = ["classic-level", "lmdb"];
    return await besideEngines(effort, rocksdbIsThere() ? [...others, "rocksdb"] : others);
  }
  const programs = peer.startsWith("etcd") ? ["etcd"] : ["redis-server"];
  if (peer === "redis" || peer === "kvrocks") programs.push("redis-benchmark");
  if (peer === "kvrocks") programs.push("kvrocks", "redis-cli");
  const missing = programs.filter((program) => Bun.which(program) === null);
  if (missing.length > 0) {
    console.error(`bench:compare: skipping ${peer}, because the PATH has no ${missing.join(" and no ")}`);
    // The baseline needs no etcd.
    if (peer !== "etcd" || effort.baseline === undefined) return [];
  }
  if (peer === "etcd-http") return await besideEtcdGateway(effort);
  if (peer === "kvrocks") return await besideKvrocks(effort);
  if (peer === "redis") return await besideRedis(effort);
  if (peer === "redis-pipelines") return await compareMixedPipelines(effort);
  const comparisons: Comparison[] = [];
  for (const shards of effort.shards)
    comparisons.push(...(await (peer === "etcd" ? besideEtcd : besideReplicatedRedis)(shards, effort)));
  return comparisons;
}

/** Returns the number of rows printed. */
async function printLogGrowth(checkout: string, rows: RegExp, isJson: boolean): Promise<number> {
  const before = await measureLogGrowth(checkout);
  const selected = Object.entries(await measureLogGrowth()).filter(([what]) => rows.test(what));
  for (const [what, ours] of selected) {
    const baseline = before[what];
    console.log(
      isJson ? JSON.stringify({ what, ours, baseline }) : `${what}: ${ours} (baseline: ${baseline})`,
    );
  }
  return selected.length;
}

function patternOf(text: string): RegExp {
  try {
    return new RegExp(text);
  } catch (error) {
    throw new InvalidArgumentError((error as Error).message);
  }
}

function peersOf(text: string): readonly Peer[] {
  const chosen = text.split(",");
  for (const name of chosen)
    if (!(PEERS as readonly string[]).includes(name))
      throw new InvalidArgumentError(`Expected some of ${PEERS.join()}.`);
  return chosen as Peer[];
}
