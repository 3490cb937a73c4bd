/** Real processes with the shipped defaults. `test/sim/cluster/stalls.slow.test.ts` has more cases. */
import { expect, test } from "bun:test";
import { RedisClient } from "bun";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { pace } from "../support/pace.ts";

async function stall(nodes: readonly NodeProcess[], durationMs: number): Promise<void> {
  for (const node of nodes) node.pause();
  await pace(durationMs);
  for (const node of nodes) node.resume();
}

async function throttle(nodes: readonly NodeProcess[]): Promise<void> {
  for (let period = 0; period < 30; period++) {
    await stall(nodes, 80);
    await pace(20);
  }
}

type Disturbance = (leader: NodeProcess, all: readonly NodeProcess[]) => Promise<void>;

test.each<[string, string[], Disturbance]>([
  ["the leader stalls for 0.7 s", [], (leader) => stall([leader], 700)],
  ["all nodes stall for 3 s", [], (_, all) => stall(all, 3_000)],
  ["all nodes run for 20 of every 100 ms", [], (_, all) => throttle(all)],
  [
    "the leader stalls for half of a longer timeout",
    ["--election-timeout-ms", "6000"],
    (leader) => stall([leader], 3_000),
  ],
])("there is no election and no error when %s", async (_, flags, disturb) => {
  await withCluster({ shards: "default", flags }, async (cluster) => {
    const { nodes } = cluster;
    const clients = nodes.map(
      ({ address }) => new RedisClient(`redis://${address}`, { autoReconnect: false }),
    );
    const replies: unknown[] = [];
    let isStopped = false;
    const loops = clients.map(async (client) => {
      while (!isStopped) {
        replies.push(await client.incr("counter").catch(String));
        await pace(10);
      }
      client.close();
    });
    const termAfterWrites = async () => {
      const count = replies.length + 100;
      await eventually("the clients get replies", () => replies.length >= count);
      return (await cluster.status()).shards[0]!.term;
    };
    try {
      // If another node has won the first election, it soon transfers its leadership.
      const leader = cluster.node("n1");
      await eventually("the preferred node leads", async () => (await cluster.busiestLeader()) === leader);
      const term = await termAfterWrites();
      await disturb(leader, nodes);
      expect(await termAfterWrites()).toBe(term);
    } finally {
      isStopped = true;
      await Promise.all(loops);
    }
    expect(new Set(replies)).toEqual(new Set(replies.map((_, at) => at + 1)));
  });
});
