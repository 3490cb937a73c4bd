/** Nodes with disks that are really full, in a cluster under load. */
import { expect, test } from "bun:test";
import { type Client, FlotillaError } from "../../src/client/client.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { keyOfEachShard } from "../support/keys.ts";
import { assertLinearizable } from "../support/linearizability.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { testSeed } from "../support/seed.ts";
import { Ballast, canMount } from "../support/small-disk.ts";
import { startWorkload, type Workload } from "../support/workload.ts";

const SEED = testSeed("disk-full");
const SHARDS = 4;
const CLIENTS = 4;
/** Room for a segment of the log, a spare one, and some tables. */
const DISK_BYTES = 96 * 1024 * 1024;
const LARGE = "v".repeat(256 * 1024);

function ballastOf(node: NodeProcess): Ballast {
  return new Ballast(node.pid, node.dataDirectory);
}

async function isReadOnly(cluster: TestCluster, node: NodeProcess): Promise<boolean> {
  const { nodes } = await cluster.status();
  return nodes.find(({ id }) => id === node.id)?.status?.readOnly === true;
}

/** Writes large values to every shard until `isEnough` returns true, even if writes are rejected. */
async function writeUntil(
  what: string,
  client: Client,
  isEnough: () => boolean | Promise<boolean>,
): Promise<void> {
  const keys = keyOfEachShard(SHARDS, "large");
  await eventually(what, async () => {
    await Promise.allSettled(keys.map((key) => client.put(key, LARGE)));
    return await isEnough();
  });
}

async function judge(workload: Workload, reader: Client): Promise<void> {
  await workload.stop();
  await workload.readAll(reader);
  assertLinearizable(workload.history);
}

test.skipIf(!canMount())(
  "a node with a full disk becomes read-only and leads no shard, and recovers once there is room",
  async () => {
    await withCluster({ shards: SHARDS, diskBytes: { n1: DISK_BYTES } }, async (cluster) => {
      const clients = await Promise.all(Array.from({ length: CLIENTS }, () => cluster.connect()));
      const workload = startWorkload(clients, { seed: SEED, pauseMsMax: 30 });
      const client = await cluster.connect();
      const full = cluster.node("n1");
      const ballast = ballastOf(full);
      ballast.fill();
      await writeUntil("n1 has a full disk", client, () => isReadOnly(cluster, full));
      await eventually(
        "n1 leads nothing",
        async () => {
          const { shards } = await cluster.status();
          return shards.every(({ leader }) => leader !== null && leader !== full.id);
        },
        { intervalMs: 200 },
      );
      const since = performance.now();
      await Promise.all(keyOfEachShard(SHARDS, "meanwhile").map((key) => client.put(key, "written")));
      console.log(`a write in every shard beside a full node: ${(performance.now() - since).toFixed(0)} ms`);
      expect(full.isRunning).toBe(true);

      ballast.remove();
      await eventually("n1 accepts writes again", async () => !(await isReadOnly(cluster, full)), {
        intervalMs: 200,
      });
      await cluster.untilCaughtUp(full);
      await eventually(
        "n1 leads again",
        async () => {
          const { shards } = await cluster.status();
          return shards.some(({ leader }) => leader === full.id);
        },
        { intervalMs: 200 },
      );
      await judge(workload, client);
    });
  },
);

test.skipIf(!canMount())(
  "a cluster with full disks rejects writes and answers reads until there is room",
  async () => {
    const diskBytes = { n1: DISK_BYTES, n2: DISK_BYTES, n3: DISK_BYTES };
    // Nodes with full disks cannot record votes, so a group that loses its leader stays unavailable.
    await withCluster({ shards: SHARDS, diskBytes }, async (cluster) => {
      const clients = await Promise.all(Array.from({ length: CLIENTS }, () => cluster.connect()));
      const workload = startWorkload(clients, { seed: SEED + 1, pauseMsMax: 30 });
      const client = await cluster.connect({ requestTimeoutMs: 2000 });
      const [kept] = keyOfEachShard(SHARDS, "kept") as [string];
      await client.put(kept, "here");
      // The key's leader fills up last. Otherwise it could start a transfer for which no node can record a
      // vote.
      const leader = cluster.node((await cluster.untilServing()).shards[0]!.leader!);
      // Leave it no room to preallocate a segment of its log, which would take long to fill.
      ballastOf(leader).leave(DISK_BYTES / 8);
      for (const nodes of [cluster.others(leader), [leader]]) {
        for (const node of nodes) ballastOf(node).fill();
        await writeUntil("the disks are full", client, async () => {
          const full = await Promise.all(nodes.map((node) => isReadOnly(cluster, node)));
          return full.every(Boolean);
        });
      }
      const refusal = await client.put(kept, LARGE).catch((error: unknown) => error);
      expect(refusal).toBeInstanceOf(FlotillaError);
      expect((refusal as FlotillaError).code).toBe("READ_ONLY");
      expect(await client.getText(kept)).toBe("here");

      for (const node of cluster.nodes) ballastOf(node).remove();
      await eventually("writes succeed again", () => client.put(kept, "there"));
      expect(await client.getText(kept)).toBe("there");
      await judge(workload, client);
    });
  },
);

test.skipIf(!canMount())("a node stops cleanly on a disk that became full after its last write", async () => {
  await withCluster({ nodes: 1, shards: SHARDS, diskBytes: { n1: DISK_BYTES } }, async (cluster) => {
    await (await cluster.connect()).put("a", "1");
    const node = cluster.node("n1");
    ballastOf(node).fill();
    expect(await node.kill("SIGTERM")).toEqual({ code: 0, signal: null });
  });
});
