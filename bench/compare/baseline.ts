/** Compares this checkout with another one, to show what a change costs or saves. */
import { loadCluster, preloadKeys } from "./cluster-load.ts";
import type { RedisLoad } from "./redis-benchmark.ts";
import type { Comparison, Sample } from "./report.ts";
import { SCAN_KEYS, scanByLibrary, scanByNode } from "./scans.ts";
import { type Servers, startFlotilla, startRedis } from "./servers.ts";
import {
  type Effort,
  EXPIRING_SETS,
  measureRedis,
  NODES,
  nameOfCluster,
  nameOfLoad,
  runEngines,
  sampleOf,
} from "./subjects.ts";

const PIPELINED_SETS: RedisLoad = { command: "SET", clients: 50, pipeline: 16, requests: 200_000 };
const REDIS_LOADS: readonly RedisLoad[] = [
  { command: "SET", clients: 50, pipeline: 1, requests: 50_000 },
  { command: "GET", clients: 50, pipeline: 1, requests: 80_000 },
  PIPELINED_SETS,
  EXPIRING_SETS,
  { command: "rate limit", clients: 50, pipeline: 1, requests: 25_000 },
];
const WARM_UP_ROUNDS = 2;
const CLUSTER_SECONDS = 2;
const ENGINE_KEYS = 300_000;

/** `checkout`: the root of the other checkout, with its dependencies installed. */
export async function besideBaseline(checkout: string, effort: Effort): Promise<Comparison[]> {
  const comparisons = await compareNodes(checkout, effort);
  for (const shards of effort.shards) comparisons.push(...(await compareClusters(checkout, shards, effort)));
  const options = [
    "--engine",
    "flotilla",
    "--ops",
    "readrandom",
    "--num",
    String(ENGINE_KEYS * effort.scale),
  ];
  const get = async (root: string | undefined): Promise<Sample> =>
    sampleOf(await runEngines(options, root), "readrandom", "flotilla");
  return [
    ...comparisons,
    ...(await compare("engine: random get", { ours: undefined, baseline: checkout }, get, effort, 0)),
  ];
}

async function compareNodes(checkout: string, effort: Effort): Promise<Comparison[]> {
  if (!REDIS_LOADS.some((load) => effort.rows.test(nameOfLoad(load)))) return [];
  await using ours = await startFlotilla(1);
  await using baseline = await startFlotilla(1, { checkout });
  await using redis = await startRedis();
  // The reads need their keys, whichever rows are selected.
  for (const servers of [ours, baseline, redis]) await measureRedis(servers, PIPELINED_SETS);
  const comparisons: Comparison[] = [];
  for (const load of REDIS_LOADS) {
    const measure = (servers: Servers) =>
      measureRedis(servers, { ...load, requests: load.requests * effort.scale });
    comparisons.push(...(await compare(nameOfLoad(load), { ours, baseline, redis }, measure, effort)));
  }
  return comparisons;
}

async function compareClusters(
  checkout: string,
  shards: number | undefined,
  effort: Effort,
): Promise<Comparison[]> {
  await using ours = await startFlotilla(NODES, { shards });
  await using baseline = await startFlotilla(NODES, { shards, checkout });
  for (const servers of [ours, baseline]) await preloadKeys(servers, "binary");
  const seconds = CLUSTER_SECONDS * effort.scale;
  // The scans come first: after the writes, the faster side would have more old versions to skip.
  const loads: Record<string, (servers: Servers) => Promise<Sample>> = {
    [`scan of ${SCAN_KEYS} keys, library`]: (servers) =>
      scanByLibrary(servers, seconds, servers === baseline ? checkout : undefined),
    [`scan of ${SCAN_KEYS} keys, merged by a node`]: (servers) => scanByNode(servers, seconds),
    "put, 64 clients": (servers) =>
      loadCluster(servers, { protocol: "binary", workload: "put", clients: 64, seconds }),
    [nameOfLoad(PIPELINED_SETS)]: (servers) =>
      measureRedis(servers, { ...PIPELINED_SETS, requests: 50_000 * effort.scale }),
  };
  const warmUpRounds = Math.ceil(effort.warmUpSeconds / seconds);
  const comparisons: Comparison[] = [];
  for (const [name, measure] of Object.entries(loads)) {
    const what = `${nameOfCluster(shards)}: ${name}`;
    comparisons.push(...(await compare(what, { ours, baseline }, measure, effort, warmUpRounds)));
  }
  return comparisons;
}

/** Measures the sides in alternating order, and compares `ours` with each other side. */
async function compare<Side>(
  what: string,
  sides: { readonly ours: Side } & Record<string, Side>,
  measure: (side: Side) => Promise<Sample>,
  { rounds, rows, tell }: Effort,
  warmUpRounds = WARM_UP_ROUNDS,
): Promise<Comparison[]> {
  if (!rows.test(what)) return [];
  const names = Object.keys(sides);
  const results: Record<string, Sample>[] = [];
  for (let round = -warmUpRounds; round < rounds; round++) {
    tell(`${what}: ${round < 0 ? "warming up" : `round ${round + 1} of ${rounds}`}`);
    const samples: Record<string, Sample> = {};
    for (const name of round % 2 === 0 ? names : names.toReversed())
      samples[name] = await measure(sides[name]!);
    if (round >= 0) results.push(samples);
  }
  return names
    .filter((peer) => peer !== "ours")
    .map((peer) => ({
      what,
      peer,
      rounds: results.map((samples) => ({ ours: samples.ours!, peers: samples[peer]! })),
    }));
}
