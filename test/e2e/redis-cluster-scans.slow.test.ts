/**
 * Cluster clients read from replicas, scan all nodes and use shard channels, in both redirect modes. Every
 * key and message must come exactly once.
 */
import { expect, test } from "bun:test";
import { Cluster } from "ioredis";
import { createCluster } from "redis";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { pythonWithRedis } from "../support/prerequisites.ts";

const KEYS = Array.from({ length: 100 }, (_, i) => `key:${i}`);

/** Writes a value for each key, reads the values from replicas, and scans all masters. */
interface Client {
  write(value: string): Promise<unknown>;
  read(): Promise<readonly (string | null)[]>;
  scan(): Promise<readonly string[]>;
  /** Subscribes to a shard channel, and calls `heard` with each message. */
  subscribe?(channel: string, heard: (message: string) => void): Promise<unknown>;
  publish?(channel: string, message: string): Promise<unknown>;
  close(): unknown;
}

function ioredis(cluster: TestCluster): Client {
  const client = new Cluster(
    cluster.nodes.map(({ port }) => ({ host: "127.0.0.1", port })),
    { scaleReads: "slave", shardedSubscribers: true },
  );
  return {
    write: (value) => Promise.all(KEYS.map((key) => client.set(key, value))),
    read: () => Promise.all(KEYS.map((key) => client.get(key))),
    scan: async () => {
      const found: string[] = [];
      for (const node of client.nodes("master")) {
        for await (const keys of node.scanStream({ match: "key:*" })) found.push(...keys);
      }
      return found;
    },
    subscribe: (channel, heard) => {
      client.on("smessage", (from, message) => {
        if (from === channel) heard(message);
      });
      return client.ssubscribe(channel);
    },
    publish: (channel, message) => client.spublish(channel, message),
    close: () => client.disconnect(),
  };
}

async function nodeRedis(cluster: TestCluster): Promise<Client> {
  const client = createCluster({
    rootNodes: cluster.nodes.map(({ port }) => ({ url: `redis://127.0.0.1:${port}` })),
    useReplicas: true,
  });
  await client.connect();
  return {
    write: (value) => Promise.all(KEYS.map((key) => client.set(key, value))),
    read: () => Promise.all(KEYS.map((key) => client.get(key))),
    scan: async () => {
      const found: string[] = [];
      for (const master of client.masters) {
        const node = await client.nodeClient(master);
        for await (const keys of node.scanIterator({ MATCH: "key:*" })) found.push(...keys);
      }
      return found;
    },
    subscribe: (channel, heard) => client.sSubscribe(channel, heard),
    publish: (channel, message) => client.sPublish(channel, message),
    close: () => client.destroy(),
  };
}

const PYTHON = pythonWithRedis();

/** `sys.argv`: the port, what to do, and the value to write. */
const SCRIPT = `
import json, sys
from redis.cluster import RedisCluster
client = RedisCluster(host="127.0.0.1", port=int(sys.argv[1]), read_from_replicas=True, decode_responses=True)
keys = [f"key:{i}" for i in range(${KEYS.length})]
if sys.argv[2] == "write":
    print(json.dumps([client.set(key, sys.argv[3]) for key in keys]))
elif sys.argv[2] == "read":
    print(json.dumps([client.get(key) for key in keys]))
else:
    print(json.dumps(list(client.scan_iter("key:*"))))
`;

function redisPy({ nodes }: TestCluster): Client {
  const run = async (...args: string[]) => {
    const child = Bun.spawn([PYTHON!, "-c", SCRIPT, String(nodes[0]!.port), ...args], { stderr: "pipe" });
    const [output, errors] = await Promise.all([child.stdout.text(), child.stderr.text()]);
    if ((await child.exited) !== 0) throw new Error(errors);
    return JSON.parse(output);
  };
  return {
    write: (value) => run("write", value),
    read: () => run("read"),
    scan: () => run("scan"),
    close() {},
  };
}

const CLIENTS = {
  ioredis,
  "node-redis": nodeRedis,
  ...(PYTHON === undefined ? {} : { "redis-py": redisPy }),
};

test.each(["forward", "moved"])("--redirect %s", async (redirect) => {
  await withCluster(
    {
      shards: redirect === "forward" ? "default" : 8,
      flags: ["--preset", "cluster", "--redirect", redirect],
    },
    async (cluster) => {
      for (const [name, open] of Object.entries(CLIENTS)) {
        const client = await open(cluster);
        try {
          await client.write(name);
          await eventually("the replicas have the values", async () =>
            (await client.read()).every((value) => value === name),
          );
          expect([name, [...(await client.scan())].sort()]).toEqual([name, [...KEYS].sort()]);
          const heard: string[] = [];
          for (const channel of ["a", "b", "c", "d"]) {
            await client.subscribe?.(channel, (message) => heard.push(message));
            expect(await client.publish?.(channel, channel)).toBe(client.publish && 1);
          }
          await eventually("all messages", () => heard.length === (client.publish ? 4 : 0));
          expect(heard.sort().join("")).toBe(client.publish ? "abcd" : "");
        } finally {
          await client.close();
        }
      }
      if (Bun.which("redis-cli") === null) return;
      const sizes = Bun.spawn([
        "redis-cli",
        "--cluster",
        "call",
        cluster.nodes[1]!.address,
        "dbsize",
        "--cluster-only-masters",
      ]);
      const counts = [...(await sizes.stdout.text()).matchAll(/^127.*: (\d+)$/gm)].map(([, count]) =>
        Number(count),
      );
      expect(counts.reduce((sum, count) => sum + count, 0)).toBe(KEYS.length);
    },
  );
});
