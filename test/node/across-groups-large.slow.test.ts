/** A step that works in one group also works across groups, at sizes far above the usual ones. */
import { afterEach, expect, mock, spyOn, test } from "bun:test";
import { Fetcher } from "../../src/coordinator/fetcher.ts";
import { Finisher } from "../../src/coordinator/finisher.ts";
import { Runs } from "../../src/coordinator/runs.ts";
import { Pauses } from "../../src/time/pauses.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const [A, B, C] = keyPerShard(4) as [string, string, string];
const MIB = 1024 * 1024;
const range = <Item>(length: number, item: (i: number) => Item) => Array.from({ length }, (_, i) => item(i));

let nodes: MemoryNode[] = [];

afterEach(async () => {
  mock.restore();
  await Promise.all(nodes.splice(0).map(({ node }) => node.stop()));
});

async function start(options: MemoryNodeOptions = {}, count = 1): Promise<RespClient> {
  nodes = await startMemoryNodes(count, { shards: 4, stepMib: 65, ...options });
  return await RespClient.connect(nodes.at(-1)!.port);
}

async function fill(
  client: RespClient,
  name: string,
  key: string,
  count: number,
  item: (i: number) => string[],
) {
  for (let first = 0; first < count; first += 10_000)
    await client.call(name, key, ...range(Math.min(10_000, count - first), (i) => item(first + i)).flat());
}

test("the STORE commands read and write large collections in a few runs each", async () => {
  using client = await start();
  await fill(client, "ZADD", A, 150_000, (i) => [`${i}`, `member:${i}`]);
  await fill(client, "SADD", B, 150_000, (i) => [`member:${i + 50_000}`]);
  using runs = spyOn(Runs.prototype, "add");
  for (const [line, count] of [
    [`ZUNIONSTORE ${C} 2 ${A} ${B}`, 200_000],
    [`ZINTERSTORE ${C} 2 ${A} ${B}`, 100_000],
    [`ZRANGESTORE ${C} ${A} 0 -1`, 150_000],
    [`SUNIONSTORE ${C} ${B} none`, 150_000],
    [`SORT ${B} ALPHA STORE ${C}`, 150_000],
  ] as const) {
    runs.mockClear();
    expect(await client.call(...line.split(" ")), line).toBe(`:${count}`);
    expect(runs.mock.calls.length, line).toBeWithin(1, 10);
  }
});

test("RENAME and COPY move a collection of 16 MB between the groups of three nodes", async () => {
  using client = await start({}, 3);
  await fill(client, "RPUSH", A, 16_000, (i) => [`${i}`.padEnd(1000, "x")]);
  expect(await client.call("COPY", A, B)).toBe(":1");
  expect(await client.call("RENAME", B, C)).toBe("+OK");
  expect(await client.call("EXISTS", A, B, C)).toBe(":2");
  expect(await client.call("LLEN", C)).toBe(":16000");
  expect(await client.call("LINDEX", C, "8000")).toBe(`$1000\r\n${"8000".padEnd(1000, "x")}`);
});

test.each([1, 4])("with %i groups, a transaction may write and return up to --step-mib", async (groups) => {
  using client = await start({ groups });
  const value = "x".repeat(20 * MIB);
  const block = (...commands: string[][]) => client.pipeline([["MULTI"], ...commands, ["EXEC"]]);
  const replies = await block(["SET", A, value], ["SET", B, value], ["GET", A]);
  expect(replies.at(-1)!.slice(0, 25)).toBe(`*3\r\n+OK\r\n+OK\r\n$${20 * MIB}\r\n`);
  const refused = await block(["INCR", C], ["GET", A], ["GET", B], ["GET", A], ["GET", B]);
  expect(refused.at(-1)).toMatch(/^-.*nothing was changed.*--step-mib/);
  expect(await client.call("EXISTS", A, B, C)).toBe(":2");
});

test("a restart finishes a commit that is larger than the largest value", async () => {
  {
    using client = await start({ stepMib: 129 });
    for (const key of [A, `{${A}}2`]) await client.call("SET", key, "x".repeat(35 * MIB));
    await client.call("RENAMENX", A, `{${A}}2`);
    await client.call("MSETNX", "k", "1", B, "1", C, "1");
    spyOn(Finisher.prototype, "add").mockImplementation(() => {});
    const copies = [["MULTI"], ["COPY", A, B, "REPLACE"], ["COPY", `{${A}}2`, C, "REPLACE"], ["EXEC"]];
    expect((await client.pipeline(copies)).at(-1)).toBe("*2\r\n:1\r\n:1");
  }
  const { node, fs } = nodes.pop()!;
  await node.stop();
  mock.restore();
  using client = await start({ stepMib: 129, fs });
  expect(await client.pipeline([B, C].map((key) => ["STRLEN", key]))).toEqual(Array(2).fill(`:${35 * MIB}`));
});

test("a script runs long once, beside other requests, and announces a pause", async () => {
  using client = await start();
  using other = await RespClient.connect(nodes[0]!.port);
  await fill(client, "RPUSH", A, 20_000, (i) => [`${i}`.padEnd(100, "x")]);
  using pause = spyOn(Pauses.prototype, "begin");
  const script = `local start = os.clock() while os.clock() < start + 2.5 do end
    return redis.call("SET", KEYS[2], #redis.call("LRANGE", KEYS[1], 0, -1))`;
  const replies = await Promise.all([
    client.call("EVAL", script, "2", A, B),
    other.call("MSETNX", `{${A}}x`, "1", C, "1"),
  ]);
  expect(replies).toEqual(["+OK", ":1"]);
  expect(await client.call("GET", B)).toBe("$5\r\n20000");
  expect(pause).toHaveBeenCalled();
  expect(
    nodes[0]!.log.lines.filter((line) => Bun.inspect(line).includes("a long step has begun")),
  ).toHaveLength(1);
});

test("a replicated coordinator runs an MSET of 200,000 keys", async () => {
  using client = await start({}, 3);
  expect(await client.call("MSET", ...range(200_000, (i) => [`many:${i}`, "v"]).flat())).toBe("+OK");
  expect(await client.call("DBSIZE")).toBe(":200000");
});

test("a script runs long although the pages that it does not read never arrive", async () => {
  using client = await start();
  await fill(client, "RPUSH", A, 20_000, (i) => [`${i}`.padEnd(100, "x")]);
  const { fetch } = Fetcher.prototype;
  spyOn(Fetcher.prototype, "fetch").mockImplementation(function (this: Fetcher, needs) {
    return fetch.call(
      this,
      needs.filter(({ kind }) => kind !== "page"),
    );
  });
  using runs = spyOn(Runs.prototype, "add");
  const script = `local start = os.clock() while os.clock() < start + 2.5 do end return redis.call("LLEN", KEYS[1])`;
  expect(await client.call("EVAL", script, "2", A, B)).toBe(":20000");
  expect(runs).toHaveBeenCalledTimes(2);
});

test("a script gets the undeclared keys that it has used before it runs long", async () => {
  using client = await start();
  await client.call("SET", C, "7");
  const script = `local value = redis.call("GET", "${C}")
    local start = os.clock() while os.clock() < start + 2.5 do end return value`;
  expect(await client.call("EVAL", script, "2", A, B)).toBe("$1\r\n7");
  expect(
    nodes[0]!.log.lines.filter((line) => Bun.inspect(line).includes("a long step has begun")),
  ).toHaveLength(1);
});
