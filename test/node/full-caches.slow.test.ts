/** A full keyspace keeps taking writes, evicts the right keys, and reports its limit to Redis clients. */
import { afterEach, expect, spyOn, test } from "bun:test";
import { Queue } from "bullmq";
import type { SizeLimit } from "../../protocol/client/keyspaces.ts";
import { shardOfSlot, slotOf } from "../../protocol/slots.ts";
import { type Client, connect } from "../../src/client/client.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { eventually } from "../support/eventually.ts";
import { laneTimeouts } from "../support/lanes.ts";
import { testSeed } from "../support/seed.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const SEED = testSeed("full-caches.slow.test.ts");
const KIB = 1024;
const LIMIT = 1024 * KIB;
const VALUE = "v".repeat(1000);

let nodes: MemoryNode[] = [];
let admin: Client;
const clients: RespClient[] = [];
afterEach(async () => {
  admin.close();
  for (const client of clients.splice(0)) client.raw.close();
  await Promise.all(nodes.map(({ node }) => node.stop()));
});

/** Starts a cluster in which the database `name` has a limit, and returns a connection to that database. */
async function start(
  name: string,
  whenFull: SizeLimit["whenFull"],
  { count = 1, groups = 1, bytes = LIMIT } = {},
) {
  nodes = await startMemoryNodes(count, {
    shards: 4,
    groups,
    engine: { memtableBytes: 512 * KIB },
    timings: { tickMs: 5, requestTimeoutMs: 60_000 },
    secrets: () => ["s".repeat(32)],
  });
  admin = await connect({
    addresses: nodes.map(({ port }) => `127.0.0.1:${port}`),
    ...laneTimeouts().client,
  });
  await admin.limitKeyspace(name, { bytes, whenFull });
  const knows = ({ node }: MemoryNode) => node.components!.keyspaces.limits.size > 0;
  await eventually("all nodes know the limit", () => nodes.every(knows));
  return database(name);
}

async function database(name: string, { port } = nodes[0]!): Promise<RespClient> {
  const client = await RespClient.connect(port);
  clients.push(client);
  expect(await client.call("SELECT", name)).toBe("+OK");
  return client;
}

const times = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i));
const sets = (prefix: string, count: number, ...options: string[]) =>
  times(count, (i) => ["SET", `${prefix}:${i}`, VALUE, ...options]);
const usage = async () => (await admin.keyspaceUsage()).find(({ limit }) => limit !== undefined)!;
const fits = (bytes = LIMIT) => eventually("the size fits", async () => (await usage()).bytes < bytes);
/** A hash tag of each of the four shards. */
const TAGS = times(
  4,
  (shard) => times(100, (i) => `{${i}}`).find((tag) => shardOfSlot(slotOf(utf8(tag)), 4) === shard)!,
);

test.each(["evict", "evict-expiring"] as const)(
  "with %s, a small write does not wait until the space of a large value is evicted",
  async (whenFull) => {
    const bytes = 256 * KIB;
    const cache = await start("1", whenFull, { bytes });
    for (let round = 0; round < 20; round++)
      await cache.call(
        "MSETEX",
        "1000",
        ...times(1000, (i) => [`key:${1e8 + 1000 * round + i}`, "v"]).flat(),
        "EX",
        "1000",
      );
    await fits(bytes);
    const [, info] = await cache.pipeline([
      ["SET", "large", "v".repeat(200 * KIB), "EX", "1000"],
      ["EVAL", "redis.call('set', 'small', 'v') return redis.call('info', 'memory')", "0"],
    ]);
    expect(Number(memoryIn(info!)[0])).toBeGreaterThan(1.25 * bytes);
    await fits(bytes);
  },
);

test("writes that add far more than they send do not grow a full cache", async () => {
  const cache = await start("1", "evict");
  await cache.pipeline(sets("key", 1200));
  const grow = (key: string) => [
    "EVAL",
    "redis.call('setrange', KEYS[1], 200000, 'v') return redis.call('info', 'memory')",
    "1",
    key,
  ];
  const writers = await Promise.all(times(16, () => database("1")));
  const replies = await Promise.all(
    writers.map((writer, i) => writer.pipeline([grow(`a${i}`), grow(`b${i}`)])),
  );
  const sizes = replies.flat().map((reply) => Number(memoryIn(reply)[0]));
  expect(Math.max(...sizes)).toBeLessThan(1.05 * LIMIT + 2 * 200_000);
});

test("pipelines that begin with a deletion do not grow a full cache", async () => {
  const bytes = 256 * KIB;
  const cache = await start("1", "evict", { bytes });
  for (let round = 0; round < 20; round++)
    await cache.call("MSET", ...times(1000, (i) => [`key:${1e8 + 1000 * round + i}`, "v"]).flat());
  await fits(bytes);
  const script = "redis.call('set', KEYS[1], ARGV[1]) return redis.call('info', 'memory')";
  const writers = await Promise.all(times(16, () => database("1")));
  await cache.pipeline([
    ["SET", "large", "v".repeat(200 * KIB)],
    ["EVAL", script, "1", "small", "v"],
  ]);
  const replies = await Promise.all(
    writers.map((writer, i) =>
      writer.pipeline([
        ["DEL", `new${i}`],
        ["EVAL", script, "1", `new${i}`, "v".repeat(50 * KIB)],
      ]),
    ),
  );
  const sizes = replies.map(([, info]) => Number(memoryIn(info!)[0]));
  expect(Math.max(...sizes)).toBeLessThan(1.05 * bytes + 250 * KIB);
});

test.each(["in order", "at random"])(
  "unused collections that are named %s go before strings in use",
  async (order) => {
    const cache = await start("1", "evict", { bytes: 4 * LIMIT });
    const random = seededRandom(SEED);
    const hot = sets("hot", 1200);
    await cache.pipeline(hot);
    const read = ["TOUCH", ...hot.map(([, key]) => key!)];
    let [next, found] = [1e6, ""];
    for (let round = 0; round < 60; round++) {
      const name = () => `cold:${order === "in order" ? next++ : random.below(1e9)}`;
      found = (await cache.pipeline([...times(10, () => ["HSET", name(), "f", VALUE.repeat(16)]), read])).at(
        -1,
      )!;
    }
    expect((await usage()).evictedKeys).toBeGreaterThan(300);
    expect(Number(found.slice(1))).toBeGreaterThan(1150);
  },
);

test.each([
  ["a string", ["SET", `${TAGS[0]}large`, "v".repeat(300 * KIB)]],
  ["an edited string", ["SETRANGE", `${TAGS[0]}large`, String(300 * KIB), "v"]],
  ["a list", ["RPUSH", `${TAGS[0]}large`, ...times(600, () => VALUE)]],
])("%s that exceeds its group's share does not cost the other keys", async (_, command) => {
  const cache = await start("0", "evict", { groups: 4 });
  await cache.pipeline(sets(TAGS[0]!, 50));
  expect(await cache.call(...command)).not.toStartWith("-");
  await fits(LIMIT / 4);
  expect([await cache.call("DBSIZE"), (await usage()).evictedKeys]).toEqual([":50", 1]);
});

test("keys without an expiry time are evicted, although they are named like locks", async () => {
  const cache = await start("1", "evict");
  const replies = await cache.pipeline(times(1500, (i) => ["SET", `{user:${i}}:door:lock`, VALUE]));
  expect(new Set(replies)).toEqual(new Set(["+OK"]));
});

test("DUMP, the source of COPY and the patterns of SORT count as uses", async () => {
  const cache = await start("1", "evict");
  const keys = ["dumped", "copied", "weight:a"];
  await cache.pipeline([...keys.map((key) => ["SET", key, "1"]), ["RPUSH", "list", "a"]]);
  const uses = [
    ["DUMP", "dumped"],
    ["COPY", "copied", "copy", "REPLACE"],
    ["SORT", "list", "BY", "weight:*"],
  ];
  for (let round = 0; round < 40; round++) await cache.pipeline([...sets(`key${round}`, 100), ...uses]);
  expect(await cache.pipeline(keys.map((key) => ["EXISTS", key]))).toEqual([":1", ":1", ":1"]);
});

test("a full keyspace takes a write directly behind one that frees enough space", async () => {
  const client = await start("1", "refuse");
  const large = "v".repeat(LIMIT);
  for (const free of [["DEL", "large"], ["LTRIM", "large", "1", "0"], ["FLUSHDB"]]) {
    await client.call("RPUSH", "large", large);
    const replies = await client.pipeline([["SET", "k", "v"], free, ["SET", "k", "v"]]);
    expect([replies[0], replies[2]]).toEqual([expect.stringContaining("OOM"), "+OK"]);
  }
  const library = await admin.keyspace("1");
  await library.put("large", large);
  expect(await Promise.all([library.delete("large"), library.put("k", "v")])).toEqual([true, true]);
});

test("of the steps across groups, only those that write to a full group are refused", async () => {
  const client = await start("0", "refuse", { groups: 4 });
  const [full, a, b, c] = TAGS as [string, string, string, string];
  await client.call("MSET", `${full}large`, "v".repeat(LIMIT / 4), `${full}small`, "v");
  const replies = await client.pipeline([
    ["DEL", `${full}none`, `${c}none`],
    ["MSET", `${a}1`, "v", `${b}1`, "v"],
    ["COPY", `${full}small`, `${a}2`],
    ["MSET", `${a}3`, "v", `${full}3`, "v"],
    ["COPY", `${a}1`, `${full}4`],
    ["EVAL", "redis.call('set', ARGV[1], 'v') redis.call('set', ARGV[2], 'v')", "0", `${a}5`, `${full}5`],
    ["EVAL", "return redis.call('set', ARGV[1], redis.call('get', ARGV[2]))", "0", `${a}6`, `${full}small`],
  ]);
  expect(replies.map((reply) => reply.slice(0, 4))).toEqual([
    ":0",
    "+OK",
    ":1",
    "-OOM",
    "-OOM",
    "-OOM",
    "+OK",
  ]);
  expect(await client.call("DBSIZE")).toBe(":6");
});

test("a step may write to a full group if the keyspace or the full groups become smaller", async () => {
  const client = await start("0", "refuse", { groups: 4 });
  const [full, other] = TAGS as [string, string];
  await client.call("MSET", `${full}large`, "v".repeat(LIMIT / 4), `${full}old`, VALUE, `${other}old`, VALUE);
  const script = "redis.call('del', KEYS[1]) return redis.call('set', KEYS[2], 'v')";
  const replace = (old: string) => client.call("EVAL", script, "2", old, `${full}new`);
  expect(await replace(`${other}missing`)).toStartWith("-OOM");
  expect(await replace(`${other}old`)).toBe("+OK");
  expect(await replace(`${full}old`)).toBe("+OK");
  const move = "redis.call('set', KEYS[1], '') return redis.call('set', KEYS[2], 'longer')";
  expect(await client.call("EVAL", move, "2", `${full}new`, `${other}new`)).toBe("+OK");
});

const memoryIn = (reply: string) =>
  ["used_memory", "maxmemory", "maxmemory_policy"].map(
    (name) => new RegExp(`\n${name}:(.*)\r`).exec(reply)![1],
  );

test.each([
  ["0", "refuse", "noeviction"],
  ["1", "evict-expiring", "volatile-lru"],
] as const)(
  "every node reports the limit of database %s, also to a limited user",
  async (name, whenFull, policy) => {
    const writer = await start(name, whenFull, { count: 3, groups: 4 });
    await writer.pipeline(sets("key", 10));
    await writer.call("ACL", "SETUSER", "app", "on", "nopass", "~app:*", "+info", "+config|get");
    for (const node of nodes) {
      const client = await database(name, node);
      await eventually("the user logs in", async () => (await client.call("AUTH", "app", "x")) === "+OK");
      await eventually(
        "the node has the keys",
        async () => memoryIn(await client.call("INFO"))[0] === "10050",
      );
      expect(memoryIn(await client.call("INFO", "memory"))).toEqual(["10050", String(LIMIT), policy]);
      expect(await client.call("CONFIG", "GET", "maxmemory")).toEndWith(`\r\n${LIMIT}`);
      expect(await client.call("CONFIG", "GET", "maxmemory-p*")).toEndWith(policy);
      expect(memoryIn(await (await database("2", node)).call("INFO")).slice(1)).toEqual(["0", "noeviction"]);
    }
    const [, , , exec] = await writer.pipeline([["MULTI"], ["INCR", "n"], ["INFO", "memory"], ["EXEC"]]);
    expect(memoryIn(exec!).slice(1)).toEqual([String(LIMIT), policy]);
  },
);

test("BullMQ warns about a database that evicts", async () => {
  await start("1", "evict");
  using warn = spyOn(console, "warn").mockImplementation(() => {});
  for (const db of [2, 1]) {
    const queue = new Queue("jobs", { connection: { host: "127.0.0.1", port: nodes[0]!.port, db } });
    await queue.add("job", 1).finally(() => queue.close());
    const warnings = warn.mock.calls
      .flat()
      .filter((text) => String(text).includes("Eviction policy is allkeys-lru"));
    expect(warnings.length > 0).toBe(db === 1);
  }
});

test("INFO lists the databases while the scans of their keys are slow", async () => {
  const client = await start("1", "refuse");
  await client.pipeline(sets("key", 10));
  const { handler } = nodes[0]!;
  const release = handler.release.bind(handler);
  using _ = spyOn(handler, "release").mockImplementation((held) => {
    if (held.request.kind !== "scan") release(held);
  });
  expect(await client.call("INFO", "keyspace")).toContain("db1:keys=10,");
});
