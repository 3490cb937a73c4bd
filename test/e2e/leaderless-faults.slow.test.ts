/**
 * Leaderless keyspaces under faults of real processes, while a client works at a majority all the time. None
 * of its puts and gets may fail, and each get must return its last put.
 */
import { expect, test } from "bun:test";
import type { Client } from "../../src/client/client.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { BackgroundClient } from "../support/background-client.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import type { NodeProcess } from "../support/node-process.ts";

/** The background client's keys. */
const BUSY = Array.from({ length: 50 }, (_, number) => `background${number}`);
/** Keys that are written again after each fault. */
const KEYS = Array.from({ length: 30 }, (_, number) => `key${number}`);
/** Replicas that have missed something are equal again within a repair's interval, and a little more. */
const CONVERGED_MS_MAX = 35_000;

interface Clients {
  readonly keyspace: Client;
  readonly background: BackgroundClient;
}

async function startClients(cluster: TestCluster): Promise<Clients> {
  // Five nodes that have just started may be slow.
  const client = await cluster.connect({ requestTimeoutMs: 15_000 });
  await client.createKeyspace("sessions", { mode: "quorum" });
  const keyspace = await client.keyspace("sessions");
  await keyspace.putMany(KEYS.map((key) => [key, "0"]));
  const background = new BackgroundClient(keyspace);
  await background.expectUndisturbed();
  return { keyspace, background };
}

/** Each key can be read and written, at one replica and at a majority. */
async function expectAllServed(keyspace: Client, before: number): Promise<void> {
  for (const consistency of ["quorum", "one"] as const) {
    const values = await keyspace.getMany(KEYS, { consistency });
    const found = new Set(values.map((value) => (value === undefined ? undefined : fromUtf8(value))));
    // A single replica may be behind.
    if (consistency === "quorum") expect([...found]).toEqual([String(before)]);
    else expect(found).not.toContain(undefined);
  }
  await Promise.all(KEYS.map((key) => keyspace.put(key, "passing", { consistency: "one" })));
  await Promise.all(KEYS.map((key) => keyspace.put(key, String(before + 1))));
}

/**
 * Waits until all replicas have the same, without another read or write that could help them. Returns what
 * they have: `value` or `deleted`.
 */
async function untilEqual(keyspace: Client, keys: readonly string[]): Promise<readonly string[]> {
  return await eventually(
    "all replicas have the same",
    async () => {
      const found = await Promise.all(keys.map((key) => keyspace.explain(key)));
      const states = found.map(({ versions = [] }) => {
        const all = new Set(versions.map(({ state, version }) => `${state} ${version}`));
        return all.size === 1 && versions.length === 3 ? versions[0]!.state : "unequal";
      });
      return states.includes("unequal") || states.includes("unknown") ? undefined : states;
    },
    { deadlineMs: CONVERGED_MS_MAX, intervalMs: 200 },
  );
}

test("a client at quorum does not notice that any of three nodes is killed or cut off", async () => {
  await withCluster({ shards: 2, proxies: "links" }, async (cluster) => {
    const { background, keyspace } = await startClients(cluster);
    const deleted = cluster.nodes.map(({ id }) => `deleted while ${id} is away`);
    await keyspace.putMany(deleted.map((key) => [key, "old"]));
    for (const [number, node] of cluster.nodes.entries()) {
      await node.kill();
      await expectAllServed(keyspace, number);
      await keyspace.delete(deleted[number]!);
      await background.expectUndisturbed();
      await node.start();
    }
    const [, n2, n3] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
    cluster.isolate(n3, "cut");
    await background.expectUndisturbed();
    cluster.rejoin(n3);
    await background.stop();
    expect(new Set(await untilEqual(keyspace, [...BUSY, ...KEYS]))).toEqual(new Set(["value"]));
    expect(new Set(await untilEqual(keyspace, deleted))).toEqual(new Set(["deleted"]));
    // After a power cut, the first node that is back serves alone, without a leader that could tell what
    // there is.
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    await n2.start();
    expect(await keyspace.getText(KEYS[0]!, { consistency: "one" })).toBe("3");
    expect(await keyspace.put(KEYS[0]!, "4", { consistency: "one" })).toBe(true);
  });
});

test("a client at quorum does not notice that of five nodes one is paused, one loses its disk, one joins and one is drained", async () => {
  await withCluster({ nodes: 5, shards: 2 }, async (cluster) => {
    const { background, keyspace } = await startClients(cluster);
    const isFreeOf = async (node: string): Promise<boolean> => {
      const { moves, nodes } = await cluster.status();
      const held =
        nodes.find(({ id }) => id === node)?.status?.shards.filter(({ shard }) => shard >= 0) ?? [];
      return moves.length === 0 && held.length === 0;
    };
    cluster.node("n3").pause();
    await background.expectUndisturbed();
    cluster.node("n3").resume();
    await cluster.node("n2").kill();
    cluster.wipe("n2");
    await expectAllServed(keyspace, 0);
    await background.expectUndisturbed();
    const joiner = cluster.joiner("n6");
    await joiner.start();
    await keyspace.replaceNode("n2", "n6");
    await keyspace.drainNode("n1");
    await eventually("the shards are on other nodes", () => isFreeOf("n1"));
    await background.expectUndisturbed();
    await cluster.node("n1").kill();
    await expectAllServed(keyspace, 1);
    await background.expectUndisturbed();
    await background.stop();
    const { incomplete, repaired } = await keyspace.repair();
    expect({ incomplete, repaired }).toEqual({ incomplete: [], repaired: [0, 1] });
    expect(new Set(await untilEqual(keyspace, [...BUSY, ...KEYS]))).toEqual(new Set(["value"]));
    const status = await cluster.status(joiner);
    expect(status.nodes.find(({ id }) => id === "n6")?.status?.leaderless?.repairedAtMs).toBeGreaterThan(0);
  });
});
