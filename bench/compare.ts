/**
 * `bun run bench:compare` measures Flotilla beside the peers that are installed, and prints one table of ratios:
 *
 * - redis: one node in the text protocol. Needs redis-server and redis-benchmark.
 *
 * - etcd: three nodes, with one Raft group as in etcd, and with those of a new cluster. Needs etcd.
 *
 * - etcd-http: the same clusters through the HTTP API, beside etcd's HTTP gateway. Needs etcd.
 *
 * - engines: the embedded engine beside LevelDB and LMDB, which `bun install` brings, and RocksDB if there is db_bench.
 *
 * With `--baseline`, it measures this checkout beside another one and redis-server instead.
 *
 * It starts the servers on free loopback ports and stops them. Both sides are warmed up, and take turns. Rates depend on
 * what else the machine does; processor time per operation holds on a busy machine, too.
 *
 * The exit code is 1 if a measurement failed, and 2 for invalid arguments. Linux only.
 */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { Command, CommanderError, InvalidArgumentError } from "commander";
import { createProgress } from "../src/bench/progress.ts";
import { DEFAULT_SHARDS } from "../src/settings/config.ts";
import { besideBaseline } from "./compare/baseline.ts";
import { besideEtcdGateway } from "./compare/http.ts";
import { measureLogGrowth } from "./compare/log-growth.ts";
import { type Comparison, resultOf, textTable } from "./compare/report.ts";
import { besideEngines, besideEtcd, besideRedis, type Effort } from "./compare/subjects.ts";
import type { EngineName } from "./engine/benchmarks.ts";
import { rocksdbIsThere } from "./engine/rocksdb.ts";

const PEERS = ["redis", "etcd", "etcd-http", "engines"] as const;
type Peer = (typeof PEERS)[number];

interface Options {
  readonly rounds: number;
  readonly scale: number;
  readonly peers: readonly Peer[];
  readonly shards: readonly number[];
  readonly baseline?: string;
  readonly json?: boolean;
}

process.exit(await main(process.argv.slice(2)));

async function main(args: readonly string[]): Promise<number> {
  const command = new Command("bench:compare")
    .description(
      "Measure Flotilla beside redis-server, etcd, LevelDB, LMDB and RocksDB, as far as they are installed.",
    )
    .exitOverride()
    .allowExcessArguments(false)
    .option("--peers <list>", `some of ${PEERS.join(",")}`, peersOf, PEERS)
    .option(
      "--baseline <directory>",
      "compare with another checkout of Flotilla instead of the peers",
      checkoutOf,
    )
    .option("--rounds <n>", "how often each measurement is repeated", wholeNumber, 3)
    .option("--scale <n>", "how much longer each measurement is", wholeNumber, 1)
    .option(
      "--shards <list>",
      "of the clusters that are compared with etcd, which has one Raft group",
      (text) => text.split(",").map(wholeNumber),
      [1, DEFAULT_SHARDS],
    )
    .option("--json", "print a line of JSON for each row");
  try {
    command.parse([...args], { from: "user" });
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? 0 : 2;
    throw error;
  }
  const { rounds, scale, peers, shards, baseline, json } = command.opts<Options>();
  const progress = createProgress(process.stderr);
  const effort: Effort = { rounds, scale, shards, tell: (text) => progress.show(text) };
  try {
    const comparisons: Comparison[] = [];
    if (baseline !== undefined) comparisons.push(...(await besideBaseline(baseline, effort)));
    else for (const peer of peers) comparisons.push(...(await compareWith(peer, effort)));
    progress.finish();
    const results = comparisons.map(resultOf);
    console.log(
      json === true ? results.map((result) => JSON.stringify(result)).join("\n") : textTable(results),
    );
    if (baseline !== undefined) await printLogGrowth(baseline, json === true);
    return 0;
  } catch (error) {
    progress.finish();
    console.error(`bench:compare: ${(error as Error).message}`);
    return 1;
  }
}

async function compareWith(peer: Peer, effort: Effort): Promise<Comparison[]> {
  if (peer === "engines") {
    const others: EngineName[] = ["classic-level", "lmdb"];
    return await besideEngines(effort, rocksdbIsThere() ? [...others, "rocksdb"] : others);
  }
  const programs = peer === "redis" ? ["redis-server", "redis-benchmark"] : ["etcd"];
  const missing = programs.filter((program) => Bun.which(program) === null);
  if (missing.length > 0) {
    console.error(`bench:compare: without ${peer}, because ${missing.join(" and ")} is not on the PATH`);
    return [];
  }
  if (peer === "etcd-http") return await besideEtcdGateway(effort);
  return await (peer === "redis" ? besideRedis(effort) : besideEtcd(effort));
}

async function printLogGrowth(checkout: string, isJson: boolean): Promise<void> {
  const before = await measureLogGrowth(checkout);
  for (const [what, ours] of Object.entries(await measureLogGrowth())) {
    const baseline = before[what];
    console.log(
      isJson ? JSON.stringify({ what, ours, baseline }) : `${what}: ${ours} (baseline: ${baseline})`,
    );
  }
}

function checkoutOf(text: string): string {
  if (["src/bin/node.ts", "node_modules"].every((path) => existsSync(resolve(text, path))))
    return resolve(text);
  throw new InvalidArgumentError("Expected a checkout of Flotilla in which `bun install` has run.");
}

function peersOf(text: string): readonly Peer[] {
  const chosen = text.split(",");
  for (const name of chosen)
    if (!(PEERS as readonly string[]).includes(name))
      throw new InvalidArgumentError(`Expected some of ${PEERS.join()}.`);
  return chosen as Peer[];
}

function wholeNumber(text: string): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value < 1 || value > 1000)
    throw new InvalidArgumentError("Expected 1 to 1000.");
  return value;
}
