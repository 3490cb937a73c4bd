/** RANDOMKEY chooses about evenly, wherever the keys are stored and however they are named. */
import { afterEach, expect, test } from "bun:test";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const DRAWS = 600;

let nodes: MemoryNode[] = [];
afterEach(() => Promise.all(nodes.map(({ node }) => node.stop())));

async function start(count: number, database: string, options: MemoryNodeOptions = {}): Promise<RespClient> {
  nodes = await startMemoryNodes(count, { shards: 64, groups: 1, ...options });
  const client = await RespClient.connect(nodes.at(-1)!.port);
  expect(await client.call("SELECT", database)).toBe("+OK");
  return client;
}

async function load(client: RespClient, prefix: string, count: number, valueBytes = 1): Promise<void> {
  for (let first = 0; first < count; first += 500) {
    const pairs = Array.from({ length: 500 }, (_, i) => [`${prefix}${first + i}`, "v".repeat(valueBytes)]);
    expect(await client.call("MSET", ...pairs.flat())).toBe("+OK");
  }
}

const compact = () => Promise.all(nodes.map(({ node }) => node.components!.engine.compact()));

/**
 * Expects that about half of the draws begin with `a`, and that most are different. By chance alone, the
 * share varies by 0.02.
 */
async function expectHalves(client: RespClient, ...command: string[]): Promise<void> {
  const keys: string[] = [];
  for (let i = 0; i < DRAWS; i++) keys.push((await client.call(...command)).split("\r\n")[1]!);
  const share = keys.filter((key) => key.startsWith("a")).length / DRAWS;
  expect(share).toBeWithin(0.3, 0.7);
  expect(new Set(keys).size).toBeGreaterThan(0.8 * DRAWS);
}

test.each(["0", "1"])("in the memtable and in tables of database %s", async (database) => {
  using client = await start(1, database);
  await load(client, "a:", 40_000);
  await load(client, "z:", 40_000);
  await expectHalves(client, "RANDOMKEY");
  await compact();
  await expectHalves(client, "RANDOMKEY");
});

test("long values do not make their keys more likely", async () => {
  using client = await start(1, "1");
  await load(client, "a:", 20_000);
  await load(client, "z:", 20_000, 500);
  await compact();
  await expectHalves(client, "RANDOMKEY");
});

test("a key that is often overwritten does not make its neighbors more likely", async () => {
  using client = await start(1, "1");
  await load(client, "a:", 5000);
  await load(client, "z:", 5000);
  for (let i = 0; i < 100; i++)
    await client.pipeline(Array.from({ length: 400 }, (_, n) => ["SET", "z", `${n}`.repeat(1 + (n % 9))]));
  await expectHalves(client, "RANDOMKEY");
});

test("keys with one hash tag are as likely as others, in several groups and through any node", async () => {
  using client = await start(3, "0", { shards: 16, groups: 4 });
  await load(client, "a{tag}:", 5000);
  await load(client, "z:", 5000);
  await expectHalves(client, "RANDOMKEY");
});

test.each(["EVAL", "EVAL_RO"])("%s chooses evenly, also with a hash tag", async (command) => {
  using client = await start(1, "0");
  await load(client, "a{tag}:", 15_000);
  await load(client, "z:", 15_000);
  await expectHalves(client, command, "return redis.call('randomkey')", "0");
});

test("every key of a small database in a table can be chosen", async () => {
  using client = await start(1, "0");
  await client.pipeline(Array.from({ length: 20 }, (_, i) => ["SET", `k${i}`, "v"]));
  await compact();
  expect(new Set(await client.pipeline(Array.from({ length: DRAWS }, () => ["RANDOMKEY"]))).size).toBe(20);
});

test("a small database beside a busy one does not prefer its older keys", async () => {
  using client = await start(1, "0");
  await client.call("SET", "old", "v");
  await compact();
  await client.pipeline([...Array.from({ length: 9 }, (_, i) => ["SET", `new${i}`, "v"]), ["SELECT", "1"]]);
  await load(client, "busy:", 30_000);
  await client.call("SELECT", "0");
  const replies = await client.pipeline(Array.from({ length: DRAWS }, () => ["RANDOMKEY"]));
  expect(replies.filter((reply) => reply.endsWith("old")).length).toBeLessThan(DRAWS / 2);
});

test("a table of overwritten tombstones does not count as fewer than no keys", async () => {
  using client = await start(2, "1");
  const keys = Array.from({ length: 5000 }, (_, i) => `k${i}`);
  const engines = nodes.map(({ node }) => node.components!.engine);
  using snapshots = new DisposableStack();
  for (const _ of [1, 2]) {
    await load(client, "k", keys.length);
    await client.call("DEL", ...keys);
    // The snapshots keep every version in the next table.
    for (const engine of engines) snapshots.use(engine.snapshot());
  }
  await client.call("SET", "live", "v");
  await Promise.all(engines.map((engine) => engine.flush()));
  for (const { port } of nodes) {
    using each = await RespClient.connect(port);
    expect(await each.pipeline([["SELECT", "1"], ["RANDOMKEY"]])).toEqual(["+OK", "$4\r\nlive"]);
  }
});

test("a script finds a key in several groups", async () => {
  using client = await start(1, "0", { shards: 4, groups: 4 });
  await load(client, "a:", 20_000);
  expect(await client.call("EVAL", "return redis.call('randomkey')", "0")).toMatch(/\r\na:\d+$/);
});
