/** Sentinel clients with their default settings, on nodes that are killed or cut off. */
import { expect, test } from "bun:test";
import { Redis, type RedisOptions } from "ioredis";
import { createSentinel } from "redis";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { RespClient } from "../support/server/resp-client.ts";

type Options = Pick<RedisOptions, "sentinels" | "failoverDetector" | "role" | "protocol">;

const addressesOf = (nodes: readonly NodeProcess[]) => nodes.map(({ port }) => ({ host: "127.0.0.1", port }));

function ioredis(cluster: TestCluster, options: Options = {}): Redis {
  return new Redis({ sentinels: addressesOf(cluster.nodes), name: "jobs", ...options }).on("error", () => {});
}

function nodeRedis(nodes: readonly NodeProcess[]) {
  const options = { name: "jobs", sentinelRootNodes: addressesOf(nodes), replicaPoolSize: 1 };
  return createSentinel(options).on("error", () => {});
}

/** Asks as a client that gets replicas. */
async function ask({ port }: NodeProcess, ...words: string[]): Promise<string> {
  using client = await RespClient.connect(port);
  await client.call("CLIENT", "SETINFO", "lib-name", "ioredis");
  return await client.call("SENTINEL", ...words);
}

async function masterOf(cluster: TestCluster, asked: NodeProcess): Promise<NodeProcess | undefined> {
  const reply = await ask(asked, "GET-MASTER-ADDR-BY-NAME", "jobs");
  return cluster.nodes.find(({ port }) => reply.endsWith(`\n${port}`));
}

test("clients keep working while each node is killed in turn", async () => {
  await withCluster({ shards: "default" }, async (cluster) => {
    const writers = [
      ioredis(cluster),
      ioredis(cluster, { failoverDetector: true }),
      ioredis(cluster, { role: "slave" }),
      // It has to learn the other addresses.
      ioredis(cluster, { sentinels: addressesOf(cluster.nodes).slice(0, 1) }),
    ];
    const other = await nodeRedis(cluster.nodes).connect();
    const clients = [...writers, other];
    try {
      const keys: string[] = [];
      const write = () =>
        Promise.all(
          clients.map(async (client) => {
            const key = `key${keys.length}`;
            keys.push(key);
            await client.set(key, key);
          }),
        );
      await write();
      const master = (await masterOf(cluster, cluster.nodes[0]!))!;
      expect(master).toBe(await cluster.busiestLeader());
      for (const node of [master, ...cluster.others(master)]) {
        await node.kill();
        await write();
        await node.start();
        await cluster.untilCaughtUp(node);
      }
      expect(await other.mGet(keys)).toEqual(keys);
    } finally {
      for (const client of writers) client.disconnect();
      await other.destroy();
    }
  });
}, 90_000);

test("subscribed clients leave a master that hangs, and a node without a majority names none", async () => {
  await withCluster({ shards: "default" }, async (cluster) => {
    const old = (await masterOf(cluster, cluster.nodes[0]!))!;
    const [survivor, third] = cluster.others(old);
    const detecting = ioredis(cluster, { failoverDetector: true, sentinels: addressesOf([survivor!]) });
    await new Promise((resolve) => detecting.once("failoverSubscribed", resolve));
    const other = await nodeRedis([survivor!]).connect();
    try {
      using listener = await RespClient.connect(survivor!.port);
      await listener.call("SUBSCRIBE", "+switch-master");
      old.pause();
      const event = await listener.next();
      const master = (await masterOf(cluster, survivor!))!;
      expect(event).toEndWith(`\nmymaster 127.0.0.1 ${old.port} 127.0.0.1 ${master.port}`);
      await eventually("both clients use the new master", 20_000, () =>
        [detecting.stream.remotePort, other.getMasterNode()?.port].every((port) => port === master.port),
      );
      await detecting.set("key", "1");
      expect(await other.incr("key")).toBe(2);

      await eventually(
        "the old master is no replica",
        20_000,
        async () => !(await ask(survivor!, "REPLICAS", "jobs")).includes(old.address),
      );
      (master === survivor ? third! : survivor!).pause();
      await eventually(
        "the last node names no master",
        20_000,
        async () => !(await masterOf(cluster, master)),
      );
      expect(await ask(master, "MASTERS")).toBe("*0");
      expect(await ask(master, "MASTER", "jobs")).toStartWith("-CLUSTERDOWN");
    } finally {
      for (const node of cluster.nodes) node.resume();
      detecting.disconnect();
      await other.destroy();
    }
  });
}, 90_000);

test("a single node is master and replica, under any name and under the listed ones", async () => {
  await withCluster({ nodes: 1, flags: ["--sentinel-names", "one,two"] }, async (cluster) => {
    const reader = ioredis(cluster, { role: "slave", protocol: 2 });
    const other = await nodeRedis(cluster.nodes).connect();
    try {
      await other.set("key", "1");
      expect([await other.get("key"), await reader.get("key")]).toEqual(["1", "1"]);
      expect(await reader.info()).toContain("role:master");
      const masters = (await reader.call("SENTINEL", "MASTERS")) as string[][];
      expect(masters.map((fields) => fields[1])).toEqual(["one", "two"]);
    } finally {
      reader.disconnect();
      await other.destroy();
    }
  });
}, 30_000);
