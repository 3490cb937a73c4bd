/** Keyspaces with a size limit refuse or evict, and never harm their neighbors. */

import { afterEach, expect, spyOn, test } from "bun:test";
import { groupId } from "../../protocol/ids.ts";
import { type Client, connect } from "../../src/client/client.ts";
import { cli } from "../support/cli.ts";
import { eventually } from "../support/eventually.ts";
import { laneTimeouts } from "../support/lanes.ts";
import { codeOf } from "../support/outcome.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const LIMIT = 1024 * 1024;
const VALUE = "v".repeat(1000);
const OOM = "-OOM command not allowed when used memory > 'maxmemory'";

let nodes: MemoryNode[] = [];
let admin: Client;
const clients: RespClient[] = [];
afterEach(async () => {
  admin.close();
  for (const client of clients.splice(0)) client.raw.close();
  await Promise.all(nodes.map(({ node }) => node.stop()));
});

async function start(count = 1, options: MemoryNodeOptions = {}): Promise<void> {
  nodes = await startMemoryNodes(count, {
    shards: 16,
    groups: 1,
    engine: { memtableBytes: 512 * 1024 },
    ...options,
  });
  admin = await connect({ addresses: addresses(), ...laneTimeouts().client });
}

const addresses = () => nodes.map(({ port }) => `127.0.0.1:${port}`);
const flotilla = (...args: string[]) => cli(addresses(), ...args);
const usageOf = async (name: string) => (await admin.keyspaceUsage()).find((usage) => usage.name === name)!;

async function database(name: string, node = nodes[0]!): Promise<RespClient> {
  const client = await RespClient.connect(node.port);
  clients.push(client);
  expect(await client.call("SELECT", name)).toBe("+OK");
  return client;
}

async function limit(name: string, whenFull: "refuse" | "evict" | "evict-expiring", bytes = LIMIT) {
  await admin.limitKeyspace(name, { bytes, whenFull });
  const knows = ({ node }: MemoryNode) =>
    [...node.components!.keyspaces.limits.values()].some(
      (it) => it.bytes === bytes && it.whenFull === whenFull,
    );
  await eventually("all nodes know the limit", () => nodes.every(knows));
}

const keyAt = (index: number): string => `key:${String(index).padStart(6, "0")}`;
const sets = (first: number, count: number, ...options: string[]) =>
  Array.from({ length: count }, (_, i) => ["SET", keyAt(first + i), VALUE, ...options]);

/** The true size, from the keys themselves. */
async function sizeOf(client: RespClient): Promise<number> {
  return Number(/^\*(\d+)/.exec(await client.call("KEYS", "key:*"))![1]) * (VALUE.length + keyAt(0).length);
}

test.each([
  ["0", 1, 1],
  ["1", 1, 1],
  ["0", 3, 8],
])("database %s evicts within its bounds, on %d nodes with %d groups", async (name, count, groups) => {
  await start(count, { groups });
  const [cache, jobs] = [await database(name), await database("2")];
  await jobs.pipeline(sets(0, 1500));
  await limit(name, "evict");
  for (let first = 0; first < 6000; first += 500) {
    expect(new Set(await cache.pipeline(sets(first, 500)))).toEqual(new Set(["+OK"]));
    if (first >= 1500) expect(await sizeOf(cache)).toBeWithin(0.75 * LIMIT, 1.1 * LIMIT);
  }
  const existing = async (first: number) =>
    Number((await cache.call("EXISTS", ...sets(first, 300).map(([, key]) => key!))).slice(1));
  expect(await existing(5700)).toBeGreaterThan(290);
  expect(await existing(3000)).toBeLessThan(10);
  expect(await jobs.call("DBSIZE")).toBe(":1500");
  const usage = await usageOf(name === "0" ? "default" : name);
  expect(usage.evictedKeys).toBeGreaterThan(4800);
  expect(Number(/evicted_keys:(\d+)/.exec(await cache.call("INFO", "stats"))![1])).toBeGreaterThan(4500);
});

test("keys that are read stay, also those that a script reads, and TYPE and TTL do not count as reads", async () => {
  await start();
  await limit("1", "evict");
  const cache = await database("1");
  await cache.pipeline([
    ...["string", "script", "touched", "typed"].map((key) => ["SET", key, "v"]),
    ["HSET", "hash", "f", "v"],
  ]);
  const uses = [
    ["GET", "string"],
    ["EVAL", "return redis.call('get', 'script')", "0"],
    ["HGET", "hash", "f"],
    ["TOUCH", "touched"],
    ["TYPE", "typed"],
    ["TTL", "typed"],
  ];
  for (let first = 0; first < 5000; first += 100) await cache.pipeline([...sets(first, 100), ...uses]);
  expect([
    await cache.call("EXISTS", "string", "script", "hash", "touched"),
    await cache.call("EXISTS", "typed"),
  ]).toEqual([":4", ":0"]);
});

test("an eviction is an event, invalidates client-side caches, and spares locks", async () => {
  await start();
  await limit("0", "evict");
  const [cache, subscriber, tracker] = [await database("0"), await database("0"), await database("0")];
  await using lock = await admin.lock("leader", { ttlMs: 3_600_000 });
  await cache.call("SET", "first", "v");
  await tracker.pipeline([
    ["HELLO", "3"],
    ["CLIENT", "TRACKING", "ON"],
    ["GET", "first"],
  ]);
  await subscriber.call("SUBSCRIBE", "__keyspace@0__:first");
  // Eviction samples its victims, so even the oldest key can survive several rounds. TYPE is no use of a key.
  for (let first = 0; (await cache.call("TYPE", "first")) !== "+none"; first += 4000)
    await cache.pipeline(sets(first, 4000));
  expect(await subscriber.next()).toEndWith("evicted");
  expect(await tracker.next()).toMatch(/invalidate.*first/s);
  expect(await cache.call("EXISTS", "leader:lock{leader}")).toBe(":1");
  expect(lock.signal.aborted).toBe(false);
});

test.each([1, 4])(
  "a full keyspace refuses whole steps that could add data, with %d groups",
  async (groups) => {
    await start(1, { groups });
    await limit("0", "refuse");
    const client = await database("0");
    await client.call("RPUSH", "list", "a", "b");
    const replies = await client.pipeline(sets(0, 3000));
    expect(replies.at(-1)).toStartWith(OOM);
    expect(await sizeOf(client)).toBeWithin(0.99 * LIMIT, 1.1 * LIMIT);
    const script = "redis.call('lpop', KEYS[1]) return redis.pcall('set', KEYS[2], 'longer value')";
    for (const command of [
      ["INCR", "n"],
      ["MSET", "a", "1", "b", "2", "c", "3"],
      ["EVAL", script, "2", "list", "a"],
      ["EVAL", "redis.call('set', 'x', 1) redis.call('set', 'y', 1)", "0"],
    ])
      expect(await client.call(...command)).toStartWith(OOM);
    expect(
      (await client.pipeline([["MULTI"], ["LPOP", "list"], ["SET", "b", VALUE], ["EXEC"]])).at(-1),
    ).toStartWith(OOM);
    expect(await codeOf(admin.put("a", "v"))).toBe("KEYSPACE_FULL notDone");
    expect(await codeOf(admin.command(["SET", "a", "v"]))).toBe("KEYSPACE_FULL notDone");
    await (await admin.lock("leader")).release();
    expect(
      await client.pipeline([
        ["EXISTS", "a", "b", "c", "n", "x", "y"],
        ["LPOP", "list"],
        ["EXPIRE", "list", "100"],
      ]),
    ).toEqual([":0", "$1\r\na", ":1"]);
    expect(
      await client.call("EVAL", "#!lua flags=allow-oom\nreturn redis.call('incr', KEYS[1])", "1", "n"),
    ).toBe(":1");
    expect((await usageOf("default")).refusedWrites).toBeGreaterThan(1800);
    expect((await flotilla("doctor")).output).toContain("keyspace default is full");
    expect(await client.call("FLUSHDB")).toBe("+OK");
    await client.pipeline(sets(0, 3000));
    expect(await sizeOf(client)).toBeWithin(0.99 * LIMIT, 1.1 * LIMIT);
  },
);

test("evict-expiring removes only keys with an expiry time, and then refuses", async () => {
  await start();
  await limit("0", "evict-expiring");
  const client = await database("0");
  await client.pipeline(sets(0, 800));
  expect(new Set(await client.pipeline(sets(10_000, 2000, "EX", "1000")))).toEqual(new Set(["+OK"]));
  expect(await client.call("EXISTS", ...sets(0, 800).map(([, key]) => key!))).toBe(":800");
  expect((await client.pipeline(sets(800, 1000))).at(-1)).toStartWith(OOM);
  expect(await client.call("KEYS", "key:01*")).toBe("*0");
  expect(await sizeOf(client)).toBeWithin(0.99 * LIMIT, 1.1 * LIMIT);
});

/** Makes the metadata of the only node seem too old for an eviction. */
const stallEviction = () =>
  spyOn(nodes[0]!.node.components!.host.systemReplica.age, "currentMs").mockReturnValue(2000);

test.each([1, 4])("while %d groups cannot evict, only the steps that could add data wait", async (groups) => {
  // By default, the writers' pipelines would be steps across groups, and could use up their extra room.
  await start(1, { groups, pipelineOrder: "group" });
  await admin.createKeyspace("jobs");
  await limit("0", "evict");
  const [client, spanning, jobs] = [await database("0"), await database("0"), await database("jobs")];
  const writers = await Promise.all(Array.from({ length: 16 }, () => database("0")));
  const keys = sets(0, 8).map(([, key]) => key!);
  await client.pipeline([["RPUSH", "list", "a"], ...keys.map((key) => ["SET", key, ""])]);
  using stall = stallEviction();
  const written = writers.map((writer, i) => writer.pipeline(sets(100 * (i + 1), 100)));
  await eventually("no room is left", async () => (await usageOf("default")).bytes >= 1.05 * LIMIT);
  // Steps across groups have a little more room, which this one uses up.
  if (groups > 1) await spanning.call("MSET", ...sets(5000, 200).flatMap((set) => set.slice(1)));
  const mset = ["MSET", ...keys.flatMap((key) => [`new${key}`, "v"])];
  written.push(spanning.pipeline([mset]));
  const put = admin.put("same", "v");

  expect(await jobs.call(...mset)).toBe("+OK");
  expect(await (await admin.keyspace("jobs")).put("same", "v")).toBe(true);
  expect(await client.call("DEL", ...keys)).toBe(":8");
  expect((await client.pipeline([["MULTI"], ["LPOP", "list"], ["EXEC"]])).at(-1)).toBe("*1\r\n$1\r\na");
  client.raw.write(Buffer.from("PERSIST {k}a\r\nDEL {k}a\r\nINCR {k}n\r\n"));
  expect([await client.next(), await client.next()]).toEqual([":0", ":0"]);
  expect(await admin.getMany(["same", "{k}n", `new${keys[0]}`])).toEqual([undefined, undefined, undefined]);
  expect((await usageOf("default")).evictedKeys).toBe(0);

  stall.mockRestore();
  expect(new Set((await Promise.all(written)).flat())).toEqual(new Set(["+OK"]));
  expect([await put, await client.next()]).toEqual([true, ":1"]);
});

test("steps across groups get room while other writes keep a cache full", async () => {
  await start(1, { groups: 8 });
  await limit("0", "evict", 4 * LIMIT);
  let [next, isDone] = [0, false];
  const load = Array.from({ length: 16 }, async () => {
    for (const writer = await database("0"); !isDone; ) await writer.pipeline(sets(100 * next++, 100));
  });
  await eventually("keys are evicted", async () => (await usageOf("default")).evictedKeys > 1000);
  const client = await database("0");
  const replies: string[] = [];
  for (let i = 0; i < 5; i++)
    replies.push(await client.call("MSET", ...sets(20 * i, 20).flatMap(([, key]) => [key!, "v"])));
  isDone = true;
  await Promise.all(load);
  expect(new Set(replies)).toEqual(new Set(["+OK"]));
});

test("scripts that declare no keys stay within the limit", async () => {
  await start(1, { groups: 4 });
  await limit("0", "refuse");
  const script = "for i = 2, #ARGV do redis.call('set', ARGV[i], ARGV[1]) end";
  const writers = await Promise.all(Array.from({ length: 64 }, () => database("0")));
  await writers[0]!.pipeline(sets(0, 900));
  const keys = (i: number) => sets(1000 + 8 * i, 8).map(([, key]) => key!);
  await Promise.all(writers.map((writer, i) => writer.call("EVAL", script, "0", VALUE, ...keys(i))));
  expect(await sizeOf(writers[0]!)).toBeWithin(0.9 * LIMIT, 1.1 * LIMIT);
});

test("a victim may have no bytes", async () => {
  await start();
  await limit("1", "evict-expiring");
  const client = await database("1");
  await client.call("SET", "", "", "EX", "1000");
  expect((await client.pipeline(sets(0, 1200))).at(-1)).toStartWith(OOM);
  expect(
    await client.pipeline([
      ["EXISTS", ""],
      ["DEL", keyAt(0)],
    ]),
  ).toEqual([":0", ":1"]);
});

test("a new leader knows the size at once", async () => {
  await start(3);
  await limit("1", "refuse");
  const client = await database("1");
  await client.pipeline(sets(0, 2000));
  const size = await sizeOf(client);
  for (const { node } of nodes) {
    const leads = () => node.components!.host.replicas[1]!.isLeader;
    await admin.transferLeader(node.components!.status().id, { shard: 0 });
    await eventually("the leadership moves", leads);
    expect(await client.call("SET", "more", VALUE)).toStartWith(OOM);
  }
  expect(await sizeOf(client)).toBe(size);
});

test("the command asks before it evicts, and writes continue while a lowered limit takes effect", async () => {
  await start();
  const client = await database("5");
  await client.pipeline(sets(0, 8000));
  const change = ["keyspace", "change", "5", "--max-size", "1 MiB", "--when-full", "evict"];
  const unconfirmed = await flotilla(...change);
  expect([unconfirmed.code, unconfirmed.output + unconfirmed.errors]).toEqual([
    1,
    expect.stringMatching(/holds 7\.7 MiB, so about 6\.7 MiB in 6962 keys.*--yes/s),
  ]);
  expect(await client.call("DBSIZE")).toBe(":8000");
  expect((await flotilla(...change, "--yes")).output).toContain(
    "changed 5 (raft, colocated, limit 1.0 MiB, evict)",
  );
  expect(new Set(await client.pipeline(sets(8000, 1000)))).toEqual(new Set(["+OK"]));
  await eventually("the size falls", async () => (await sizeOf(client)) < LIMIT);
  expect((await flotilla("keyspace", "list")).output).toMatch(/^5 5 raft \d+ \d+ 1048576 evict \d+ 0$/m);
  await flotilla("keyspace", "change", "5", "--max-size", "none");
  const before = await sizeOf(client);
  await client.pipeline(sets(20_000, 2000));
  expect(await sizeOf(client)).toBe(before + 2000 * 1010);
});

test.each([
  ["512mb", 512 * 1024 ** 2],
  ["2 GiB", 2 * 1024 ** 3],
  ["1.5G", 1.5e9],
  ["64KB", 65_536],
])("the size %s works for a database without a key", async (size, bytes) => {
  await start();
  for (const name of ["0", "7"])
    expect((await flotilla("keyspace", "change", name, "--max-size", size)).code).toBe(0);
  expect((await admin.keyspaceUsage()).map(({ name, limit }) => [name, limit])).toEqual(
    ["default", "7"].map((name) => [name, { bytes, whenFull: "refuse" }]),
  );
});

test("a database that is created with a limit is colocated, like one that SELECT creates", async () => {
  await start();
  expect((await flotilla("keyspace", "create", "5", "--max-size", "1mb")).output).toContain(
    "5 (raft, colocated, limit",
  );
});

test("wrong limits are refused with their cause, and maxmemory only causes a warning", async () => {
  await start();
  await admin.createKeyspace("carts", { mode: "quorum" });
  for (const [args, cause] of [
    [["carts", "--max-size", "1gb"], "a leaderless keyspace cannot have a size limit"],
    [["1", "--max-size", "512"], "at least 1kb"],
    [["1", "--max-size", "1,5gb"], "a size such as"],
    [["1", "--when-full", "evict"], "needs --max-size"],
    [["1", "--max-size", "1gb", "--when-full", "allkeys-lru"], "refuse, evict, evict-expiring"],
    [["typo", "--max-size", "1gb"], "no keyspace"],
  ] as const)
    expect((await flotilla("keyspace", "change", ...args)).errors).toContain(cause);
  await limit("0", "evict");
  const client = await database("0");
  expect(await client.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")).toBe("+OK");
  expect(await client.call("CONFIG", "SET", "maxmemory", "0")).toContain("keyspace change");
});

test("with several groups, MGET and TOUCH count as uses, and keys that only resemble locks are evicted", async () => {
  await start(1, { groups: 8 });
  await limit("0", "evict");
  const client = await database("0");
  const read = Array.from({ length: 10 }, (_, i) => `read${i}`);
  await client.pipeline([...read, "{shop}:product:lock:7"].map((key) => ["SET", key, "v"]));
  for (let first = 0; first < 5000; first += 100)
    await client.pipeline([...sets(first, 100), ["MGET", ...read.slice(0, 5)], ["TOUCH", ...read.slice(5)]]);
  expect(
    await client.pipeline([
      ["EXISTS", ...read],
      ["EXISTS", "{shop}:product:lock:7"],
    ]),
  ).toEqual([":10", ":0"]);
});

test("steps across groups stay within a refusing limit", async () => {
  await start(1, { groups: 4 });
  await limit("0", "refuse");
  const client = await database("0");
  const msets = Array.from({ length: 600 }, (_, i) => [
    "MSET",
    ...sets(4 * i, 4).flatMap((set) => set.slice(1)),
  ]);
  expect((await client.pipeline(msets)).at(-1)).toStartWith(OOM);
  expect(await sizeOf(client)).toBeWithin(0.75 * LIMIT, 1.1 * LIMIT);
});

test("the command asks if the keys exceed the share of their group, or if the size is not exact", async () => {
  await start(1, { groups: 8 });
  const client = await database("0");
  await client.pipeline(Array.from({ length: 1000 }, (_, i) => ["SET", `{app}:${i}`, VALUE]));
  const change = (size: string) => ["keyspace", "change", "0", "--max-size", size, "--when-full", "evict"];
  expect(await flotilla(...change("2mb"))).toMatchObject({
    code: 1,
    errors: expect.stringContaining("one Raft group"),
  });
  const { data } = nodes[0]!.node.components!.host.group(groupId(1))!.machine!;
  data.counters.find = () => undefined;
  expect(await flotilla(...change("1gb"))).toMatchObject({
    code: 1,
    errors: expect.stringContaining("not known exactly"),
  });
  expect(await client.call("EXISTS", "{app}:0")).toBe(":1");
});

test("doctor reports an evicting keyspace that has nothing left to evict", async () => {
  await start();
  await limit("1", "evict-expiring");
  await (await database("1")).pipeline(sets(0, 1500));
  expect((await flotilla("doctor")).output).toContain("keyspace 1 is full");
});
