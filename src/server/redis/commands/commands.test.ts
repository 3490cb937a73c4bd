import { describe, expect, test } from "bun:test";
import { ERRORS, type ErrorName } from "../../../../protocol/errors.ts";
import { THIS_PROGRAM } from "../../../../protocol/feature-level.ts";
import { eventually } from "../../../../test/support/eventually.ts";
import { testSeed } from "../../../../test/support/seed.ts";
import type { MemoryNode } from "../../../../test/support/server/memory-node.ts";
import { pushableClock } from "../../../../test/support/server/pushable-clock.ts";
import { HASH_SHAPES, LIST_SHAPES, SET_SHAPES } from "../../../../test/support/server/random/collections.ts";
import { GEO_SHAPES } from "../../../../test/support/server/random/geo.ts";
import {
  conditionPipelines,
  redis8StringPipelines,
  referencePipelines,
  valkeyPipelines,
} from "../../../../test/support/server/random/newer-commands.ts";
import { SORT_SHAPES } from "../../../../test/support/server/random/sort.ts";
import { LEX_SHAPES, SORTED_SET_SHAPES } from "../../../../test/support/server/random/sorted-sets.ts";
import { producerPipelines } from "../../../../test/support/server/random/stream-options.ts";
import { streamPipelines } from "../../../../test/support/server/random/streams.ts";
import { RawClient } from "../../../../test/support/server/raw-client.ts";
import { OWN_CASES, REDIS_CASES, type TextCase } from "../../../../test/support/server/redis-cases.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { answerInAnyOrder } from "../../../../test/support/server/slow-store.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { seededRandom } from "../../../lib/prng.ts";

const start = serverPerTest();

/**
 * Sends the commands one by one, then all in one write to the emptied store, and expects exactly the given
 * replies.
 */
async function expectReplies(server: MemoryNode, cases: readonly TextCase[]): Promise<void> {
  const client = await RawClient.connect(server.port);
  for (const [command, reply] of cases) {
    client.write(`${command}\r\n`);
    expect([command, await client.expect(reply)]).toEqual([command, reply]);
  }
  using admin = await RespClient.connect(server.port);
  await admin.pipeline([["FLUSHALL"], ["SELECT", "orders"], ["FLUSHDB"]]);
  const pipelined = await RawClient.connect(server.port);
  pipelined.write(cases.map(([command]) => `${command}\r\n`).join(""));
  const all = cases.map(([, reply]) => reply).join("");
  expect(await pipelined.expect(all)).toBe(all);
  expect(client.received.length + pipelined.received.length).toBe(0);
}

describe.each([
  ["Redis' own replies", REDIS_CASES],
  ["Flotilla's own commands", OWN_CASES],
])("%s", (_what, cases) => {
  test("one by one, and all in one write", async () => expectReplies(await start(), cases));
});

test.each([
  ["Redis' own replies", REDIS_CASES],
  ["Flotilla's own commands", OWN_CASES],
])("%s: in one write to a store that answers reads in any order", async (_what, cases) => {
  const seed = testSeed("a slow store");
  const { port, handler } = await start();
  answerInAnyOrder(handler, seededRandom(seed));
  const client = await RawClient.connect(port);
  client.write(cases.map(([command]) => `${command}\r\n`).join(""));
  const expected = cases.map(([, reply]) => reply).join("");
  expect(await client.expect(expected)).toBe(expected);
});

test("every command has a case", async () => {
  const { port } = await start();
  const client = new Bun.RedisClient(`redis://127.0.0.1:${port}`);
  const all: string[] = await client.send("COMMAND", ["LIST"]);
  client.close();
  const names = all.filter((name) => !name.includes("|"));
  const cases = [...REDIS_CASES, ...OWN_CASES].map(([command]) => command.split(" ")[0]!);
  // The random commands on collections are compared with redis-server.
  const random = seededRandom(1);
  const drawn = [
    streamPipelines(),
    conditionPipelines,
    valkeyPipelines,
    redis8StringPipelines,
    referencePipelines(),
    producerPipelines(),
  ].flatMap((next) => Array.from({ length: 200 }, () => next(random)).flat());
  const compared = [
    HASH_SHAPES,
    LIST_SHAPES,
    SET_SHAPES,
    SORTED_SET_SHAPES,
    LEX_SHAPES,
    GEO_SHAPES,
    SORT_SHAPES,
    drawn,
  ].flat();
  const tested = new Set([...cases, ...compared.map(([name]) => name)].map((name) => name.toLowerCase()));
  // QUIT ends the connection, and STATUS replies with a text that changes: they have tests of their own.
  // So have the commands of search, which need a cluster: `test/node/search-*.test.ts`.
  expect(names.filter((name) => !tested.has(name) && !name.startsWith("ft."))).toEqual(["quit", "status"]);
});

test("SELECT chooses a keyspace by its name, and commands see only its keys", async () => {
  const server = await start();
  const all = "*2\r\n$1\r\n0\r\n*1\r\n$1\r\nb\r\n";
  const cases: readonly TextCase[] = [
    ["set a 1", "+OK\r\n"],
    ["select orders", "+OK\r\n"],
    ["get a", "$-1\r\n"],
    ["mset a 2 b 3", "+OK\r\n"],
    ["mget a b", "*2\r\n$1\r\n2\r\n$1\r\n3\r\n"],
    ["del a", ":1\r\n"],
    ["keys *", "*1\r\n$1\r\nb\r\n"],
    ["scan 0", all],
    ["dbsize", ":1\r\n"],
    ["incr b", ":4\r\n"],
    ["set b 5 px 100499 get", "$1\r\n4\r\n"],
    ["ttl b", ":100\r\n"],
    ["select 3", "+OK\r\n"],
    ["dbsize", ":0\r\n"],
    ["select 16", "-ERR DB index is out of range\r\n"],
    ["select -1", "-ERR DB index is out of range\r\n"],
    ["select order", "-ERR value is not an integer or out of range\r\n"],
    ["set a 6", "+OK\r\n"],
    ["select 0", "+OK\r\n"],
    ["get a", "$1\r\n1\r\n"],
    ["select 3", "+OK\r\n"],
    ["get a", "$1\r\n6\r\n"],
    ["select default", "+OK\r\n"],
    ["get a", "$1\r\n1\r\n"],
    ["select 3", "+OK\r\n"],
    ["reset", "+RESET\r\n"],
    ["get a", "$1\r\n1\r\n"],
  ];
  for (const name of ["orders", "3"]) await server.handler.createKeyspace(name);
  await expectReplies(server, cases);
});

test("SCAN returns all matching keys in steps, over several connections", async () => {
  const server = await start();
  await server.handler.putAll(57, (i) => [`k:${String(i).padStart(3, "0")}`, utf8("v")]);
  await server.handler.put("other", utf8("v"));
  const clients = [await RawClient.connect(server.port), await RawClient.connect(server.port)];
  for (const [options, expected] of [
    ["", 58],
    ["MATCH k:* COUNT 7", 57],
    ["MATCH *5 COUNT 9 TYPE string", 6],
    ["MATCH nothing*", 0],
  ] as const) {
    const seen: string[] = [];
    let cursor = "0";
    let steps = 0;
    do {
      const client = clients[steps++ % 2]!;
      client.write(`SCAN ${cursor} ${options}\r\n`);
      const reply = await client.until(() => wholeScanReply(client.received.toString()));
      client.received = Buffer.alloc(0);
      cursor = reply.cursor;
      seen.push(...reply.keys);
    } while (cursor !== "0");
    expect([options, seen.length, new Set(seen).size]).toEqual([options, expected, expected]);
    expect(steps).toBeGreaterThanOrEqual(Math.ceil(expected / 10));
  }
});

test("HELLO describes the server, and changes how null is written", async () => {
  const { port } = await start();
  const client = await RawClient.connect(port);
  client.write("CLIENT ID\r\n");
  const id = await client.take(await client.until(() => client.received.indexOf("\n") + 1 || undefined));
  const fields = (version: number): string =>
    `$6\r\nserver\r\n$5\r\nredis\r\n$7\r\nversion\r\n$5\r\n7.4.0\r\n$5\r\nproto\r\n:${version}\r\n` +
    `$2\r\nid\r\n${id}$4\r\nmode\r\n$10\r\nstandalone\r\n$4\r\nrole\r\n$6\r\nmaster\r\n$7\r\nmodules\r\n*5\r\n` +
    ["$6\r\nReJSON", "$2\r\nbf", "$10\r\ntimeseries", "$9\r\nvectorset", "$6\r\nsearch"]
      .map(
        (name) =>
          `${version === 2 ? "*8" : "%4"}\r\n$4\r\nname\r\n${name}\r\n$3\r\nver\r\n:80800\r\n$4\r\npath\r\n$0\r\n\r\n$4\r\nargs\r\n*0\r\n`,
      )
      .join("");
  for (const [command, reply] of [
    ["HELLO", `*14\r\n${fields(2)}`],
    ["HELLO 3 AUTH default secret SETNAME me", `%7\r\n${fields(3)}`],
    ["CLIENT GETNAME", "$2\r\nme\r\n"],
    ["GET none", "_\r\n"],
    ["MGET none none", "*2\r\n_\r\n_\r\n"],
    ["CONFIG GET save", "%1\r\n$4\r\nsave\r\n$0\r\n\r\n"],
    ["HELLO", `%7\r\n${fields(3)}`],
    ["HELLO 2", `*14\r\n${fields(2)}`],
    ["GET none", "$-1\r\n"],
    ["HELLO 3", `%7\r\n${fields(3)}`],
    ["RESET", "+RESET\r\n"],
    ["GET none", "$-1\r\n"],
    ["CLIENT GETNAME", "$-1\r\n"],
  ] as const) {
    client.write(`${command}\r\n`);
    expect([command, await client.expect(reply)]).toEqual([command, reply]);
  }
});

test("INFO returns the requested sections", async () => {
  const { port } = await start();
  const client = await RawClient.connect(port);
  client.write("INFO\r\n");
  await client.until(() => client.received.toString().includes("# Keyspace"));
  const text = client.received.toString();
  expect(text).toMatch(/uptime_in_seconds:\d+\r\n.*used_memory_rss_human:\d+\.\d\d[MG]\r\n/s);
  for (const line of [
    "redis_version:7.4.0",
    "redis_mode:standalone",
    `tcp_port:${port}`,
    `flotilla_version:${THIS_PROGRAM.version}`,
    `flotilla_feature_level:${THIS_PROGRAM.featureLevel}`,
    "flotilla_node:n1",
    "connected_clients:1",
    "loading:0",
    "total_commands_processed:0",
    "role:master",
    "flotilla_shards_led:1",
    "cluster_enabled:0",
  ]) {
    expect(text).toContain(`${line}\r\n`);
  }
  client.received = Buffer.alloc(0);
  client.write("INFO cluster REPLICATION\r\n");
  await client.until(() => client.received.toString().includes("cluster_enabled"));
  expect(client.received.toString()).not.toContain("# Server");
  expect(client.received.toString()).toContain("# Replication");
});

test("INFO counts the keys of each database, and those that expire", async () => {
  const { port, handler } = await start();
  for (const name of ["7", "orders"]) await handler.createKeyspace(name);
  const client = new Bun.RedisClient(`redis://127.0.0.1:${port}`);
  try {
    await handler.putAll(1_000, (i) => [`k${i}`, utf8("v")]);
    await eventually("the keys are counted", async () => {
      const found = await client.send("INFO", ["keyspace"]);
      return found === "# Keyspace\r\ndb0:keys=1000,expires=0,avg_ttl=0,subexpiry=0\r\n" || undefined;
    });
    await client.send("FLUSHDB", []);
    await client.set("a", "1");
    await client.set("b", "1", "EX", 100);
    await client.send("SELECT", ["7"]);
    await client.set("c", "1");
    const text = await eventually("the keys are counted again", async () => {
      const found = String(await client.send("INFO", ["keyspace"]));
      return found.includes("db7") ? found : undefined;
    });
    expect(text).toMatch(
      /^# Keyspace\r\ndb0:keys=2,expires=1,avg_ttl=\d{5,6},subexpiry=0\r\ndb7:keys=1,expires=0,avg_ttl=0,subexpiry=0\r\n$/,
    );
  } finally {
    client.close();
  }
});

test("INFO counts expiring keys of any type, and estimates them whatever the order of many keys", async () => {
  const { port } = await start();
  using client = await RespClient.connect(port);
  const expiresAfter = async (commands: string[][]): Promise<number> => {
    await client.pipeline([["SELECT", "1"], ["FLUSHDB"], ...commands]);
    const info = new Bun.RedisClient(`redis://127.0.0.1:${port}`);
    try {
      const keys = new Set(commands.map(([, key]) => key)).size;
      const counts = new RegExp(`db1:keys=${keys},expires=(\\d+)`);
      const found = await eventually(
        "the keys are counted",
        async () => counts.exec(await info.send("INFO", ["keyspace"])) ?? undefined,
      );
      return Number(found[1]);
    } finally {
      info.close();
    }
  };
  const few = [
    "SET string v EX 100",
    "RPUSH list v",
    "EXPIRE list 100",
    "HSET hash f v",
    "EXPIRE hash 100",
    "HSET fields f v",
    "HEXPIRE fields 100 FIELDS 1 f",
  ];
  expect(await expiresAfter(few.map((line) => line.split(" ")))).toBe(3);
  const alternating = Array.from({ length: 200 }, (_, user) => [
    ["SET", `${1000 + user}:name`, "v"],
    ["SET", `${1000 + user}:session`, "v", "EX", "100"],
  ]);
  expect(await expiresAfter(alternating.flat())).toBeWithin(170, 230);
});

test("STATUS shows nodes and shards", async () => {
  const { port } = await start();
  const client = await RawClient.connect(port);
  client.write("STATUS\r\n");
  await client.until(() => client.received.toString().includes("shard  leader"));
  expect(client.received.toString()).toContain("100 % of the key space is available");
  expect(client.received.toString()).toContain(`n1    127.0.0.1:${port}  alive  seen 0 ms ago`);
});

test("CLIENT LIST and CLIENT INFO describe connections", async () => {
  const clock = pushableClock();
  const { port } = await start({}, { clock });
  const first = await RawClient.connect(port);
  first.write("CLIENT SETNAME first\r\n");
  await first.expect("+OK\r\n");
  const second = await RawClient.connect(port);
  second.write("HELLO 3 SETNAME second\r\nCLIENT SETINFO lib-name mine\r\n");
  await second.until(() => second.received.toString().endsWith("+OK\r\n"));
  first.write("CLIENT LIST\r\n");
  await first.until(() => first.received.toString().includes("\n\r\n"));
  const lines = first.received
    .toString()
    .split("\n")
    .filter((line) => line.startsWith("id="));
  expect(lines[0]).toMatch(
    /^id=\d+ addr=127\.0\.0\.1:\d+ name=first age=0 idle=0 .*cmd=client\|list .*resp=2 /,
  );
  expect(lines[1]).toMatch(/^id=\d+ addr=127\.0\.0\.1:\d+ name=second .*resp=3 lib-name=mine/);
  first.received = Buffer.alloc(0);
  clock.push(5_000);
  first.write(`CLIENT LIST ID ${/\d+/.exec(lines[1]!)![0]} 17\r\n`);
  await first.until(() => first.received.toString().includes("\n\r\n"));
  expect(first.received.toString()).not.toContain("name=first");
  expect(first.received.toString()).toContain("age=5 idle=5 ");
  first.received = Buffer.alloc(0);
  first.write("CLIENT INFO\r\n");
  await first.until(() => first.received.toString().includes("\n\r\n"));
  expect(first.received.toString()).toContain("age=5 idle=0 ");
});

test("COMMAND lists every command with its arity, flags and keys", async () => {
  const { port } = await start();
  const client = await RawClient.connect(port);
  client.write("COMMAND INFO get nope\r\n");
  const get =
    "*10\r\n$3\r\nget\r\n:2\r\n*2\r\n+readonly\r\n+fast\r\n:1\r\n:1\r\n:1\r\n" +
    "*3\r\n+@read\r\n+@string\r\n+@fast\r\n*0\r\n*1\r\n";
  expect(await client.expect(`*2\r\n${get}`)).toBe(`*2\r\n${get}`);
  await client.until(() => client.received.toString().endsWith("$5\r\nlimit\r\n:0\r\n*0\r\n$-1\r\n"));
  client.received = Buffer.alloc(0);
  client.write("COMMAND COUNT\r\n");
  await client.until(() => client.received.toString().endsWith("\r\n"));
  const count = client.received.toString().slice(1, -2);
  expect(Number(count)).toBeGreaterThan(30);
  client.received = Buffer.alloc(0);
  client.write("COMMAND\r\nPING\r\n");
  await client.until(() => client.received.toString().endsWith("+PONG\r\n"));
  expect(client.received.toString()).toStartWith(`*${count}\r\n*10\r\n`);
});

test("COMMAND DOCS documents every command, its arguments and subcommands", async () => {
  const { port } = await start();
  const client = new Bun.RedisClient(`redis://127.0.0.1:${port}`);
  try {
    const docs = await client.send("COMMAND", ["DOCS"]);
    expect(Object.keys(docs)).toHaveLength(await client.send("COMMAND", ["COUNT"]));
    expect(docs.client.subcommands["client|setname"]).toEqual({
      summary: "Names the connection.",
      group: "connection",
      arguments: [{ name: "connection-name", type: "string" }],
    });
    expect(docs.getset.arguments).toEqual([
      { name: "key", type: "key", key_spec_index: 0 },
      { name: "value", type: "string" },
    ]);
  } finally {
    client.close();
  }
});

test("every error of the node has its code", async () => {
  const server = await start({}, { redisOutage: "errors" });
  const client = await RawClient.connect(server.port);
  const words: Partial<Record<ErrorName, string>> = {
    NOT_LEADER: "CLUSTERDOWN why",
    UNAVAILABLE: "CLUSTERDOWN why",
    SHUTTING_DOWN: "CLUSTERDOWN why",
    TIMEOUT: "TIMEOUT why",
    OVERLOADED: "TRYAGAIN why",
    KEYSPACE_FULL: "OOM command not allowed when used memory > 'maxmemory': why",
    READ_ONLY: "MISCONF why",
    READ_ONLY_COPY: "READONLY You can't write against a read only replica: why",
    RESTORING: "LOADING why",
    UNAUTHENTICATED: "NOAUTH why",
    DENIED: "NOPERM why",
    CROSS_SHARD:
      "CROSSSLOT Keys in request don't hash to the same slot; keys of several shards need --redirect forward. " +
      "Give them a common {hash tag}, or use a database from 1 to 15 (redis://host:port/1)",
    BLOCKED: "CLUSTERDOWN blocked: why",
    NOT_AN_INTEGER: "ERR value is not an integer or out of range",
    WRONG_TYPE: "WRONGTYPE Operation against a key holding the wrong kind of value",
  };
  for (const error of Object.keys(ERRORS) as ErrorName[]) {
    server.handler.answer = { kind: "error", error, message: "why", leader: undefined };
    for (const command of ["GET a", "SET a 1", "INCR a", "MGET a b", "MSET a 1 b 2", "SCAN 0", "DBSIZE"]) {
      const reply = `-${words[error] ?? "ERR why"}\r\n`;
      client.write(`${command}\r\n`);
      expect([error, command, await client.expect(reply)]).toEqual([error, command, reply]);
    }
  }
});

test("a command on more keys than the limit of requests in flight sends them in rounds", async () => {
  const server = await start({ requestsInFlightMax: 8 });
  const client = await RawClient.connect(server.port);
  const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);
  client.write(`MSET ${keys.map((key) => `${key} ${key}`).join(" ")}\r\nMGET ${keys.join(" ")}\r\n`);
  const reply = `+OK\r\n*100\r\n${keys.map((key) => `$${key.length}\r\n${key}\r\n`).join("")}`;
  expect(await client.expect(reply)).toBe(reply);
});

/**
 * The cursor and the keys in a reply to SCAN; `undefined` until it is complete. The keys must not contain
 * line breaks.
 */
function wholeScanReply(text: string): { cursor: string; keys: string[] } | undefined {
  const lines = text.split("\r\n");
  const count = Number(lines[3]?.slice(1));
  if (!text.endsWith("\r\n") || !(lines.length >= 4 + 2 * count + 1)) return undefined;
  return { cursor: lines[2]!, keys: Array.from({ length: count }, (_, i) => lines[5 + 2 * i]!) };
}
