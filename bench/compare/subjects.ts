/** What is compared with each peer. A subject measures both programs, in turns, and returns a sample of each. */
import { join } from "node:path";
import type { WorkloadName } from "../../src/bench/workload.ts";
import { counted } from "../../src/lib/counted.ts";
import type { EngineName, Figure, Op } from "../engine/benchmarks.ts";
import { runJobs } from "./bullmq.ts";
import { loadCluster, preloadKeys } from "./cluster-load.ts";
import { COLLECTION_COMMANDS, prepareLoad, type RedisLoad, redisBenchmark } from "./redis-benchmark.ts";
import type { Comparison, Sample } from "./report.ts";
import { type Servers, startEtcd, startFlotilla, startRedis } from "./servers.ts";

export interface Effort {
  readonly rounds: number;
  /** Multiplies requests, seconds and keys. */
  readonly scale: number;
  /** One element per cluster that is compared with etcd or a baseline. `undefined`: default flags. */
  readonly shards: readonly (number | undefined)[];
  /** How long each load runs on a cluster before it is measured. Bun compiles a node's functions during this time. */
  readonly warmUpSeconds: number;
  /** Only rows with a matching name are measured. */
  readonly rows: RegExp;
  readonly tell: (progress: string) => void;
}

type Rounds = Comparison["rounds"][number][];

const REDIS_LOADS: readonly RedisLoad[] = [
  { command: "SET", clients: 50, pipeline: 1, requests: 30_000 },
  { command: "SET", clients: 1, pipeline: 1, requests: 3000 },
  { command: "GET", clients: 1, pipeline: 1, requests: 10_000 },
  { command: "GET", clients: 50, pipeline: 1, requests: 50_000 },
  { command: "GET", clients: 50, pipeline: 16, requests: 1_000_000 },
  { command: "SET", clients: 50, pipeline: 16, requests: 200_000 },
  { command: "rate limit", clients: 50, pipeline: 1, requests: 20_000 },
];

export const EXPIRING_SETS: RedisLoad = { command: "SET EX", clients: 50, pipeline: 1, requests: 30_000 };
/** These are warmed up only if their rows are selected. */
const FURTHER_LOADS: readonly RedisLoad[] = [
  EXPIRING_SETS,
  ...COLLECTION_COMMANDS.map((command) => ({ command, clients: 50, pipeline: 1, requests: 30_000 })),
];
const JOBS = 5000;

interface RedisSubject {
  readonly what: string;
  measure(servers: Servers, scale: number): Promise<Sample>;
}

const subjectOf = (load: RedisLoad): RedisSubject => ({
  what: nameOfLoad(load),
  measure: (servers, scale) => measureRedis(servers, { ...load, requests: load.requests * scale }),
});

/** One node in the text protocol, beside a redis-server that syncs every write. */
export async function besideRedis({ rounds, scale, rows, tell }: Effort): Promise<Comparison[]> {
  const isSelected = ({ what }: RedisSubject): boolean => rows.test(what);
  const jobs: RedisSubject = {
    what: "BullMQ jobs, 50 at a time",
    measure: (servers, times) => runJobs(servers, JOBS * times),
  };
  const further = [...FURTHER_LOADS.map(subjectOf), jobs].filter(isSelected);
  const subjects = [...REDIS_LOADS.map(subjectOf).filter(isSelected), ...further].map((subject) => ({
    ...subject,
    rounds: [] as Rounds,
  }));
  if (subjects.length === 0) return [];
  await using flotilla = await startFlotilla(1);
  await using redis = await startRedis();
  tell("redis: warming up");
  // Bun compiles the functions of a node in its first seconds of load. Until then a SET costs half as much again.
  for (const servers of [flotilla, redis]) {
    for (const load of REDIS_LOADS) {
      if (load.pipeline > 1) await redisBenchmark(servers.ports[0]!, { ...load, requests: 400_000 });
      else await redisBenchmark(servers.ports[0]!, load);
    }
    for (const { measure } of further) await measure(servers, 2);
  }
  for (let round = 0; round < rounds; round++) {
    tell(`redis: round ${round + 1} of ${rounds}`);
    for (const { measure, rounds: samples } of subjects) {
      samples.push(
        await inTurns(
          round,
          () => measure(flotilla, scale),
          () => measure(redis, scale),
        ),
      );
    }
  }
  return subjects.map(({ what, rounds: samples }) => ({ what, peer: "redis", rounds: samples }));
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
const CLUSTER_LOADS: readonly { readonly workload: WorkloadName; readonly clients: number }[] = [
  { workload: "put", clients: 64 },
  { workload: "put", clients: 256 },
  { workload: "get", clients: 64 },
];
const CLUSTER_SECONDS = 1.5;

/** Three nodes beside three of etcd. Both have the same clients, keys and values. */
export async function besideEtcd(effort: Effort): Promise<Comparison[]> {
  const comparisons: Comparison[] = [];
  for (const shards of effort.shards) comparisons.push(...(await compareCluster(shards, effort)));
  return comparisons;
}

async function compareCluster(
  shards: number | undefined,
  { rounds, scale, warmUpSeconds, rows, tell }: Effort,
): Promise<Comparison[]> {
  const subjects = CLUSTER_LOADS.map((load) => ({
    what: `${nameOfCluster(shards)}: ${load.workload}, ${load.clients} clients`,
    load,
    rounds: [] as Rounds,
  })).filter(({ what }) => rows.test(what));
  if (subjects.length === 0) return [];
  await using flotilla = await startFlotilla(NODES, { shards });
  await using etcd = await startEtcd(NODES);
  const measure = (
    servers: Servers,
    { workload, clients }: (typeof CLUSTER_LOADS)[number],
    seconds: number,
  ) => loadCluster(servers, { protocol: servers === etcd ? "etcd" : "binary", workload, clients, seconds });
  tell(`etcd: warming up ${nameOfCluster(shards)}`);
  await preloadKeys(flotilla, "binary");
  await preloadKeys(etcd, "etcd");
  for (const servers of [flotilla, etcd]) {
    for (const { load } of subjects) await measure(servers, load, warmUpSeconds);
  }
  for (let round = 0; round < rounds; round++) {
    tell(`etcd: round ${round + 1} of ${rounds}`);
    const seconds = CLUSTER_SECONDS * scale;
    for (const { load, rounds: samples } of subjects)
      samples.push(
        await inTurns(
          round,
          () => measure(flotilla, load, seconds),
          () => measure(etcd, load, seconds),
        ),
      );
  }
  return subjects.map(({ what, rounds: samples }) => ({ what, peer: "etcd", rounds: samples }));
}

/** The two take turns to be first. */
export async function inTurns(
  round: number,
  measureOurs: () => Promise<Sample>,
  measurePeers: () => Promise<Sample>,
): Promise<Rounds[number]> {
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
