/**
 * What is compared with each peer. A subject measures both programs, in turns, and returns a sample of each.
 */
import { join } from "node:path";
import { connect } from "../../src/client/client.ts";
import { counted } from "../../src/lib/counted.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import type { WorkloadName } from "../../src/load/workload.ts";
import type { EngineName, Figure, Op } from "../engine/benchmarks.ts";
import { runJobs } from "./bullmq.ts";
import { loadCluster, preloadKeys } from "./cluster-load.ts";
import { COLLECTION_COMMANDS, prepareLoad, type RedisLoad, redisBenchmark } from "./redis-benchmark.ts";
import { loadRedis, REDIS_CLIENTS, type Words } from "./redis-load.ts";
import type { Comparison, Sample } from "./report.ts";
import {
  type FlotillaServers,
  mainLeader,
  type Servers,
  startEtcd,
  startFlotilla,
  startRedis,
} from "./servers.ts";
import { compareInTurns, type Sides } from "./turns.ts";

export interface Effort {
  readonly rounds: number;
  /** Multiplies requests, seconds and keys. */
  readonly scale: number;
  /** One element per cluster that is measured. `undefined`: default flags. */
  readonly shards: readonly (number | undefined)[];
  /**
   * How long each load runs on a cluster before it is measured. Bun compiles a node's functions during this
   * time.
   */
  readonly warmUpSeconds: number;
  /** Only rows with a matching name are measured. */
  readonly rows: RegExp;
  /** Another checkout, which takes turns with this one and the peer. */
  readonly baseline: string | undefined;
  readonly tell: (progress: string) => void;
}

type Measure = (servers: Servers) => Promise<Sample>;
type Row = readonly [what: string, measure: Measure];

const PIPELINED_SETS: RedisLoad = { command: "SET", clients: 50, pipeline: 16, requests: 200_000 };
const REDIS_LOADS: readonly RedisLoad[] = [
  { command: "SET", clients: 50, pipeline: 1, requests: 30_000 },
  { command: "SET", clients: 1, pipeline: 1, requests: 3000 },
  { command: "GET", clients: 1, pipeline: 1, requests: 10_000 },
  { command: "GET", clients: 50, pipeline: 1, requests: 50_000 },
  { command: "GET", clients: 50, pipeline: 16, requests: 1_000_000 },
  PIPELINED_SETS,
  { command: "rate limit", clients: 50, pipeline: 1, requests: 20_000 },
  { command: "SET EX", clients: 50, pipeline: 1, requests: 30_000 },
  ...COLLECTION_COMMANDS.map((command) => ({ command, clients: 50, pipeline: 1, requests: 30_000 })),
];
const JOBS = 5000;
/**
 * Bun compiles the functions of a node in the first seconds of each load. Until then a SET costs half as much
 * again.
 */
const WARM_UP_ROUNDS = 2;

/** One node in the text protocol, beside a redis-server that syncs every write. */
export async function besideRedis(effort: Effort): Promise<Comparison[]> {
  const { scale } = effort;
  const rows = [
    ...REDIS_LOADS.map(
      (load): Row => [
        nameOfLoad(load),
        (servers) => measureRedis(servers, { ...load, requests: load.requests * scale }),
      ],
    ),
    ["BullMQ jobs, 50 at a time", (servers) => runJobs(servers, JOBS * scale)] satisfies Row,
  ].filter(([what]) => effort.rows.test(what));
  if (rows.length === 0) return [];
  await using ours = await startFlotilla(1);
  await using baseline = await startBaseline(1, undefined, effort);
  await using redis = await startRedis();
  // The reads need their keys, whichever rows are selected.
  for (const servers of [ours, baseline, redis]) if (servers) await measureRedis(servers, PIPELINED_SETS);
  const comparisons: Comparison[] = [];
  for (const [what, measure] of rows)
    comparisons.push(
      ...(await compareInTurns<Servers>(what, { ours, baseline, redis }, measure, effort, WARM_UP_ROUNDS)),
    );
  return comparisons;
}

export async function startBaseline(
  count: number,
  shards: number | undefined,
  { baseline }: Effort,
): Promise<FlotillaServers | undefined> {
  return baseline === undefined ? undefined : await startFlotilla(count, { shards, checkout: baseline });
}

export async function measureRedis(servers: Servers, load: RedisLoad): Promise<Sample> {
  await prepareLoad(servers.ports[0]!, load);
  const before = servers.cpuSeconds();
  const opsPerSecond = await redisBenchmark(servers.ports[0]!, load);
  return { opsPerSecond, cpuMicros: ((servers.cpuSeconds() - before) * 1e6) / load.requests };
}

export function nameOfLoad(load: RedisLoad): string {
  return `${load.command}, ${counted(load.clients, "client")}${load.pipeline > 1 ? `, pipeline ${load.pipeline}` : ""}`;
}

export function nameOfCluster(shards: number | undefined): string {
  return shards === undefined ? "three nodes" : `three nodes, ${counted(shards, "shard")}`;
}

export const NODES = 3;
export const CLUSTER_SECONDS = 1.5;

/** Names the rows of a cluster, and returns those that are selected. */
export function selectedRows(
  shards: number | undefined,
  { rows }: Effort,
  measures: Readonly<Record<string, Measure>>,
): Row[] {
  return Object.entries(measures)
    .map(([name, measure]): Row => [`${nameOfCluster(shards)}: ${name}`, measure])
    .filter(([what]) => rows.test(what));
}

export async function compareClusters(
  rows: readonly Row[],
  sides: Sides<Servers>,
  effort: Effort,
): Promise<Comparison[]> {
  const warmUpRounds = Math.ceil(effort.warmUpSeconds / (CLUSTER_SECONDS * effort.scale));
  const comparisons: Comparison[] = [];
  for (const [what, measure] of rows)
    comparisons.push(...(await compareInTurns(what, sides, measure, effort, warmUpRounds)));
  return comparisons;
}

/** Three nodes beside three of etcd, if it is installed. Both have the same clients, keys and values. */
export async function besideEtcd(shards: number | undefined, effort: Effort): Promise<Comparison[]> {
  const seconds = CLUSTER_SECONDS * effort.scale;
  const protocolOf = (servers: Servers): "etcd" | "binary" => (servers === etcd ? "etcd" : "binary");
  const load =
    (workload: WorkloadName, clients: number): Measure =>
    (servers) =>
      loadCluster(servers, { protocol: protocolOf(servers), workload, clients, seconds });
  const rows = selectedRows(shards, effort, {
    "put, 64 clients": load("put", 64),
    "put, 256 clients": load("put", 256),
    "get, 64 clients": load("get", 64),
  });
  if (rows.length === 0) return [];
  await using ours = await startFlotilla(NODES, { shards });
  await using baseline = await startBaseline(NODES, shards, effort);
  await using etcd = Bun.which("etcd") === null ? undefined : await startEtcd(NODES);
  for (const servers of [ours, baseline, etcd]) if (servers) await preloadKeys(servers, protocolOf(servers));
  return await compareClusters(rows, { ours, baseline, etcd }, effort);
}

const VALUE = "x".repeat(100);
/**
 * Returns when the primary and one replica have synced the client's writes. Flotilla's reply to a write means
 * the same.
 */
const WAIT_FOR_MAJORITY: Words = ["WAITAOF", "1", "1", "0"];

/** Three nodes beside a Redis primary with two replicas. The clients connect to the leader or the primary. */
export async function besideReplicatedRedis(
  shards: number | undefined,
  effort: Effort,
): Promise<Comparison[]> {
  const random = seededRandom(1);
  let hash = 0;
  const load =
    (write: () => Words): Measure =>
    async (servers) => {
      // Each round fills a new hash.
      hash++;
      const isRedis = servers === redis;
      const port = isRedis ? servers.ports[0]! : await portOfLeader(servers as FlotillaServers);
      const next = (): Words[] => (isRedis ? [write(), WAIT_FOR_MAJORITY] : [write()]);
      return await loadRedis(servers, port, CLUSTER_SECONDS * effort.scale, next);
    };
  const rows = selectedRows(shards, effort, {
    [`SET, ${REDIS_CLIENTS} clients`]: load(() => ["SET", `key:${random.below(100_000)}`, VALUE]),
    [`HSET, ${REDIS_CLIENTS} clients`]: load(() => [
      "HSET",
      `hash:${hash}`,
      `field:${random.below(1e9)}`,
      VALUE,
    ]),
  });
  if (rows.length === 0) return [];
  await using ours = await startFlotilla(NODES, { shards });
  await using baseline = await startBaseline(NODES, shards, effort);
  await using redis: Servers = await startRedis(NODES - 1);
  return await compareClusters(rows, { ours, baseline, "redis, WAITAOF": redis }, effort);
}

export async function portOfLeader({ processes }: FlotillaServers): Promise<number> {
  const client = await connect({ addresses: processes.map(({ address }) => address) });
  return (await mainLeader(client, processes).finally(() => client.close())).port;
}

/** The two take turns to be first. */
export async function inTurns(
  round: number,
  measureOurs: () => Promise<Sample>,
  measurePeers: () => Promise<Sample>,
): Promise<Comparison["rounds"][number]> {
  if (round % 2 === 0) return { ours: await measureOurs(), peers: await measurePeers() };
  const peers = await measurePeers();
  return { ours: await measureOurs(), peers };
}

const ENGINE_OPS = {
  readrandom: "random get",
  readmissing: "absent key",
  seekrandom: "seek",
  readseq: "scan",
  fillrandom: "random fill, not synced",
} as const satisfies Partial<Record<Op, string>>;
/** Of fewer, the processor's cache would hold a large part. */
const ENGINE_KEYS = 1_000_000;

/** The embedded engine beside others: each round is one run of `bench:engine`. */
export async function besideEngines(
  { rounds, scale, rows, tell }: Effort,
  engines: readonly EngineName[],
): Promise<Comparison[]> {
  const ops = Object.entries(ENGINE_OPS).filter(([, what]) => rows.test(`engine: ${what}`));
  if (ops.length === 0) return [];
  const runs: Figure[][] = [];
  for (let round = 0; round < rounds; round++) {
    tell(`engines: round ${round + 1} of ${rounds}`);
    runs.push(
      await runEngines([
        ...["--engine", "all", "--num", String(ENGINE_KEYS * scale), "--seed", String(round + 1)],
        ...["--ops", ops.map(([op]) => op).join(",")],
        ...(engines.includes("rocksdb") ? ["--rocksdb"] : []),
      ]),
    );
  }
  return ops.flatMap(([op, what]) =>
    engines.map((engine) => ({
      what: `engine: ${what}`,
      peer: engine,
      rounds: runs.map((figures) => ({
        ours: sampleOf(figures, op, "flotilla"),
        peers: sampleOf(figures, op, engine),
      })),
    })),
  );
}

/** Runs `bench:engine` of a checkout. */
export async function runEngines(
  options: readonly string[],
  checkout = join(import.meta.dir, "../.."),
): Promise<Figure[]> {
  const child = Bun.spawn([process.execPath, join(checkout, "bench/engine.ts"), "--json", ...options], {
    stdin: "ignore",
    stdout: "pipe",
    stderr: "inherit",
  });
  const output = await child.stdout.text();
  if ((await child.exited) !== 0) throw new Error(`bench:engine ended with ${child.exitCode}`);
  return output
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as Figure);
}

export function sampleOf(figures: readonly Figure[], op: string, engine: EngineName): Sample {
  const figure = figures.find((candidate) => candidate.op === op && candidate.engine === engine);
  if (figure === undefined) throw new Error(`bench:engine printed no ${op} of ${engine}`);
  return { opsPerSecond: figure.ops_s, cpuMicros: figure.process_cpu_us_op };
}
