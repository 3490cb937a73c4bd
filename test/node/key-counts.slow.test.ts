/** DBSIZE scans once, and INFO never reads a large database. */
import { afterEach, expect, spyOn, test } from "bun:test";
import { eventually } from "../support/eventually.ts";
import { startColdNodes } from "../support/server/cold-node.ts";
import { split } from "../support/server/groups.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

let nodes: MemoryNode[] = [];
afterEach(() => Promise.all(nodes.map(({ node }) => node.stop())));

async function start(count: number, options: MemoryNodeOptions): Promise<RespClient> {
  nodes = await startMemoryNodes(count, options);
  return RespClient.connect(nodes[0]!.port);
}

async function load(client: RespClient, from: number, to: number): Promise<void> {
  for (let first = from; first < to; first += 1000) {
    const pairs = Array.from({ length: Math.min(1000, to - first) }, (_, i) => [`key${first + i}`, "value"]);
    expect(await client.call("MSET", ...pairs.flat())).toBe("+OK");
  }
}

/** The reply of a command, and how many entries the scans of all nodes have read meanwhile. */
async function scanned(client: RespClient, ...command: string[]): Promise<[reply: string, entries: number]> {
  let entries = 0;
  const spies = nodes.map(({ node }) => {
    const { engine } = node.components!;
    const iterate = engine.iterate.bind(engine);
    return spyOn(engine, "iterate").mockImplementation((range) => {
      const iterator = iterate(range);
      const next = iterator.next.bind(iterator);
      iterator.next = () => next() && ++entries > 0;
      return iterator;
    });
  });
  const reply = await client.call(...command);
  for (const spy of spies) spy.mockRestore();
  return [reply, entries];
}

/** INFO returns its last counts if the machine is too busy for new ones. */
function untilInfo(client: RespClient, pattern: RegExp): Promise<RegExpExecArray> {
  const match = async () => pattern.exec(await client.call("INFO", "keyspace")) ?? undefined;
  return eventually(`INFO matches ${pattern}`, match);
}

test("only the first DBSIZE scans, also after writes and a split", async () => {
  using client = await start(1, { shards: 4, groups: 1 });
  await load(client, 0, 9000);
  expect(await scanned(client, "DBSIZE")).toEqual([":9000", 9000]);
  await client.pipeline([
    ["SET", "new", "1"],
    ["SET", "key1", "2"],
    ["DEL", "key2"],
    ["DEL", "key3"],
  ]);
  await split(nodes[0]!, 2);
  expect(await scanned(client, "DBSIZE")).toEqual([":8999", 0]);
  expect(await client.call("EVAL", "return redis.call('dbsize')", "0")).toBe(":8999");
  await client.call("FLUSHDB");
  expect(await client.call("DBSIZE")).toBe(":0");
});

test("DBSIZE in a script and INFO use counters, and see the client's writes", async () => {
  using client = await start(1, { shards: 4, groups: 1 });
  await load(client, 0, 500);
  await untilInfo(client, /db0:keys=500,expires=0,avg_ttl=0,/);
  await client.call("SET", "soon", "1", "EX", "1000");
  expect(await scanned(client, "INFO", "keyspace")).toEqual([
    expect.stringMatching(/db0:keys=501,expires=1,avg_ttl=(9\d{5}|1000000),/),
    0,
  ]);
  expect(await scanned(client, "EVAL_RO", "return redis.call('dbsize')", "0")).toEqual([":501", 0]);
  const script = "redis.call('del', 'key1', 'key2') redis.call('set', 'new', 1) return redis.call('dbsize')";
  expect(await scanned(client, "EVAL", script, "0")).toEqual([":500", 0]);
});

test.each(["forward", "moved"] as const)(
  "with the redirect mode %s, each key counts once",
  async (redirect) => {
    (await start(3, { shards: 8, groups: 4, redirect })).raw.close();
    await nodes[0]!.handler.putAll(200, (i) => [`key${i}`, new Uint8Array(1)]);
    const sizes = async (): Promise<number> => {
      let sum = 0;
      for (const { port } of nodes) {
        using client = await RespClient.connect(port);
        await client.call("READONLY");
        sum += Number((await client.call("DBSIZE")).slice(1));
      }
      return sum;
    };
    // The nodes may disagree about a leader for a moment.
    const expected = redirect === "moved" ? 200 : 600;
    await eventually(`the nodes count ${expected} keys`, async () => (await sizes()) === expected);
  },
);

test("a user with few keys may count all, as in Redis", async () => {
  using client = await start(1, { shards: 2 });
  await load(client, 0, 10);
  await client.call("ACL", "SETUSER", "app", "on", ">a-long-password", "~app:*", "+dbsize");
  await client.call("AUTH", "app", "a-long-password");
  expect(await client.call("DBSIZE")).toBe(":10");
});

test("with counters, no write waits for the disk on the event loop", async () => {
  const [cold] = await startColdNodes(1);
  nodes = [cold!.memory];
  using client = await RespClient.connect(cold!.memory.port);
  await load(client, 0, 300);
  await cold!.chill();
  expect(await client.call("DBSIZE")).toBe(":300");
  await cold!.chill();
  await load(client, 200, 400);
  expect(await client.call("DBSIZE")).toBe(":400");
  expect(cold!.fetches).toBeGreaterThan(0);
  expect(cold!.blockingLookups).toBe(0);
});

test("INFO is current for a small database", async () => {
  using client = await start(1, { shards: 4 });
  await load(client, 0, 1500);
  expect(await client.call("INFO", "keyspace")).toContain("db0:keys=1500,");
  await load(client, 1500, 6000);
  expect(await client.call("INFO", "keyspace")).toContain("db0:keys=6000,");
  await client.call("FLUSHDB");
  expect(await client.call("INFO", "keyspace")).not.toContain("db0");
});

test("INFO estimates a large database", async () => {
  using client = await start(1, { shards: 2 });
  const { engine } = nodes[0]!.node.components!;
  await load(client, 0, 30_000);
  await engine.flush();
  await load(client, 30_000, 50_000);
  const [, keys] = await untilInfo(client, /db0:keys=(\d+),expires=0,/);
  expect(Number(keys)).toBeWithin(42_000, 58_000);
  expect((await scanned(client, "INFO", "keyspace"))[1]).toBeLessThan(1000);
  expect(await client.call("DBSIZE")).toBe(":50000");
  await untilInfo(client, /db0:keys=50000,/);
  await client.call("FLUSHDB");
  await load(client, 0, 3000);
  await untilInfo(client, /db0:keys=3000,/);
});
