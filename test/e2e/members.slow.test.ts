/**
 * Nodes that join, are lost, replaced and restarted, while clients write and read. `elastic.slow.test.ts`
 * grows and shrinks a cluster.
 */
import { expect, test } from "bun:test";
import type { ClusterStatus } from "../../protocol/messages.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { assertLinearizable } from "../support/linearizability.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { testSeed } from "../support/seed.ts";
import { startWorkload } from "../support/workload.ts";

const SEED = testSeed("members");
const SHARDS = 4;
const REPLICAS = 3;
const CLIENTS = 4;
/** The longest pause of a client between two operations. */
const pauseMsMax = 40;

/** Waits until every shard has the right number of replicas on `nodes`, and none elsewhere. */
async function untilOn(
  cluster: TestCluster,
  nodes: readonly string[],
  asked?: NodeProcess,
): Promise<ClusterStatus> {
  return await eventually(
    `shards on ${nodes}`,
    async () => {
      const status = await cluster.status(asked);
      const views = status.nodes.flatMap((node) => node.status?.shards ?? []);
      const led = views.filter(({ role, shard }) => role === "leader" && shard >= 0);
      const size = Math.min(REPLICAS, nodes.length);
      const fits = led.every(
        ({ voters, learners, outgoing }) =>
          voters.length === size &&
          voters.every((id) => nodes.includes(id)) &&
          learners.length + outgoing.length === 0,
      );
      return fits && led.length === SHARDS && status.moves.length === 0 ? status : undefined;
    },
    { intervalMs: 200 },
  );
}

test("a node joins and replaces a lost one, without lost data or a break in writes", async () => {
  await withCluster({ shards: SHARDS }, async (cluster) => {
    const clients = await Promise.all(Array.from({ length: CLIENTS }, () => cluster.connect()));
    const workload = startWorkload(clients, { seed: SEED, pauseMsMax });
    const operator = await cluster.connect();
    for (let i = 0; i < 200; i++) await operator.put(`kept:${i}`, `value ${i}`);

    const n4 = cluster.joiner("n4", "--label", "zone=x");
    await n4.start();
    await cluster.node("n3").kill("SIGKILL");
    await expect(operator.replaceNode("n3", "n9")).rejects.toThrow("there is no node n9 to replace n3");
    expect(await operator.replaceNode("n3", "n4")).toBe(true);
    const status = await untilOn(cluster, ["n1", "n2", "n4"]);
    expect(status.nodes.map(({ id }) => String(id))).toEqual(["n1", "n2", "n4"]);

    // A removed node learns that it was removed when it starts again, and can't come back.
    const again = cluster.node("n3");
    await again.start();
    await eventually("n3 learns of its removal and stops", () => {
      const isTold = again.lines.some((line) => line.includes("n3 was removed from the cluster"));
      return isTold && again.lines.includes("--- n3 ended: exit code 3");
    });
    expect((await cluster.status()).nodes.map(({ id }) => String(id))).toEqual(["n1", "n2", "n4"]);

    // Any of the three remaining nodes may fail: n4 counts as much as the others.
    await cluster.node("n1").kill("SIGKILL");
    await cluster.untilServing();
    const n4Only = await cluster.connect();
    for (let i = 0; i < 200; i++) {
      expect(fromUtf8((await n4Only.get(`kept:${i}`))!)).toBe(`value ${i}`);
    }
    await workload.stop();
    await workload.readAll(operator);
    assertLinearizable(workload.history);
  });
});

test("the shards of a dead node are replicated again after a while, and it gets its share when it returns", async () => {
  await withCluster({ nodes: 4, shards: SHARDS, flags: ["--lost-after-ms", "2000"] }, async (cluster) => {
    const clients = await Promise.all(Array.from({ length: CLIENTS }, () => cluster.connect()));
    const workload = startWorkload(clients, { seed: SEED + 1, pauseMsMax });
    const operator = await cluster.connect();
    expect(await operator.rebalance({ dryRun: true })).toMatchObject({ underWay: [], toCome: [], bytes: 0 });
    await cluster.node("n2").kill("SIGKILL");
    await untilOn(cluster, ["n1", "n3", "n4"]);
    await cluster.node("n2").start();
    // There are twelve replicas on four nodes.
    await eventually(
      "n2 has three shards again and leads one",
      async () => {
        const { nodes } = await cluster.status();
        const views = nodes.map(({ status }) => status?.shards.filter(({ shard }) => shard >= 0) ?? []);
        const leads = views.map((shards) => shards.some(({ role }) => role === "leader"));
        // On a busy machine a node may have slow writes. Such a node leads nothing for a while.
        const isSlow = nodes.map(({ status }) => status?.storage.slowDisk === true);
        return views.every(({ length }) => length === 3) && leads.every((any, i) => any || isSlow[i]);
      },
      { intervalMs: 200 },
    );
    expect(await operator.rebalance({ dryRun: false })).toMatchObject({ underWay: [], toCome: [] });
    await workload.stop();
    await workload.readAll(operator);
    assertLinearizable(workload.history);
  });
});

test("a node finds the others after all their addresses changed; a node with a lost disk learns how to be replaced", async () => {
  await withCluster({ nodes: 1, shards: SHARDS }, async (cluster) => {
    const operator = await cluster.connect();
    const [n2, n3] = [cluster.joiner("n2"), cluster.joiner("n3")];
    await Promise.all([n2.start(), n3.start()]);
    await operator.put("a", "b");
    await untilOn(cluster, ["n1", "n2", "n3"]);
    await n3.kill("SIGKILL");
    // n2 returns at another port, and n1 is gone for good.
    await n2.kill("SIGTERM");
    const moved = cluster.moved("n2");
    await moved.start();
    await cluster.untilServing();
    const n4 = cluster.joiner("n4");
    await n4.start();
    await operator.replaceNode("n1", "n4");
    await n3.start();
    await untilOn(cluster, ["n2", "n3", "n4"], n4);
    await cluster.node("n1").kill("SIGKILL");
    await n3.kill("SIGKILL");
    await n4.kill("SIGKILL");
    await moved.kill("SIGKILL");
    const first = cluster.moved("n2");
    const others = ["n3", "n4"].map((id) => cluster.moved(id, "--join", first.address));
    const [back] = others as [NodeProcess, NodeProcess];
    await Promise.all([first, ...others].map((node) => node.start()));
    await cluster.untilServing();
    expect(fromUtf8((await (await cluster.connect()).get("a"))!)).toBe("b");

    await back.kill("SIGKILL");
    cluster.wipe("n3");
    await expect(back.start()).rejects.toThrow("flotilla replace n3 <new name>");
  });
});

test("an operator transfers leadership and reads the log of a group", async () => {
  await withCluster({ shards: SHARDS }, async (cluster) => {
    const operator = await cluster.connect();
    for (const to of ["n1", "n2", "n3"]) {
      expect(await operator.transferLeader(to, { shard: 2 })).toBe(true);
      expect((await operator.groupLog({ shard: 2 })).leader).toBe(to as never);
    }
    await operator.put("a", "b");
    const log = await operator.groupLog({ shard: 1, limit: 3, address: cluster.node("n2").address });
    expect(log).toMatchObject({ node: "n2", shard: 1, voters: ["n1", "n2", "n3"], learners: [] });
    expect(log.entries.at(-1)?.index).toBe(log.lastIndex);
    await expect(operator.transferLeader("n9", { shard: 2 })).rejects.toThrow("there is no node n9");
    await expect(operator.groupLog({ shard: 99 })).rejects.toThrow("there is no shard 99");
  });
});
