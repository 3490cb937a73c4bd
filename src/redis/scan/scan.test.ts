/** SCAN over shards and nodes. */
import { expect, spyOn, test } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import type { Topology } from "../../../protocol/messages.ts";
import { testSeed } from "../../../test/support/seed.ts";
import type { MemoryNode } from "../../../test/support/server/memory-node.ts";
import { RawClient } from "../../../test/support/server/raw-client.ts";
import { RespClient } from "../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";
import { topologyNode } from "../../../test/support/topology-node.ts";
import { seededRandom } from "../../lib/prng.ts";

const SHARDS = 8;
const EMPTY = new Uint8Array(0);
const start = serverPerTest();

/** `count` nodes that all scan the data of the first. Node i leads the shards s with s mod count = i. */
async function startNodes(count: number, redirect: "forward" | "moved"): Promise<MemoryNode[]> {
  const servers: MemoryNode[] = [];
  for (let i = 0; i < count; i++) servers.push(await start({}, { redirect, shards: SHARDS }));
  const nodes = servers.map(({ port }, i) => topologyNode(nodeId(`n${i + 1}`), `127.0.0.1:${port}`));
  for (const [i, { handler }] of servers.entries()) {
    // Each server has the id n1, so each gets a topology with other ids for the others.
    const idOf = (leader: number) => nodes[(leader - i + count) % count]!.id;
    const shards = Array.from({ length: SHARDS }, (_, shard) => ({
      leader: idOf(shard % count),
      term: 1,
      replicas: nodes.map(({ id }) => id),
      copies: [],
    }));
    const topology: Topology = { version: 1, view: 1, clusterId: "c1", nodes, shards };
    handler.topology = topology;
    handler.execute = (request, sink, requestId, routing) =>
      (request.kind === "scan" || request.kind === "count" ? servers[0]!.handler : handler).release({
        request,
        sink,
        requestId,
        routing,
      });
  }
  return servers;
}

/** Sends one SCAN. Returns the next cursor and the keys. */
async function step(client: RawClient, cursor: string, options = ""): Promise<[string, string[]]> {
  client.write(`scan ${cursor} ${options}\r\nping done\r\n`);
  await client.until(() => client.received.toString().endsWith("$4\r\ndone\r\n"));
  const words = client.received.toString().split("\r\n");
  client.received = Buffer.alloc(0);
  expect(words[0]).toBe("*2");
  return [words[2]!, words.slice(4, -3).filter((_, i) => i % 2 === 1)];
}

test("any node can continue a scan, even after the key of its cursor was deleted, and no key is missed", async () => {
  const servers = await startNodes(3, "forward");
  const clients = await Promise.all(servers.map(({ port }) => RawClient.connect(port)));
  const { handler } = servers[0]!;
  const random = seededRandom(testSeed("scan walk"));
  for (let round = 0; round < 6; round++) {
    await handler.delete(...(await handler.keys()));
    await handler.putAll(200, (i) => [`k${i}`, EMPTY]);
    const there = new Set(await handler.keys());
    const seen = new Set<string>();
    let cursor = "0";
    let steps = 0;
    do {
      // Every fifth step goes to a node that may not know the cursor.
      const client = clients[steps % 5 === 4 ? random.below(3) : round % 3]!;
      const [next, keys] = await step(client, cursor, `count ${1 + random.below(9)}`);
      for (const key of keys) seen.add(key);
      if (round % 2 === 1) {
        // The cursor names the key that follows the returned ones.
        const [, [following]] = await step(client, next, "count 1");
        const victim = (random.below(2) === 0 ? following : keys.at(-1)) ?? `k${random.below(200)}`;
        await handler.delete(victim);
        there.delete(victim);
        await handler.put(`new${steps}`, EMPTY);
      }
      cursor = next;
      steps++;
    } while (cursor !== "0" && steps < 10_000);
    expect(cursor).toBe("0");
    for (const key of there) expect([round, key, seen.has(key)]).toEqual([round, key, true]);
    if (round % 2 === 0) expect(seen.size).toBe(200);
  }
});

test("a scan that alternates between nodes and deletes what it gets returns no key twice", async () => {
  const servers = await startNodes(3, "forward");
  const clients = await Promise.all(servers.map(({ port }) => RawClient.connect(port)));
  const { handler } = servers[0]!;
  await handler.putAll(300, (i) => [`k${i}`, EMPTY]);
  const seen: string[] = [];
  let [cursor, steps] = ["0", 0];
  do {
    const [next, keys] = await step(clients[steps++ % 3]!, cursor, "count 7");
    seen.push(...keys);
    if (keys.length > 0) await handler.delete(keys.at(-1)!);
    cursor = next;
  } while (cursor !== "0" && steps < 300);
  expect([seen.length, new Set(seen).size]).toEqual([300, 300]);
});

test("a scan ends although a node remembers its cursor from a scan of fewer keys", async () => {
  const servers = await startNodes(2, "forward");
  const clients = await Promise.all(servers.map(({ port }) => RawClient.connect(port)));
  const { handler } = servers[0]!;
  const scan = async (nodeOf: (steps: number) => number): Promise<number> => {
    let [cursor, steps, keys] = ["0", 0, 0];
    do {
      const [next, found] = await step(clients[nodeOf(steps++)]!, cursor);
      [cursor, keys] = [next, keys + found.length];
    } while (cursor !== "0" && steps < 50);
    return keys;
  };
  await handler.putAll(11, (i) => [i < 10 ? `{t}job:${100 + i}` : "{t}meta", EMPTY]);
  expect(await scan(() => 0)).toBe(11);
  await handler.putAll(20, (i) => [`{t}job:${110 + i}`, EMPTY]);
  expect(await scan((steps) => (steps + 1) % 2)).toBe(31);
});

test("a scan on one node without deletions returns each key once", async () => {
  const servers = await startNodes(1, "forward");
  const client = await RawClient.connect(servers[0]!.port);
  await servers[0]!.handler.putAll(300, (i) => [`k${i}`, EMPTY]);
  const seen: string[] = [];
  let cursor = "0";
  do {
    const [next, keys] = await step(client, cursor);
    expect(keys.length).toBeLessThanOrEqual(10);
    seen.push(...keys);
    // Some clients turn cursors into floating point numbers.
    cursor = String(Number(next));
  } while (cursor !== "0");
  expect(seen).toHaveLength(300);
  expect(new Set(seen).size).toBe(300);
});

test("in moved mode each node returns the keys that it leads, all nodes together every key once", async () => {
  const servers = await startNodes(3, "moved");
  const { handler } = servers[0]!;
  await handler.putAll(100, (i) => [`k${i}`, EMPTY]);
  const seen: string[] = [];
  let counted = 0;
  let listed = 0;
  for (const { port } of servers) {
    const client = await RawClient.connect(port);
    let cursor = "0";
    do {
      const [next, keys] = await step(client, cursor, "count 7");
      seen.push(...keys);
      cursor = next;
    } while (cursor !== "0");
    client.write("dbsize\r\nkeys k*\r\nping done\r\n");
    await client.until(() => client.received.toString().endsWith("$4\r\ndone\r\n"));
    const [size, list] = client.received.toString().split("\r\n");
    counted += Number(size!.slice(1));
    listed += Number(list!.slice(1));
  }
  expect([...seen].sort()).toEqual(await handler.keys());
  expect([counted, listed]).toEqual([100, 100]);
});

test("RANDOMKEY does not search a small database shard by shard", async () => {
  const { handler, port } = await start({}, { shards: 64, groups: 1 });
  using client = await RespClient.connect(port);
  using execute = spyOn(handler, "execute");
  expect(await client.call("RANDOMKEY")).toBe("$-1");
  expect(execute.mock.calls.filter(([{ kind }]) => kind === "scan").length).toBeLessThan(10);
});

test("a cursor with an unknown shard ends the scan", async () => {
  const servers = await startNodes(1, "forward");
  const client = await RawClient.connect(servers[0]!.port);
  expect(await step(client, String(1023n << 36n))).toEqual(["0", []]);
});

test("a script can pass each cursor through tonumber and tostring", async () => {
  const server = await start({}, { shards: 64 });
  await server.handler.putAll(2000, (i) => [`k${i}`, EMPTY]);
  using client = await RespClient.connect(server.port);
  const script = `local cursor, keys = 0, 0
    repeat
      local reply = redis.call('scan', tostring(cursor))
      cursor, keys = tonumber(reply[1]), keys + #reply[2]
    until cursor == 0
    return keys`;
  expect(await client.call("EVAL", script, "0")).toBe(":2000");
});

test.each([
  ["DEL", 0, "'del', key"],
  ["DEL", 1, "'del', key"],
  ["EXPIRE", 1, "'expire', key, 1000"],
  ["RENAME", 1, "'rename', key, 'old:' .. key"],
])(
  "%s between the steps of a script's scan in database %d does not slow them",
  async (_name, database, write) => {
    const server = await start({}, { shards: 1 });
    using client = await RespClient.connect(server.port);
    await client.call("SELECT", String(database));
    const writeAll = (keys: string): string => `for _, key in ipairs(${keys}) do redis.call(${write}) end`;
    const cpuOf = async (between: string, after: string): Promise<number> => {
      await client.call("EVAL", "for i = 1, 10000 do redis.call('set', 'k:' .. i, 1) end", "0");
      const script = `local cursor, all = '0', {}
      repeat
        local page = redis.call('scan', cursor, 'match', 'k:*', 'count', 5)
        cursor = page[1]
        for _, key in ipairs(page[2]) do all[#all + 1] = key end
        ${between}
      until cursor == '0'
      ${after}
      return #all`;
      const before = process.threadCpuUsage();
      expect(await client.call("EVAL", script, "0")).toBe(":10000");
      return process.threadCpuUsage(before).user;
    };
    const apart = await cpuOf("", writeAll("all"));
    expect((await cpuOf(writeAll("page[2]"), "")) / apart).toBeLessThan(3);
  },
);

test("SCAN, KEYS, DBSIZE and RANDOMKEY see the earlier writes of their transaction", async () => {
  const server = await start({}, { shards: 1 });
  using client = await RespClient.connect(server.port);
  const random = seededRandom(testSeed("scans beside pending writes"));
  const keys = new Set<string>();
  const listOf = (names: string[]): string =>
    [`*${names.length}`, ...names.map((name) => `$4\r\n${name}`)].join("\r\n");
  for (let block = 0; block < 2; block++) {
    const steps: (readonly [command: string[], reply: string])[] = [];
    for (let round = 0; round < 20; round++) {
      const first = 1000 + random.below(2000);
      const run = Array.from({ length: 1 + random.below(900) }, (_, i) => String(first + i));
      if (random.below(3) === 0)
        steps.push([["DEL", ...run], `:${run.filter((key) => keys.delete(key)).length}`]);
      else {
        steps.push([["MSET", ...run.flatMap((key) => [key, "v"])], "+OK"]);
        for (const key of run) keys.add(key);
      }
      const prefix = String(first).slice(0, 2);
      const matches = listOf([...keys].filter((key) => key.startsWith(prefix)).sort());
      steps.push(
        [["DBSIZE"], `:${keys.size}`],
        [["KEYS", `${prefix}*`], matches],
        [["SCAN", "0", "MATCH", `${prefix}*`, "COUNT", "200"], `*2\r\n$1\r\n0\r\n${matches}`],
        [
          ["EVAL", "return redis.call('exists', redis.call('randomkey') or '')", "0"],
          `:${Math.min(1, keys.size)}`,
        ],
      );
    }
    const replies = await client.pipeline([["MULTI"], ...steps.map(([command]) => command), ["EXEC"]]);
    expect(replies.at(-1)).toBe([`*${steps.length}`, ...steps.map(([, reply]) => reply)].join("\r\n"));
  }
});
