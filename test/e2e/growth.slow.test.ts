/** Clusters with default flags gain and replace nodes. */
import { expect, test } from "bun:test";
import { onePerGroup } from "../../protocol/client/shard-rows.ts";
import type { ClusterStatus } from "../../protocol/messages.ts";
import type { Client } from "../../src/client/client.ts";
import { cli } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { keyOfEachShard } from "../support/keys.ts";
import { pace } from "../support/pace.ts";

const KEYS = keyOfEachShard(64, "key");
/** The status of six nodes with 64 shards is expensive, and frequent polls would slow the moves. */
const POLL_MS = 1000;
/** The pause of a client after each key, so that the clients do not take all CPU time. */
const PAUSE_MS = 40;

/** By node: the number of shards that it stores. */
function sharesOf({ nodes }: ClusterStatus): number[] {
  return nodes.map(({ status }) => status?.shards.filter(({ shard }) => shard >= 0).length ?? 0);
}

async function untilPlaced(cluster: TestCluster, groups: number, shares: readonly number[]): Promise<void> {
  await eventually(
    "the replicas are placed",
    async () => {
      const status = await cluster.status();
      expect([onePerGroup(status.shards).length, sharesOf(status), status.moves]).toEqual([
        groups,
        [...shares],
        [],
      ]);
      return true;
    },
    { intervalMs: POLL_MS },
  );
}

/** Counts up all keys in rounds, and fails if a write is lost. The last round starts after `isDone`. */
async function count(client: Client, isDone: () => boolean): Promise<void> {
  for (let round = 0, isLast = false; !isLast; round++) {
    isLast = isDone();
    for (const key of KEYS) {
      expect(await client.getText(key)).toBe(round === 0 ? undefined : String(round - 1));
      await client.put(key, String(round));
      if (!isDone()) await pace(PAUSE_MS);
    }
  }
}

test("a cluster grows from one node to three to six, splits on request, and fails no request", async () => {
  await withCluster({ nodes: 1, shards: "default" }, async (cluster) => {
    const client = await cluster.connect();
    await client.createKeyspace("leaderless", { mode: "quorum" });
    await client.createKeyspace("colocated", { colocated: true });
    const keyspaces = [client, await client.keyspace("leaderless"), await client.keyspace("colocated")];
    let isDone = false;
    const grow = async () => {
      await Promise.all(["n2", "n3"].map((id) => cluster.joiner(id).start()));
      await untilPlaced(cluster, 1, [64, 64, 64]);
      await Promise.all(["n4", "n5", "n6"].map((id) => cluster.joiner(id).start()));
      const run = async (...args: string[]) => (await cli([cluster.node("n1").address], ...args)).output;
      await eventually("the spares", async () => /n4, n5, n6 are spares/.test(await run("rebalance")), {
        intervalMs: POLL_MS,
      });
      await untilPlaced(cluster, 1, [64, 64, 64, 0, 0, 0]);
      expect(await run("split", "--yes")).toContain("auto-split is now on");
      await untilPlaced(cluster, 8, [32, 32, 32, 32, 32, 32]);
      await eventually(
        "every node leads a group",
        async () => new Set((await cluster.untilServing()).shards.map(({ leader }) => leader)).size === 6,
        { intervalMs: POLL_MS },
      );
      isDone = true;
    };
    await Promise.all([grow(), ...keyspaces.map((keyspace) => count(keyspace, () => isDone))]);
  });
});

test("the only group stays whole, takes commands for any of its shards, and moves", async () => {
  await withCluster({ shards: "default" }, async (cluster) => {
    const client = await cluster.connect();
    const putAll = (value: string) =>
      client.batch(
        KEYS.map((key) => [key, value]),
        { atomic: true },
      );
    await putAll("before");
    await Promise.all(["n4", "n5"].map((id) => cluster.joiner(id).start()));

    for (let shard = 63; shard >= 0; shard--) await client.addReplica("n4", { shard });
    await untilPlaced(cluster, 1, [64, 64, 64, 64, 0]);
    await client.drainNode("n1");
    await untilPlaced(cluster, 1, [0, 64, 64, 64, 64]);
    for (let shard = 63; shard >= 0; shard--) await client.transferLeader("n5", { shard });
    expect(await client.getText(KEYS[63]!)).toBe("before");
    await putAll("after");
  });
});
