/** Commands in MULTI and in scripts, through a node that does not lead their database. */
import { afterAll, beforeAll, beforeEach, expect, test } from "bun:test";
import { shardOfSlot, slotOfKeyspace } from "../../../protocol/slots.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { type MemoryNode, startMemoryNodes } from "../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { utf8 } from "../../lib/bytes.ts";
import { scriptOf } from "../lua/script.ts";

const SHARDS = 2;
let nodes: MemoryNode[];
let node: MemoryNode;
let client: RespClient;
let database = 0;

beforeAll(async () => {
  nodes = await startMemoryNodes(3, { shards: SHARDS, timings: {} });
  const { handler, port } = nodes[0]!;
  using setup = await RespClient.connect(port);
  // A cursor of shard 0 would be right by accident.
  let shard = 0;
  while (shard === 0) {
    expect(await setup.call("SELECT", `${++database}`)).toBe("+OK");
    const { keyspaces } = await handler.send(
      { kind: "listKeyspaces", consistency: "linearizable", forwarded: false },
      "keyspaces",
    );
    shard = shardOfSlot(slotOfKeyspace(keyspaces.find(({ name }) => name === `${database}`)!.id), SHARDS);
  }
  node = nodes[(await handler.ownTopology()).shards[shard]!.leader === "n1" ? 1 : 0]!;
  client = await RespClient.connect(node.port);
});
beforeEach(async () => {
  expect(await client.pipeline([["SELECT", `${database}`], ["FLUSHDB"]])).toEqual(["+OK", "+OK"]);
});
afterAll(async () => {
  client.raw.close();
  await Promise.all(nodes.map((started) => started.node.stop()));
});

const evaluate = (script: string, ...argv: string[]): Promise<string> =>
  client.call("EVAL", script, "0", ...argv);

async function multi(...commands: string[]): Promise<string> {
  return (await client.pipeline(["MULTI", ...commands, "EXEC"].map((text) => text.split(" ")))).at(-1)!;
}

test("many small edits of a long value fit into one transaction", async () => {
  await client.call("SETRANGE", "bits", "999999", "\0");
  expect(await multi(...Array.from({ length: 30 }, (_, i) => `SETBIT bits ${i * 1000} 1`))).toBe(
    `*30${"\r\n:0".repeat(30)}`,
  );
  expect(await client.call("BITCOUNT", "bits")).toBe(":30");
  await evaluate("for i = 1, 1000 do redis.call('append', 'text', ('%50d'):format(i)) end");
  const text = Array.from({ length: 1000 }, (_, i) => `${i + 1}`.padStart(50)).join("");
  expect(await client.call("GET", "text")).toBe(`$50000\r\n${text}`);
});

test.each(["SETBIT k 9 1", "APPEND k x", "SETRANGE k 5 x", "BITFIELD k SET u8 0 1 INCRBY u8 #900000 1"])(
  "%s logs only its change",
  async (command) => {
    // A forwarded reply may arrive before this node has logged the write, but not before a majority has.
    const logBytes = async (): Promise<number> => {
      const all = await Promise.all(
        nodes.map(({ handler }) => handler.send({ kind: "status", scope: "node" }, "nodeStatus")),
      );
      return Math.max(...all.map(({ status }) => status.storage.logBytes));
    };
    const before = await logBytes();
    await client.call("SETRANGE", "k", "999999", "x");
    expect(await client.call(...command.split(" "))).toMatch(/^[:*]/);
    expect((await logBytes()) - before).toBeWithin(1, 10_000);
  },
);

test("commands may name the current database, but no other", async () => {
  expect(await multi(`SELECT ${database}`, "SET a 1", `COPY a b DB ${database}`, "INCR b")).toBe(
    "*4\r\n+OK\r\n+OK\r\n:1\r\n:2",
  );
  expect(await evaluate(`return redis.call('select', ${database})`)).toBe("+OK");
  expect(await multi("SELECT 0", "SET c 1")).toStartWith("-EXECABORT");
  expect(await evaluate("redis.call('select', 0) redis.call('set', 'c', 1)")).toContain("not supported");
  expect(await multi("COPY a c DB 0")).toContain("not supported");
  expect(await client.call("EXISTS", "c")).toBe(":0");
});

test("INFO and SCRIPT LOAD work in a transaction, and INFO in a script", async () => {
  const { sha } = scriptOf(utf8("return(7)"));
  expect(await multi("SCRIPT LOAD return(7)", `EVALSHA ${sha} 0`)).toBe(`*2\r\n$40\r\n${sha}\r\n:7`);
  expect(await client.call("EVALSHA", sha, "0")).toBe(":7");
  expect(await multi("SET a 1", "INFO memory")).toContain("used_memory:");
  expect(await evaluate("return redis.call('info'):match('loading:(%d)')")).toBe("$1\r\n0");
});

test("MONITOR and the command statistics include nested commands once", async () => {
  using monitor = await RespClient.connect(node.port);
  await monitor.call("MONITOR", "COMMAND", "decr*");
  await multi("DECR n", "DECRBY n x");
  await evaluate("redis.call('decr', 'n')");
  expect(await monitor.next()).toMatch(/ 127\.0\.0\.1:\d+\] "DECR" "n"$/);
  expect(await monitor.next()).toEndWith('"DECRBY" "n" "x"');
  expect(await monitor.next()).toEndWith(`[${database} lua] "decr" "n"`);
  const total = (name: string, field: "calls" | "failed"): number =>
    nodes.reduce((sum, { server }) => sum + (new Map(server.commandCounts).get(name)?.[field] ?? 0), 0);
  expect([total("decr", "calls"), total("decr", "failed"), total("decrby", "failed")]).toEqual([2, 0, 1]);
});

test("a scan continues across scripts and plain commands", async () => {
  await client.call("MSET", ..."a1b1c1d1e1f1g1");
  let cursor = "0";
  let found = "";
  for (let i = 0; i < 4; i++) {
    const scan = ["SCAN", cursor, "COUNT", "2"];
    const reply = await (i % 2 === 0
      ? evaluate("return redis.call(unpack(ARGV))", ...scan)
      : client.call(...scan));
    cursor = reply.split("\r\n")[2]!;
    found += reply.replace(/[^a-g]/g, "");
  }
  expect([found, cursor]).toEqual(["abcdefg", "0"]);
});

test("a script that has caught the error for a key of another group leaves no trace of that run", async () => {
  await client.call("SELECT", "0");
  for (const { port } of nodes) {
    using admin = await RespClient.connect(port);
    await admin.call("CONFIG", "RESETSTAT");
  }
  const script =
    "redis.call('incr', KEYS[1]); return {redis.pcall('set', 'b', 'x'), redis.call('get', KEYS[1])}";
  expect(await client.call("EVAL", script, "1", "{a}runs")).toBe("*2\r\n+OK\r\n$1\r\n1");
  const counts = await Promise.all(
    nodes.map(async ({ port }) => {
      using asker = await RespClient.connect(port);
      return Number(/cmdstat_incr:calls=(\d+)/.exec(await asker.call("INFO", "commandstats"))?.[1] ?? 0);
    }),
  );
  expect(counts.reduce((sum, count) => sum + count)).toBe(1);
});

test("MGET within a shard never sees part of a write", async () => {
  using writer = await RespClient.connect(nodes[2]!.port);
  await writer.call("SELECT", `${database}`);
  const { handler } = node;
  const held: NonNullable<typeof handler.held> = [];
  handler.held = held;
  const reply = client.call("MGET", "a", "b");
  await eventually("MGET is sent", async () => held.find(({ request }) => "key" in request));
  handler.held = undefined;
  for (const [i, request] of held.entries()) {
    await writer.call("MSET", "a", `${i}`, "b", `${i}`);
    handler.release(request);
    await writer.call("INCR", "other");
  }
  expect(await reply).toMatch(/^\*2(\r\n\$1\r\n\d)\1$/);
});

test("MGET returns more than fits into a message between nodes", async () => {
  await client.call("SETRANGE", "k", "999999", "x");
  const reply = await client.call("MGET", ...Array<string>(22).fill("k"));
  expect([reply.slice(0, 13), reply.length]).toEqual(["*22\r\n$1000000", 3 + 22 * 1_000_012]);
});
