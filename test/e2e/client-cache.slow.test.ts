/** Client-side caches and keyspace notifications while nodes fail. */
import { expect, test } from "bun:test";
import { createClient } from "redis";
import { withCluster } from "../support/cluster.ts";
import { entryTo } from "../support/entry-ports.ts";
import { eventually, within } from "../support/eventually.ts";
import { pace } from "../support/pace.ts";
import { RespClient } from "../support/server/resp-client.ts";

const ALL = ">2\r\n$10\r\ninvalidate\r\n_";

test("the death and return of the leader lose no invalidation and no notification, and repeat none", async () => {
  await withCluster({ shards: "default" }, async (cluster) => {
    const leader = await cluster.busiestLeader();
    await using entry = await entryTo(cluster.others(leader));
    const [near, far] = entry.ports.map((port) => `redis://127.0.0.1:${port}`);
    const cached = await createClient({ url: near!, RESP: 3, clientSideCache: { ttl: 0 } }).connect();
    const subscriber = await createClient({ url: near! }).connect();
    const writer = await createClient({ url: far! }).connect();
    try {
      const events: string[] = [];
      await subscriber.pSubscribe("__keyevent@0__:*", (key, channel) =>
        events.push(`${channel.slice(15)} ${key}`),
      );
      let isDone = false;
      let count = 0;
      const writers = Array.from({ length: 8 }, async (_, id) => {
        while (!isDone) {
          const block = writer.multi().incr(`n${id}`).pSetEx(`brief${count++}`, 200, "1");
          await block.exec().catch(() => {});
          await cached.get(`n${id}`).catch(() => {});
          await pace(20);
        }
      });
      await eventually("keys expire", () => events.some((event) => event.startsWith("expired")));
      await leader.kill();
      const before = count;
      await eventually("writes continue", () => count > before + 100);
      await leader.start();
      await cluster.untilCaughtUp(leader);
      const rejoined = count;
      await eventually("writes continue", () => count > rejoined + 300);
      isDone = true;
      await Promise.all(writers);

      let total = 0;
      for (let id = 0; id < writers.length; id++) {
        const value = await writer.get(`n${id}`);
        await eventually("the cache is current", async () => (await cached.get(`n${id}`)) === value, {
          deadlineMs: 1_000,
        });
        expect(events.filter((event) => event === `incrby n${id}`)).toHaveLength(Number(value));
        total += Number(value);
      }
      const expired = () => events.filter((event) => event.startsWith("expired"));
      await eventually("all keys have expired", () => expired().length >= total, { deadlineMs: 5_000 });
      expect([expired().length, new Set(expired()).size]).toEqual([total, total]);
      const { hitCount } = cached.clientSideCache!.stats();
      await cached.get("n0");
      expect(cached.clientSideCache!.stats().hitCount).toBe(hitCount + 1);
    } finally {
      for (const client of [cached, subscriber, writer]) client.destroy();
    }
  });
});

test("a leader that is cut off from the majority invalidates everything", async () => {
  await withCluster({ shards: "default", proxies: "links" }, async (cluster) => {
    const leader = await cluster.busiestLeader();
    using client = await RespClient.connect(leader.port);
    await client.pipeline([
      ["HELLO", "3"],
      ["CLIENT", "TRACKING", "ON"],
      ["GET", "k"],
    ]);
    cluster.isolate(leader, "stall");
    expect(await within("the invalidation", client.next(), { deadlineMs: 6_000 })).toBe(ALL);
    cluster.rejoin(leader);
    expect(await within("the invalidation after the partition", client.next())).toBe(ALL);
    await client.call("GET", "k");
    using writer = await RespClient.connect(cluster.others(leader)[0]!.port);
    await writer.call("SET", "k", "1");
    expect(await client.next()).toEndWith("\r\nk");
  });
});
