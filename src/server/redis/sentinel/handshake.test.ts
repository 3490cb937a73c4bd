/** Replays the commands with which clients find out what kind of server they have reached. */
import { afterAll, expect, test } from "bun:test";
import { Cluster } from "ioredis";
import { eventually } from "../../../../test/support/eventually.ts";
import { startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";

const nodes = await startMemoryNodes(3);
const single = (await startMemoryNodes(1))[0]!;
const redirecting = (await startMemoryNodes(1, { redirect: "moved" }))[0]!;
const members = await startMemoryNodes(3, { preset: "cluster" });
const member = members[0]!;
for (const { handler } of [member, redirecting]) await handler.createKeyspace("5");
afterAll(() => Promise.all([...nodes, ...members, single, redirecting].map(({ node }) => node.stop())));

/** Sends the commands in one pipeline on a new connection. */
async function replay(port: number, ...commands: string[]): Promise<string[]> {
  using client = await RespClient.connect(port);
  return await client.pipeline(commands.map((command) => command.split(" ")));
}

const NO_CLUSTER = "-ERR This instance has cluster support disabled";
const setLibrary = (name: string): string => `CLIENT SETINFO lib-name ${name}`;

test("for Predis, Sentinel lists no replica, as ROLE and INFO say", async () => {
  for (const { port } of [...nodes, single]) {
    for (const first of ["PING", setLibrary("predis")]) {
      const questions = ["SENTINEL slaves any", "SENTINEL REPLICAS any", "SENTINEL MASTER any"];
      const [, slaves, replicas, master] = await replay(port, first, ...questions);
      expect([slaves, replicas]).toEqual(["*0", "*0"]);
      expect(master).toContain("num-slaves\r\n$1\r\n0");
    }
    const [role, info] = await replay(port, "ROLE", "INFO replication");
    expect(role).toBe("*3\r\n$6\r\nmaster\r\n:0\r\n*0");
    expect(info).toContain("role:master\r\nconnected_slaves:0");
  }
});

test.each([
  ["ioredis", setLibrary("ioredis"), "SENTINEL SLAVES any"],
  ["ioredis without CLIENT SETINFO", "PING", "sentinel slaves any"],
  ["node-redis", setLibrary("node-redis(tag)"), "SENTINEL REPLICAS any"],
  ["Lettuce", setLibrary("Lettuce"), "SENTINEL REPLICAS any"],
])("%s, which fails without replicas, gets the other nodes", async (_client, first, question) => {
  const ask = (port: number): Promise<string[]> => replay(port, first, question, "SENTINEL MASTER any");
  const [, , master] = await eventually("both other nodes are listed", async () => {
    const replies = await ask(nodes[0]!.port);
    return replies[1]!.startsWith("*2\r\n") ? replies : undefined;
  });
  if (first !== "PING") expect(master).toMatch(/num-slaves\r\n\$1\r\n[12]/);
  expect((await ask(single.port))[1]).toContain(`127.0.0.1:${single.port}`);
});

test("Lettuce finds the other nodes as replicas in INFO, and each node as a master", async () => {
  for (const node of [...nodes, single]) {
    const others = node === single ? [] : nodes.filter((other) => other !== node);
    const lines = others.map(
      ({ port }, at) => `slave${at}:ip=127.0.0.1,port=${port},state=online,offset=0,lag=0\r\n`,
    );
    const commands = ["HELLO 3", setLibrary("Lettuce(spring-data-redis_v3)"), "INFO replication", "ROLE"];
    await eventually("the other nodes are listed", async () => {
      const [, , info, role] = await replay(node.port, ...commands);
      expect(info).toContain(
        `role:master\r\nconnected_slaves:${others.length}\r\n${lines.join("")}flotilla_`,
      );
      expect(role).toContain("master");
      return true;
    });
  }
});

test("Redisson, which sends no library name and may know only one node, finds a master in each", async () => {
  for (const { port } of nodes)
    expect((await replay(port, "PING", "INFO REPLICATION"))[1]).toContain(
      "role:master\r\nconnected_slaves:0",
    );
});

test("a connection is told that the node is a sentinel until it does what a sentinel cannot", async () => {
  const replies = await replay(single.port, "INFO server", "SENTINEL MASTERS", "INFO server", "HELLO");
  expect(replies[0]).toContain("redis_mode:standalone");
  expect(replies[1]).toContain("mymaster");
  expect(replies[2]).toContain("redis_mode:sentinel");
  expect(replies[3]).toContain("mode\r\n$8\r\nsentinel");
  for (const command of ["GET key", "SET key 1", "CLIENT SETNAME name"]) {
    using client = await RespClient.connect(single.port);
    await client.call("SENTINEL", "MASTERS");
    await client.call(...command.split(" "));
    expect(await client.call("INFO", "server")).toContain("redis_mode:standalone");
  }
});

const PROBES = ["SENTINEL MASTERS", "INFO replication", "INFO server", "CLUSTER NODES"];

test.each([
  ["by default", ["CLIENT SETNAME host", setLibrary("SE.Redis"), "CLIENT ID", "CONFIG GET databases"]],
  ["without CONFIG", ["CLIENT SETNAME host", setLibrary("SE.Redis")]],
  ["without CLIENT SETINFO", ["CLIENT SETNAME host", "CONFIG GET databases"]],
])("StackExchange.Redis finds a standalone server %s", async (_case, first) => {
  // The client probes again on the same connection when it reconfigures itself.
  const replies = await replay(single.port, ...first, ...PROBES, "GET tie", ...PROBES, "INFO cluster");
  for (const at of [first.length, first.length + PROBES.length + 1]) {
    const [masters, replication, server, cluster] = replies.slice(at);
    expect(masters).toStartWith("-ERR");
    expect(replication).toContain("role:master");
    expect(server).toContain("redis_mode:standalone");
    expect(cluster).toBe(NO_CLUSTER);
  }
  expect(replies.at(-1)).toContain("cluster_enabled:0");
});

const LIBRARIES = ["", "redis-py", "valkey", "rueidis", "SE.Redis"];
const REPORTS = ["HELLO", "INFO", "CLUSTER NODES", "CONFIG GET cluster-enabled"];

test.each(LIBRARIES)("the client %p finds a standalone server by default", async (name) => {
  for (const { port } of [nodes[0]!, single]) {
    const [, hello, info, lines, setting] = await replay(port, setLibrary(name), ...REPORTS);
    expect(hello).toContain("mode\r\n$10\r\nstandalone");
    expect(info).toMatch(/redis_mode:standalone.*cluster_enabled:0/s);
    expect(lines).toBe(NO_CLUSTER);
    expect(setting).toEndWith("no");
  }
});

test.each(LIBRARIES)("the client %p finds a cluster with that preset", async (name) => {
  for (const { port } of [member, redirecting]) {
    const [, hello, info, lines, setting] = await replay(port, setLibrary(name), ...REPORTS);
    expect(hello).toContain("mode\r\n$7\r\ncluster");
    expect(info).toMatch(/redis_mode:cluster.*cluster_enabled:1/s);
    expect(lines).toContain("myself");
    expect(setting).toEndWith("yes");
  }
});

test("with --preset cluster, a node is still a sentinel", async () => {
  const [masters, info] = await replay(member.port, "SENTINEL MASTERS", "INFO server");
  expect(masters).toContain("mymaster");
  expect(info).toContain("redis_mode:sentinel");
});

test("StackExchange.Redis finds a standalone server if its user may run neither CONFIG nor INFO", async () => {
  await replay(single.port, "ACL SETUSER app on >a-long-password ~* +@all -@dangerous");
  const replies = await replay(single.port, "AUTH app a-long-password", "CONFIG GET databases", ...PROBES);
  expect(replies.map((reply) => reply.split(" ")[0]).join(" ")).toBe("+OK -NOPERM -ERR -NOPERM -NOPERM -ERR");
});

test("a program that has selected another database detects no cluster", async () => {
  for (const { port } of members) {
    // Redis Commander reads INFO, and JuiceFS looks for a state in CLUSTER INFO.
    const probes = ["INFO cluster", "CLUSTER INFO", "MULTI", "INFO cluster", "EXEC"];
    const hidden = (await replay(port, "SELECT 5", ...probes)).join();
    expect(hidden.match(/cluster_\w+:\w+/g)?.join("")).toBe("cluster_enabled:0".repeat(3));
    for (const back of ["SELECT 0", "RESET"]) {
      const shown = (await replay(port, "SELECT 5", back, ...probes)).join();
      expect(shown.match(/cluster_(enabled:1|state:)/g)).toHaveLength(3);
    }
  }
});

test("a cluster client that selects a database on each connection still finds the nodes", async () => {
  for (const { port } of members) {
    const client = new Cluster([{ host: "127.0.0.1", port }], {
      redisOptions: { db: 5 },
      clusterRetryStrategy: () => null,
    });
    try {
      await client.set("selected", "five");
      expect((await replay(port, "SELECT 5", "GET selected"))[1]).toContain("five");
    } finally {
      client.disconnect();
    }
    const [, shards, lines] = await replay(port, "SELECT 5", "CLUSTER SHARDS", "CLUSTER NODES");
    expect(shards).toContain(`:${port}`);
    expect(lines).toContain("myself");
  }
});

test("--redirect moved never hides the cluster", async () => {
  const probes = ["CLUSTER SLOTS", "CLUSTER INFO", "INFO cluster"];
  const replies = await replay(redirecting.port, "SELECT 5", ...probes);
  expect(replies.slice(-3).join()).toMatch(/:16383.*cluster_state:.*cluster_enabled:1/s);
});
