/** Sentinel clients with their default settings, on nodes that are killed or cut off. */
import { expect, test } from "bun:test";
import { Redis, type RedisOptions } from "ioredis";
import { createSentinel } from "redis";
import { nodeId } from "../../protocol/ids.ts";
import { masterFor } from "../../src/server/redis/sentinel/master-for.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { pythonWithRedis } from "../support/prerequisites.ts";
import { Counter, type Library } from "../support/sentinel/counter.ts";
import { RespClient } from "../support/server/resp-client.ts";

type Options = Pick<RedisOptions, "sentinels" | "updateSentinels" | "failoverDetector" | "role" | "protocol">;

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
});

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
      await eventually("both clients use the new master", () =>
        [detecting.stream.remotePort, other.getMasterNode()?.port].every((port) => port === master.port),
      );
      // The writes are idempotent, because both clients resend a command if the master changes meanwhile.
      await detecting.set("first", "1");
      expect(await other.get("first")).toBe("1");
      await other.set("second", "2");
      expect(await detecting.get("second")).toBe("2");

      await eventually(
        "the old master is no replica",
        async () => !(await ask(survivor!, "REPLICAS", "jobs")).includes(old.address),
        { intervalMs: 200 },
      );
      (master === survivor ? third! : survivor!).pause();
      await eventually("the last node names no master", async () => !(await masterOf(cluster, master)), {
        intervalMs: 200,
      });
      expect(await ask(master, "MASTERS")).toBe("*0");
      expect(await ask(master, "MASTER", "jobs")).toStartWith("-CLUSTERDOWN");
    } finally {
      for (const node of cluster.nodes) node.resume();
      detecting.disconnect();
      await other.destroy();
    }
  });
});

/** The node that Sentinel names to `host` while all nodes serve. */
function homeOf(cluster: TestCluster, host: string): NodeProcess {
  const nodes = cluster.nodes.map(({ id }) => ({ id: nodeId(id) }));
  return cluster.node(masterFor(nodes, `${host}:1`)!.id);
}

/**
 * Starts each library on a host whose home is `node`. A busy machine can stall that node, and a client that
 * gets a substitute stays there, so such a client is replaced.
 */
function startCounters(cluster: TestCluster, node: NodeProcess, sentinels: readonly NodeProcess[]) {
  const hosts = Array.from({ length: 200 }, (_, i) => `127.0.0.${i + 2}`);
  const host = hosts.find((each) => homeOf(cluster, each) === node)!;
  const ports = sentinels.map(({ port }) => port);
  const libraries: Library[] = ["ioredis", "node-redis"];
  if (pythonWithRedis() !== undefined) libraries.push("redis-py");
  return libraries.map((library) =>
    eventually(`${library} on ${host} uses ${node.id}`, async () => {
      await using attempt = new AsyncDisposableStack();
      const counter = attempt.use(new Counter(library, host, ports));
      const first = await counter.increment();
      expect(first.client).toStartWith(`${host}:`);
      expect(first.node).toBe(node.address);
      attempt.move();
      return { counter, count: first.count };
    }),
  );
}

test("five nodes spread clients by host, and a hanging or killed node moves only its own", async () => {
  await withCluster({ nodes: 5, shards: "default", groups: "auto" }, async (cluster) => {
    const home = homeOf(cluster, "127.0.0.1");
    const [killed, third] = cluster.others(home) as [NodeProcess, NodeProcess];
    // node-redis does not notice if its sentinel hangs, so this is the last node that it would ask.
    const hanging = cluster.others(home).at(-1)!;
    await using stack = new AsyncDisposableStack();
    const clients = await Promise.all(
      [killed, hanging]
        .flatMap((node) => startCounters(cluster, node, [killed, home, third]))
        .map(async (started) => {
          const client = await started;
          stack.use(client.counter);
          return client;
        }),
    );
    const countWithout = (lost: NodeProcess) =>
      Promise.all(
        clients.map(async (client) => {
          const { count, node } = await client.counter.increment();
          // An INCR that is repeated after a lost reply counts twice.
          expect(count).toBeGreaterThan(client.count);
          expect(node).not.toBe(lost.address);
          client.count = count;
        }),
      );

    using listener = await RespClient.connect(third.port);
    await listener.call("SUBSCRIBE", "+sdown");
    await eventually("this host gets its home", async () => (await masterOf(cluster, third)) === home, {
      intervalMs: 200,
    });
    const options = { failoverDetector: true, sentinels: addressesOf([third]), updateSentinels: false };
    const bystander = stack.adopt(ioredis(cluster, options), (client) => client.disconnect());
    await new Promise((resolve) => bystander.once("failoverSubscribed", resolve));
    await bystander.ping();
    const { stream } = bystander;

    hanging.pause();
    await countWithout(hanging);
    hanging.resume();
    await eventually(
      "the node has returned",
      async () => (await ask(third, "REPLICAS", "jobs")).includes(hanging.address),
      { intervalMs: 200 },
    );
    await killed.kill();
    await countWithout(killed);

    // If a busy machine has stalled the bystander's node too, the bystander was right to leave it.
    const wasHomeLost = listener.raw.received.includes("\nmaster ");
    expect(stream.destroyed && !wasHomeLost).toBe(false);
  });
});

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
});
