/** JSON documents and Bloom filters on real nodes, through node-redis. */
import { expect, test } from "bun:test";
import { createClient } from "redis";
import { withCluster } from "../support/cluster.ts";
import type { NodeProcess } from "../support/node-process.ts";

const ITEMS = Array.from({ length: 1000 }, (_, i) => `item ${i}`);

const redisOf = (node: NodeProcess) =>
  createClient({ url: `redis://${node.address}`, socket: { reconnectStrategy: false } }).connect();

test("edits of a document and a filter survive the loss of their leader, and a crash of all nodes", () =>
  withCluster({ shards: "default" }, async (cluster) => {
    const leader = await cluster.busiestLeader();
    const writer = await redisOf(cluster.others(leader)[0]!);
    await writer.json.set("user", "$", { visits: 0, seen: [] });
    await writer.bf.reserve("seen", 0.000001, 100);
    for (let at = 0; at < ITEMS.length; at += 100) {
      const items = ITEMS.slice(at, at + 100);
      const edits = Promise.all([
        writer.bf.mAdd("seen", items),
        ...items.map((item) => writer.json.arrAppend("user", "$.seen", item)),
        ...items.map(() => writer.json.numIncrBy("user", "$.visits", 1)),
      ]);
      await Promise.all([edits, at === ITEMS.length / 2 && leader.kill()]);
    }
    writer.destroy();

    await Promise.all(cluster.nodes.map((node) => node.kill()));
    await Promise.all(cluster.nodes.map((node) => node.start()));
    await cluster.untilServing();
    const reader = await redisOf(leader);
    expect(await reader.json.get("user")).toEqual({ visits: ITEMS.length, seen: ITEMS });
    expect(await reader.bf.mExists("seen", [...ITEMS, "other"])).toEqual([...ITEMS.map(() => true), false]);
    expect(await reader.bf.card("seen")).toBe(ITEMS.length);
    reader.destroy();
  }));
