import { expect, test } from "bun:test";
import { Redis } from "ioredis";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";

test("a restarted node forwards leaderless requests while it cannot reach the leader of the system group", async () => {
  await withCluster({ nodes: 4, proxies: "links" }, async (cluster) => {
    const client = await cluster.connect();
    await client.createKeyspace("carts", { mode: "quorum" });
    const n4 = cluster.node("n4");
    // These keys cover all eight shards, so n4 has no replica of some.
    const keys = [..."abcdefghijklmnopqrstuvwxyz0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ"];
    const onAllKeys = async (command: string, ...args: string[]): Promise<unknown[]> => {
      const redis = new Redis({ host: "127.0.0.1", port: n4.port, enableReadyCheck: false });
      try {
        await redis.call("SELECT", "carts");
        return await Promise.all(keys.map((key) => redis.call(command, key, ...args)));
      } finally {
        redis.disconnect();
      }
    };
    await eventually("n4 writes the keys", () => onAllKeys("SET", "value"));
    const { shards } = await client.status({ scope: "node", address: n4.address });
    await n4.kill();
    cluster.isolate(n4, "cut", cluster.node(shards.find(({ shard }) => shard < 0)!.leader!));
    await n4.start();
    const values = await eventually("n4 reads the keys", () => onAllKeys("GET"));
    expect(values).toEqual(keys.map(() => "value"));
  });
});
