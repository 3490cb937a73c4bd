/** The rows that compare this checkout only with another one, because no peer has them. */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { InvalidArgumentError } from "commander";
import { preloadKeys } from "./cluster-load.ts";
import type { RedisLoad } from "./redis-benchmark.ts";
import type { Comparison, Sample } from "./report.ts";
import { SCAN_KEYS, scanByLibrary, scanByNode } from "./scans.ts";
import { type Servers, startFlotilla } from "./servers.ts";
import {
  CLUSTER_SECONDS,
  compareClusters,
  type Effort,
  measureRedis,
  NODES,
  nameOfLoad,
  runEngines,
  sampleOf,
  selectedRows,
} from "./subjects.ts";
import { compareInTurns } from "./turns.ts";

const PIPELINED_SETS: RedisLoad = { command: "SET", clients: 50, pipeline: 16, requests: 50_000 };
const ENGINE_KEYS = 300_000;

/** `checkout`: the root of the other checkout, with its dependencies installed. */
export async function besideBaseline(checkout: string, effort: Effort): Promise<Comparison[]> {
  const comparisons: Comparison[] = [];
  for (const shards of effort.shards) comparisons.push(...(await compareScans(checkout, shards, effort)));
  const what = "engine: random get";
  if (!effort.rows.test(what)) return comparisons;
  const options = [
    "--engine",
    "flotilla",
    "--ops",
    "readrandom",
    "--num",
    String(ENGINE_KEYS * effort.scale),
  ];
  const get = async ({ root }: { root?: string }): Promise<Sample> =>
    sampleOf(await runEngines(options, root), "readrandom", "flotilla");
  return [
    ...comparisons,
    ...(await compareInTurns(what, { ours: {}, baseline: { root: checkout } }, get, effort, 0)),
  ];
}

async function compareScans(
  checkout: string,
  shards: number | undefined,
  effort: Effort,
): Promise<Comparison[]> {
  const seconds = CLUSTER_SECONDS * effort.scale;
  // The scans come first: after the writes, the faster side would have more old versions to skip.
  const rows = selectedRows(shards, effort, {
    [`scan of ${SCAN_KEYS} keys, library`]: (servers: Servers) =>
      scanByLibrary(servers, seconds, servers === baseline ? checkout : undefined),
    [`scan of ${SCAN_KEYS} keys, merged by a node`]: (servers) => scanByNode(servers, seconds),
    [nameOfLoad(PIPELINED_SETS)]: (servers) =>
      measureRedis(servers, { ...PIPELINED_SETS, requests: PIPELINED_SETS.requests * effort.scale }),
  });
  if (rows.length === 0) return [];
  await using ours = await startFlotilla(NODES, { shards });
  await using baseline: Servers = await startFlotilla(NODES, { shards, checkout });
  for (const servers of [ours, baseline]) await preloadKeys(servers, "binary");
  return await compareClusters(rows, { ours, baseline }, effort);
}

/** Parses the value of `--baseline`. */
export function checkoutOf(text: string): string {
  if (["src/bin/node.ts", "node_modules"].every((path) => existsSync(resolve(text, path))))
    return resolve(text);
  throw new InvalidArgumentError("Expected a checkout of Flotilla in which `bun install` has run.");
}
