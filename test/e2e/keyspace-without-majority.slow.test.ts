import { expect, test } from "bun:test";
import { withCluster } from "../support/cluster.ts";
import { RespClient } from "../support/server/resp-client.ts";

test("new clients use a leaderless keyspace after all nodes died and one came back", async () => {
  await withCluster({ shards: 1 }, async (cluster) => {
    const before = await cluster.connect();
    await before.createKeyspace("carts", { mode: "quorum", read: "one", write: "one" });
    await (await before.keyspace("carts")).put("ada", "apple", { consistency: "all" });
    await Promise.all(cluster.nodes.map((node) => node.kill("SIGKILL")));
    const survivor = cluster.node("n2");
    await survivor.start();

    const carts = await (await cluster.connect()).keyspace("carts");
    expect(await carts.getText("ada")).toBe("apple");
    await carts.put("ada", "pear");
    using redis = await RespClient.connect(survivor.port);
    expect(await redis.call("SELECT", "carts")).toBe("+OK");
    expect(await redis.call("GET", "ada")).toBe("$4\r\npear");
  });
});
