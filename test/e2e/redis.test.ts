/** Redis clients on any node of a cluster, with any command, without knowledge of the cluster. */

import { expect, test } from "bun:test";
import { RedisClient } from "bun";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { entryTo } from "../support/entry-ports.ts";
import { eventually } from "../support/eventually.ts";
import { HANGING_WAIT_MS } from "../support/hang-limit.ts";
import { keyOfEachShard } from "../support/keys.ts";
import { RawConnection } from "../support/raw-connection.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const SHARDS = 8;
const cluster = sharedCluster({ shards: SHARDS });

/** Checks the reply to `command` on a new connection. It must have exactly the length of `expected`. */
async function expectReply(port: number, command: string, expected: string): Promise<void> {
  const connection = await RawConnection.open(port);
  connection.send(utf8(command));
  expect(fromUtf8(await connection.untilReceived(expected.length))).toBe(expected);
  connection.close();
}

/** Encodes a command like a Redis client. */
function command(...args: string[]): string {
  return `*${args.length}\r\n${args.map((arg) => `$${Buffer.byteLength(arg)}\r\n${arg}\r\n`).join("")}`;
}

test("Bun's RedisClient", async () => {
  await using entry = await entryTo(cluster().nodes);
  for (const [i, port] of entry.ports.entries()) {
    const client = new RedisClient(`redis://127.0.0.1:${port}`);
    const own = (key: string): string => `${i}:${key}`;
    await client.set(own("a"), "1");
    expect(await client.get(own("a"))).toBe("1");
    expect(await client.get(own("none"))).toBeNull();
    expect(await client.incr(own("a"))).toBe(2);
    expect(await client.incr(own("counter"))).toBe(1);
    expect(await client.exists(own("a"))).toBe(true);
    await client.set(own("b"), "ä\r\n\0");
    expect(await client.mget(own("a"), own("none"), own("b"))).toEqual(["2", null, "ä\r\n\0"]);
    expect(await client.del(own("a"), own("b"), own("none"))).toBe(2);
    expect(await client.exists(own("a"))).toBe(false);
    await expect(client.send("NOSUCH", [])).rejects.toThrow("unknown command");
    await client.set(own("text"), "abc");
    await expect(client.incr(own("text"))).rejects.toThrow("not an integer");
    client.close();
  }
});

test("the name of a database selects the keyspace with that name", async () => {
  const { nodes } = cluster();
  const admin = await cluster().connect();
  await admin.createKeyspace("7");
  const client = new RedisClient(`redis://${nodes[1]!.address}/7`);
  await client.set("db", "seven");
  expect(await client.get("db")).toBe("seven");
  expect(await (await admin.keyspace("7")).getText("db")).toBe("seven");
  expect(await admin.get("db")).toBeUndefined();
  client.close();
  const lost = new RedisClient(`redis://${nodes[0]!.address}/16`, { autoReconnect: false });
  await expect(lost.get("db")).rejects.toThrow();
  lost.close();
  await admin.dropKeyspace("7");
});

test("the first SELECT creates a database whose keys can be written together", async () => {
  const { nodes } = cluster();
  const entries = keyOfEachShard(SHARDS, "together").map((key) => [key, "1"] as const);
  const clients = nodes.map((node) => new RedisClient(`redis://${node.address}/8`));
  await Promise.all(clients.map((client, i) => client.set(`${i}`, "first")));
  const admin = await cluster().connect();
  const database = await admin.keyspace("8");
  await database.batch(entries, { atomic: true });
  expect(await admin.listKeyspaces()).toContainEqual(expect.objectContaining({ name: "8", colocated: true }));
  expect(await clients[2]!.dbsize()).toBe(nodes.length + SHARDS);
  await clients[0]!.send("FLUSHDB", []);
  expect(await clients[1]!.dbsize()).toBe(0);
  for (const client of clients) client.close();
});

test("a value written through one node is readable through every node", async () => {
  const keys = keyOfEachShard(SHARDS, "forward");
  for (const key of keys) {
    for (const [index, writer] of cluster().nodes.entries()) {
      const value = `by ${writer.id}`;
      await expectReply(writer.port, command("SET", key, value), "+OK\r\n");
      const reader = cluster().nodes[(index + 1) % cluster().nodes.length]!;
      await expectReply(reader.port, command("GET", key), `$${value.length}\r\n${value}\r\n`);
    }
  }
});

test("replies of a pipeline keep the order of its commands, also when other nodes execute some", async () => {
  const keys = keyOfEachShard(SHARDS, "pipeline");
  const rounds = 50;
  let sent = "";
  let expected = "";
  for (let round = 0; round < rounds; round++) {
    for (const key of keys) {
      const value = `${key}/${round}`;
      sent += command("SET", key, value) + command("GET", key) + command("INCR", `${key}:n`);
      expected += `+OK\r\n$${value.length}\r\n${value}\r\n:${round + 1}\r\n`;
    }
    sent += command("PING") + command("GET", "nothing here") + command("NOSUCH");
    expected += "+PONG\r\n$-1\r\n-ERR unknown command 'NOSUCH', with args beginning with: \r\n";
  }
  await expectReply(cluster().nodes[1]!.port, sent, expected);
});

test("a message published on any node reaches the subscribers on all nodes, in order", async () => {
  const { nodes } = cluster();
  await using entry = await entryTo(nodes);
  const subscribers = entry.ports.map((port) => new Redis({ port }));
  const publishers = entry.ports.map((port) => createClient({ url: `redis://127.0.0.1:${port}` }));
  try {
    const received = subscribers.map(() => [] as string[]);
    for (const [i, subscriber] of subscribers.entries()) {
      subscriber.on("message", (channel, message) => received[i]!.push(`${channel} ${message}`));
      await subscriber.subscribe("news");
    }
    await Promise.all(publishers.map((publisher) => publisher.connect()));
    for (const [i, publisher] of publishers.entries()) {
      const messages = Array.from({ length: 100 }, (_, j) => `${i}/${j}`);
      const counts = await Promise.all(messages.map((message) => publisher.publish("news", message)));
      expect(new Set(counts)).toEqual(new Set([nodes.length]));
      expect(await publisher.pubSubNumSub("news")).toEqual({ news: nodes.length });
    }
    const sent = nodes.flatMap((_, i) => Array.from({ length: 100 }, (__, j) => `news ${i}/${j}`));
    await eventually("all messages have come", () =>
      received.every((messages) => messages.length >= sent.length),
    );
    for (const messages of received) expect(messages).toEqual(sent);
  } finally {
    for (const subscriber of subscribers) subscriber.disconnect();
    for (const publisher of publishers) publisher.destroy();
  }
});

test("MONITOR shows the commands of clients on all nodes", async () => {
  const { nodes } = cluster();
  await using entry = await entryTo(nodes);
  const clients = entry.ports.map((port) => new Redis({ port }));
  const monitor = await clients[0]!.monitor();
  try {
    const seen = new Set<string>();
    monitor.on("monitor", (_time: string, args: string[]) => seen.add(args.join(" ")));
    for (const [i, client] of clients.entries()) await client.get(`watched:${i}`);
    await eventually("the monitor has shown them", () =>
      clients.every((_, i) => seen.has(`get watched:${i}`)),
    );
  } finally {
    monitor.disconnect();
    for (const client of clients) client.disconnect();
  }
});

test("MONITOR shows no command before its reply", async () => {
  const { port } = cluster().nodes[0]!;
  using other = await RespClient.connect(port);
  for (let attempt = 0; attempt < 10; attempt++) {
    using monitor = await RespClient.connect(port);
    const [reply] = await Promise.all([monitor.call("MONITOR"), other.call("GET", "k")]);
    expect(reply).toBe("+OK");
  }
});

test("inline commands and both protocol versions", async () => {
  const { port } = cluster().nodes[2]!;
  await expectReply(port, "PING\r\n", "+PONG\r\n");
  await expectReply(port, "SET inline yes\r\nGET inline\r\n", "+OK\r\n$3\r\nyes\r\n");
  await expectReply(port, command("GET", "none"), "$-1\r\n");
  const connection = await RawConnection.open(port);
  connection.send(utf8(command("HELLO", "3") + command("GET", "none")));
  let text = "";
  while (!text.endsWith("_\r\n")) text = fromUtf8(await connection.untilReceived(text.length + 1));
  expect(text).toStartWith("%7\r\n");
  connection.close();
});

/** The output of a tool. Fails if it does not exit with 0 or takes too long. */
async function run(...args: string[]): Promise<string> {
  const child = Bun.spawn(args, {
    stdout: "pipe",
    stderr: "pipe",
    stdin: "ignore",
    timeout: HANGING_WAIT_MS,
  });
  const [output, errors, code] = await Promise.all([child.stdout.text(), child.stderr.text(), child.exited]);
  if (code !== 0) throw new Error(`${args.join(" ")} exited with ${code}: ${output}${errors}`);
  return output;
}

const redisCli = Bun.which("redis-cli");
console.log(`redis: redis-cli ${redisCli === null ? "is missing, its test does not run" : `is ${redisCli}`}`);
test.skipIf(redisCli === null)("redis-cli", async () => {
  await using entry = await entryTo(cluster().nodes);
  const cli = (...args: string[]): Promise<string> => run(redisCli!, "-p", String(entry.ports[0]), ...args);
  expect(await cli("SET", "cli", "value")).toBe("OK\n");
  expect(await cli("GET", "cli")).toBe("value\n");
  expect(await cli("-3", "GET", "cli")).toBe("value\n");
  expect(await cli("INCRBY", "cli:n", "41")).toBe("41\n");
  expect(await cli("EXISTS", "cli", "cli:n", "no")).toBe("2\n");
  expect(await cli("DEL", "cli")).toBe("1\n");
  expect(await cli("GET", "cli")).toBe("\n");
  expect(await cli("INFO")).toContain("redis_version:");
  expect(await cli("NOSUCH")).toContain("ERR unknown command 'NOSUCH'");
});

const redisBenchmark = Bun.which("redis-benchmark");
console.log(
  `redis: redis-benchmark ${redisBenchmark === null ? "is missing, its test does not run" : `is ${redisBenchmark}`}`,
);
test.skipIf(redisBenchmark === null)("redis-benchmark -t set,get", async () => {
  await using entry = await entryTo(cluster().nodes);
  const port = String(entry.ports[0]);
  const output = await run(
    redisBenchmark!,
    "-p",
    port,
    "-t",
    "set,get",
    "-n",
    "2000",
    "-c",
    "20",
    "-P",
    "4",
    "--csv",
  );
  const rows = output
    .trim()
    .split("\n")
    .filter((line) => /^"(SET|GET)"/.test(line));
  console.log(`redis-benchmark: ${rows.join("; ")}`);
  expect(rows).toHaveLength(2);
  expect(output).not.toContain("ERR");
});
