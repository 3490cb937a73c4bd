/** `Client.command` with real nodes. */
import { afterAll, afterEach, expect, test } from "bun:test";
import { VALUE_BYTES_MAX } from "../../../protocol/limits.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { keyPerShard } from "../../../test/support/server/groups.ts";
import {
  type MemoryNode,
  type MemoryNodeOptions,
  startMemoryNodes,
} from "../../../test/support/server/memory-node.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { bunTransport } from "../../env/bun-transport.ts";
import type { Connection, Transport } from "../../env/env.ts";
import { systemRandom } from "../../env/system-random.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { type ClientOptions, connect } from "../client.ts";
import { Client } from "../cluster-client.ts";

/**
 * The clients' clock counts turns of the event loop that the nodes share, so a busy machine does not make a
 * node seem silent.
 */
const clock = new VirtualClock();
const ticker = setInterval(() => clock.advance(2), 2);
afterAll(() => clearInterval(ticker));

let nodes: MemoryNode[] = [];
const clients: Client[] = [];
afterEach(async () => {
  for (const client of clients.splice(0)) client.close();
  await Promise.all(nodes.map(({ node }) => node.stop()));
});

/**
 * `network.fault` sees the bytes that the client receives. `cut` drops them with their connection; `drop`
 * only drops them; `refuse` replaces them with CLUSTERDOWN.
 */
async function start(count = 1, options: MemoryNodeOptions = {}, settings: Partial<ClientOptions> = {}) {
  nodes = await startMemoryNodes(count, options);
  const addresses = nodes.map(({ port }) => `127.0.0.1:${port}`);
  const network = {
    fault: (_text: string, _port: number): "cut" | "drop" | "refuse" | undefined => undefined,
  };
  const real = bunTransport();
  const transport: Pick<Transport, "connect"> = {
    connect: (host, port, handler) =>
      real.connect(host, port, {
        opened: (connection) => handler.opened(connection),
        closed: (connection, error) => handler.closed(connection, error),
        received: (connection: Connection, bytes) => {
          const fault = network.fault(fromUtf8(bytes), port);
          if (fault === "cut") connection.destroy();
          else if (fault === "refuse") handler.received(connection, utf8("-CLUSTERDOWN no leader\r\n"));
          else if (fault === undefined) handler.received(connection, bytes);
        },
      }),
  };
  const env = { clock, random: systemRandom(), transport };
  const client = await Client.open({ addresses, ...settings }, env);
  clients.push(client);
  const cutOnce = (reply: string): void => {
    network.fault = (text) => {
      if (!text.endsWith(reply)) return undefined;
      network.fault = () => undefined;
      return "cut";
    };
  };
  return { client, network, cutOnce, addresses };
}

const blocked = (client: Client, count: number) =>
  eventually(`${count} blocked clients`, async () =>
    (await client.command<string>(["INFO", "clients"])).includes(`blocked_clients:${count}\r`),
  );

test("replies are JavaScript values, in the order of the calls", async () => {
  const { client } = await start();
  const binary = Uint8Array.of(0, 255);
  const replies = await Promise.all([
    client.command(["HSET", "h", "__proto__", 1.5, "b", "é"]),
    client.command(["HGETALL", "h"]),
    client.command(["INCRBY", "n", 2n ** 60n]),
    client.command(["ZADD", "z", -Infinity, binary]),
    client.commandBytes(["ZRANGE", "z", 0, -1, "WITHSCORES"]),
    client.command(["GET", "missing"]),
    client.command(["EVAL", "return {1, {err='NO way'}}", 0]),
  ]);
  expect<unknown>(replies).toEqual([
    2,
    JSON.parse('{"__proto__":"1.5","b":"é"}'),
    2n ** 60n,
    1,
    [[binary, -Infinity]],
    null,
    [1, new Error("NO way")],
  ]);
});

test.each([
  [["LPUSH", "text", "v"], "WRONG_TYPE", /^WRONGTYPE /],
  [["NOSUCH"], "BAD_REQUEST", /^ERR unknown command/],
  [["multi"], "BAD_REQUEST", /MULTI needs a Redis connection/],
  [["SELECT", 1], "BAD_REQUEST", /SELECT needs/],
  [["CLIENT", "REPLY", "OFF"], "BAD_REQUEST", /CLIENT REPLY needs/],
  [["POST"], "BAD_REQUEST", /name of a Redis command/],
  [[], "BAD_REQUEST", /name of a Redis command/],
  [["GET", undefined as never], "BAD_REQUEST", /args\[1\]/],
  [["SET", "text", new Uint8Array(VALUE_BYTES_MAX + 1)], "TOO_LARGE", /each argument/],
] as const)("error %#: it disturbs no other command", async (args, code, message) => {
  const { client } = await start();
  await client.put("text", "v");
  const [error, other] = await Promise.all([
    client.command(args).catch((reason) => reason),
    client.command(["GET", "text"]),
  ]);
  expect(error).toMatchObject({ code, outcome: "notDone", message: expect.stringMatching(message) });
  expect(other).toBe("v");
});

test("commands use the keyspace and the user of the client", async () => {
  const { client, addresses } = await start();
  await client.createKeyspace("jobs");
  await client.setUser("app", ["on", ">secret", "~app:*", "+@all"]);
  const app = await connect(addresses, { user: "app", password: "secret" });
  clients.push(app);
  const jobs = await app.keyspace("jobs");
  await jobs.command(["SADD", "app:s", "m"]);
  expect([await jobs.exists("app:s"), await app.exists("app:s")]).toEqual([true, false]);
  await expect(jobs.command(["SADD", "other", "m"])).rejects.toMatchObject({ code: "DENIED" });
});

test("a blocking command outlasts the timeouts, delays no other, and can be aborted", async () => {
  const { client } = await start(1, {}, { requestTimeoutMs: 300, quietMs: 20, silenceMs: 150 });
  const controller = new AbortController();
  const aborted = client.command(["BLPOP", "q", 0], { signal: controller.signal }).catch((error) => error);
  await blocked(client, 1);
  const blockedMs = clock.nowMs();
  const popped = client.command(["BLPOP", "q", 600]);
  const closed = client.command(["BLPOP", "never", 0]).catch((error) => error);
  expect(await client.command<null>(["BLPOP", "empty", 0.4])).toBeNull();
  await eventually("the timeouts have passed", () => clock.nowMs() > blockedMs + 400);
  controller.abort();
  expect(await aborted).toMatchObject({ code: "TIMEOUT", outcome: "unknown" });
  await blocked(client, 2);
  await client.command(["RPUSH", "q", "job"]);
  expect(await popped).toEqual(["q", "job"]);
  client.close();
  expect((await closed).message).toContain("the client was closed");
});

test("after a lost reply, a read is repeated and a write is not", async () => {
  const { client, cutOnce } = await start();
  cutOnce(":7\r\n");
  await expect(client.command(["INCRBY", "n", 7])).rejects.toMatchObject({ outcome: "unknown" });
  cutOnce("\r\n7\r\n");
  expect(await client.commandBytes<Uint8Array>(["GET", "n"])).toEqual(utf8("7"));
});

test("a script is not repeated, whatever error it returns", async () => {
  const { client, addresses } = await start();
  for (const error of ["CLUSTERDOWN no", `MOVED 1 ${addresses[0]}`]) {
    const script = "redis.call('INCR', KEYS[1]) return {err = ARGV[1]}";
    await expect(client.command(["EVAL", script, 1, "n", error])).rejects.toMatchObject({
      outcome: "unknown",
    });
  }
  expect(await client.getText("n")).toBe("2");
});

test("a silent node ends a blocking command, and reads move to another node", async () => {
  const { client, network } = await start(3, {}, { quietMs: 20, silenceMs: 300 });
  const home = Number(/tcp_port:(\d+)/.exec(await client.command<string>(["INFO", "server"]))![1]);
  const waiting = client.command(["BLPOP", "q", 0]).catch((error) => error);
  await blocked(client, 1);
  network.fault = (_text, port) => (port === home ? "drop" : undefined);
  expect(await client.command<number>(["LLEN", "q"])).toBe(0);
  expect(await waiting).toMatchObject({ code: "TIMEOUT", outcome: "unknown" });
});

test("a blocking pop is repeated after a node has kept it waiting for longer than the request timeout", async () => {
  const requestTimeoutMs = 2000;
  const { client, network } = await start(1, {}, { requestTimeoutMs });
  const lateMs = clock.nowMs() + requestTimeoutMs;
  const popped = client.command(["BLPOP", "q", 0]);
  await blocked(client, 1);
  await eventually("the request timeout has passed", () => clock.nowMs() > lateMs);
  network.fault = (text) => (text.includes("first") ? "refuse" : undefined);
  await client.command(["RPUSH", "q", "first", "second"]);
  expect(await popped).toEqual(["q", "second"]);
});

test("commands follow MOVED", async () => {
  const { client } = await start(2, { shards: 4, redirect: "moved" });
  await client.command(["PING"]);
  for (const [shard, key] of keyPerShard(4).entries()) {
    await client.transferLeader(`n${1 + (shard % 2)}`, { shard });
    expect(await client.command<number>(["RPUSH", key, "v"])).toBe(1);
  }
});

test.each([true, false])(
  "a new keyspace with the name of a dropped one is separate; connected: %p",
  async (isConnected) => {
    const { client } = await start();
    await client.createKeyspace("carts");
    const dropped = await client.keyspace("carts");
    if (isConnected) await dropped.command(["RPUSH", "list", "a"]);
    await client.dropKeyspace("carts");
    await client.createKeyspace("carts");
    await expect(dropped.command(["RPUSH", "list", "b"])).rejects.toMatchObject({ outcome: "notDone" });
    const created = await client.keyspace("carts");
    expect(await created.command<number>(["RPUSH", "list", "c"])).toBe(1);
  },
);
