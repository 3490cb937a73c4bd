/** `--block-cache-mib` and `--compression` on real nodes, for the Raft store and the leaderless store. */
import { expect, test } from "bun:test";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { EngineStatus } from "../../protocol/client/status-messages.ts";
import type { Client } from "../../src/client/client.ts";
import { systemLimits } from "../../src/env/system-limits.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import type { NodeProcess } from "../support/node-process.ts";

const MIB = 1024 * 1024;
/** The data exceeds a memtable, because the leaderless store writes no table before that. */
const KEYS = Array.from({ length: 360 }, (_, i) => `key:${i}`);
const VALUE_BYTES = 100_000;
const DATA_BYTES = KEYS.length * VALUE_BYTES;
/** The keys of one batch are in flight together. */
const BATCHES = Object.values(Object.groupBy(KEYS, (_, i) => i % 10)) as string[][];
const STORES = ["engine", "quorum"] as const;

/** Compresses well. */
const textOf = (key: string): string => key.padEnd(VALUE_BYTES, ` value of ${key}`);

async function keyspacesOf(cluster: TestCluster): Promise<Client[]> {
  const client = await cluster.connect();
  return [client, await client.keyspace("leaderless")];
}

async function enginesOf(cluster: TestCluster): Promise<readonly EngineStatus[]> {
  return (await cluster.status()).nodes[0]!.status!.engines!;
}

async function putAll(keyspace: Client): Promise<void> {
  for (const keys of BATCHES) await Promise.all(keys.map((key) => keyspace.put(key, textOf(key))));
}

async function fill(cluster: TestCluster): Promise<void> {
  await (await cluster.connect()).createKeyspace("leaderless", { mode: "quorum" });
  for (const keyspace of await keyspacesOf(cluster)) await putAll(keyspace);
  await eventually(
    "the leaderless store has written a table",
    async () => (await enginesOf(cluster)).some(({ name, flushes }) => name === "leaderless" && flushes > 0),
    { intervalMs: 200 },
  );
}

async function expectAllKeys(cluster: TestCluster): Promise<void> {
  for (const keyspace of await keyspacesOf(cluster)) {
    for (const keys of BATCHES) {
      const values = await Promise.all(keys.map((key) => keyspace.get(key)));
      expect(values.map((value) => Buffer.from(value ?? []).toString())).toEqual(keys.map(textOf));
    }
  }
}

/** A node that stops writes the memtable of its Raft store to a table. */
async function restart(cluster: TestCluster, id: string, ...flags: string[]): Promise<NodeProcess> {
  expect(await cluster.node(id).kill("SIGTERM")).toMatchObject({ code: 0 });
  const node = cluster.withFlags(id, ...flags);
  await node.start();
  await cluster.untilServing();
  return node;
}

function tableBytes(node: NodeProcess, store: (typeof STORES)[number]): number {
  const directory = join(node.dataDirectory, store);
  const tables = readdirSync(directory).filter((name) => name.endsWith(".table"));
  return tables.reduce((sum, name) => sum + statSync(join(directory, name)).size, 0);
}

test("--block-cache-mib limits the cache of each store", () =>
  withCluster({ nodes: 1, shards: 1 }, async (cluster) => {
    await fill(cluster);
    const cachedBytes = async (...flags: string[]): Promise<number[]> => {
      await restart(cluster, "n1", ...flags);
      await expectAllKeys(cluster);
      return (await enginesOf(cluster)).map((engine) => engine.blockCacheBytes);
    };
    const [byDefault, limited] = [await cachedBytes(), await cachedBytes("--block-cache-mib", "1")];
    expect(limited).toHaveLength(STORES.length);
    expect(Math.min(...byDefault)).toBeGreaterThan(DATA_BYTES / 2);
    expect(Math.min(...limited)).toBeGreaterThan(MIB / 2);
    expect(Math.max(...limited)).toBeLessThanOrEqual(MIB);
  }));

test("a block cache that is too large for the machine ends the node with the code of an invalid flag", () =>
  withCluster({ nodes: 1, shards: 1 }, async (cluster) => {
    const tooLarge = Math.floor(systemLimits().memoryBytes / MIB / 4) + 1;
    await expect(restart(cluster, "n1", "--block-cache-mib", String(tooLarge))).rejects.toThrow(
      /exit code 2 before it served.*--block-cache-mib must be a number/s,
    );
  }));

test("--compression shrinks the new tables of both stores, and a node without it still reads them", () =>
  withCluster({ nodes: 1, shards: 1, flags: ["--compression", "zstd"] }, async (cluster) => {
    await fill(cluster);
    expect(cluster.node("n1").lines.join("\n")).toMatch(/compression of new data files.*zstd/);
    const node = await restart(cluster, "n1");
    for (const store of STORES) expect(tableBytes(node, store)).toBeWithin(1, DATA_BYTES / 10);
    await expectAllKeys(cluster);
    await putAll(await cluster.connect());
    await node.kill("SIGTERM");
    expect(tableBytes(node, "engine")).toBeGreaterThan(DATA_BYTES);
  }));
