/** Atomic steps whose keys belong to several groups, on real nodes in this process. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { eventually } from "../support/eventually.ts";
import { keyPerShard } from "../support/server/groups.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const SHARDS = 8;
/** Four groups: A and A2 share one, and so on. */
const [A, A2, B, , C, , D] = keyPerShard(SHARDS) as [string, string, string, string, string, string, string];
const bulk = (item: string) => `$${item.length}\r\n${item}`;
const list = (...items: (string | null)[]) =>
  [`*${items.length}`, ...items.map((item) => (item === null ? "$-1" : bulk(item)))].join("\r\n");
const numbers = (count: number, prefix = "") => Array.from({ length: count }, (_, i) => prefix + i);

describe.each([1, 3])("%d nodes", (count) => {
  let nodes: MemoryNode[];
  let client: RespClient;
  const connect = (index = 1) => RespClient.connect(nodes[index % count]!.port);

  beforeAll(async () => {
    nodes = await startMemoryNodes(count, { shards: SHARDS, groups: 4 });
    client = await connect(0);
  });
  beforeEach(async () => expect(await client.call("FLUSHDB")).toBe("+OK"));
  afterAll(async () => {
    client[Symbol.dispose]();
    await Promise.all(nodes.map(({ node }) => node.stop()));
    expect(nodes.flatMap(({ log }) => log.lines).filter((line) => /bug|dropped a part/.test(line))).toEqual(
      [],
    );
  });

  test("commands of several keys", async () => {
    const steps: [command: string[], reply: string][] = [
      [["MSET", A, "1", B, "2", C, "3"], "+OK"],
      [["MGET", A, D, C, B, A], list("1", null, "3", "2", "1")],
      [["EXISTS", A, D, C, A], ":3"],
      [["MSETNX", D, "4", A, "4"], ":0"],
      [["RENAME", A, D], "+OK"],
      [["RENAME", D, A2], "+OK"],
      [["RENAME", A2, A], "+OK"],
      [["MGET", A, A2, D], list("1", null, null)],
      [["DEL", A, B, C, D], ":3"],
      [["RPUSH", A, "x", "y"], ":2"],
      [["LMOVE", A, B, "LEFT", "RIGHT"], bulk("x")],
      [["MGET", A, B], list(null, null)],
      [["ZADD", C, "1", "m"], ":1"],
      [["ZUNIONSTORE", D, "2", C, A2, "WEIGHTS", "3", "1"], ":1"],
      [["ZSCORE", D, "m"], bulk("3")],
      [["ZUNION", "2", C, D], list("m")],
      [["DBSIZE"], ":4"],
    ];
    for (const [command, reply] of steps)
      expect([command, await client.call(...command)]).toEqual([command, reply]);
    await client.call("FLUSHDB");
    expect(await client.pipeline(steps.map(([command]) => command))).toEqual(steps.map(([, reply]) => reply));
  });

  test("hash fields keep their deadlines across groups, and are removed although steps keep locking their key", async () => {
    const fields = (prefix: string) => numbers(600, prefix).flatMap((field) => [field, "v"]);
    await client.call("HSETEX", A, "PXAT", "4102444800000", "FIELDS", "600", ...fields("late"));
    expect(await client.call("RENAME", A, B)).toBe("+OK");
    expect(await client.call("HPEXPIRETIME", B, "FIELDS", "1", "late7")).toBe("*1\r\n:4102444800000");
    const bytes = async () => Number((await client.call("MEMORY", "USAGE", B)).slice(1));
    await client.call("HSETEX", B, "PX", "1", "FIELDS", "600", ...fields("soon"));
    await client.call("HPEXPIRE", B, "1", "FIELDS", "599", ...numbers(599, "late"));
    await eventually("the fields are removed", async () => {
      const replies = await client.pipeline([["MULTI"], ["SET", C, "1"], ["HKEYS", B], ["EXEC"]]);
      return replies.at(-1) === `*2\r\n+OK\r\n${list("late599")}` && (await bytes()) < 500;
    });
  });

  test("EXEC checks watched keys of all groups", async () => {
    using other = await connect();
    const block = [["MULTI"], ["INCR", A], ["INCR", B], ["EXEC"]];
    await client.call("WATCH", A, C, D);
    expect((await client.pipeline(block)).at(-1)).toBe("*2\r\n:1\r\n:1");
    await client.call("WATCH", A, C, D);
    await other.pipeline([
      ["SET", D, "1"],
      ["DEL", D],
    ]);
    expect((await client.pipeline(block)).at(-1)).toBe("*-1");
    expect(await other.call("MGET", A, B)).toBe(list("1", "1"));
  });

  test("a script follows a chain of undeclared keys, and writes once although it catches errors", async () => {
    const chain = numbers(30, "link");
    await client.pipeline(chain.slice(0, -1).map((key, i) => ["SET", key, chain[i + 1]!]));
    const script = `redis.call('incr', KEYS[1])
      local key = ARGV[1]
      while true do
        local next = redis.pcall('get', key)
        if not next then return key end
        if type(next) == 'string' then key = next end
      end`;
    expect(await client.call("EVAL", script, "1", B, chain[0]!)).toBe(bulk(chain.at(-1)!));
    expect(await client.call("GET", B)).toBe(bulk("1"));
  });

  test("a step sees all keys, and can flush them", async () => {
    const keys = numbers(3000, "key");
    await client.call("MSET", ...keys.flatMap((key) => [key, "v"]));
    expect(
      await client.call("EVAL", "redis.call('set', 'new', 1); return #redis.call('keys', '*')", "1", A),
    ).toBe(":3001");
    const replies = await client.pipeline([
      ["MULTI"],
      ["DBSIZE"],
      ["FLUSHDB"],
      ["SET", B, "1"],
      ["DBSIZE"],
      ["EXEC"],
    ]);
    expect(replies.at(-1)).toBe("*4\r\n:3001\r\n+OK\r\n+OK\r\n:1");
    expect(await client.call("KEYS", "*")).toBe(list(B));
  });

  test("large collections are read, edited and renamed page by page", async () => {
    const items = numbers(4000).map((item, i) => item.padEnd(i % 100 === 0 ? 900 : 60, "."));
    await client.pipeline([
      ["RPUSH", A, ...items],
      ["SADD", C, ...items],
    ]);
    expect(await client.call("RENAME", A, B)).toBe("+OK");
    expect(await client.call("LRANGE", B, "0", "-1")).toBe(list(...items));
    expect(await client.call("SMOVE", C, D, items[2000]!)).toBe(":1");
    expect(await client.call("SUNIONSTORE", A, C, D)).toBe(":4000");
    expect(await client.call("SDIFF", A, C)).toBe(list(items[2000]!));
    expect(await client.call("RPUSH", B, "last")).toBe(":4001");
  });

  test("blocked clients are served from any of their keys, in the order of their arrival", async () => {
    const blocked = async (total: number) => {
      using asker = await connect();
      await eventually(`${total} blocked clients`, async () =>
        (await asker.call("INFO", "clients")).includes(`blocked_clients:${total}`),
      );
    };
    using first = await connect();
    using second = await connect();
    const popped = [first.call("BRPOP", A, B, C, "0")];
    await blocked(1);
    popped.push(second.call("BLMOVE", C, D, "RIGHT", "LEFT", "0"));
    await blocked(2);
    await client.call("LPUSH", C, "one", "two");
    expect(await Promise.all(popped)).toEqual([list(C, "one"), bulk("two")]);

    await client.pipeline([A, B].map((key) => ["XGROUP", "CREATE", key, "g", "$", "MKSTREAM"]));
    const read = [
      first.call("XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", A, B, ">", ">"),
      second.call("XREAD", "BLOCK", "0", "STREAMS", A, B, "$", "$"),
    ];
    await blocked(2);
    await client.call("XADD", B, "1-1", "f", "v");
    for (const reply of await Promise.all(read)) expect(reply).toContain("1-1");
  });

  test("transfers keep their sum for every reader", async () => {
    const accounts = [A, B, C, D];
    await client.call("MSET", ...accounts.flatMap((key) => [key, "100"]));
    const work = async (index: number) => {
      using own = await connect(index);
      for (let i = 0; i < 15; i++) {
        const [from, to] = [accounts[(index + i) % 4]!, accounts[(index + 2 * i + 1) % 4]!];
        await own.pipeline([
          ["MULTI"],
          ["DECRBY", from, "7"],
          ["INCRBY", to, "7"],
          ["EXEC"],
          ["INCRBY", from, "0"],
        ]);
        const values = (await own.call("MGET", ...accounts))
          .split("\r\n")
          .filter((line) => /^-?\d+$/.test(line));
        expect(values.reduce((sum, value) => sum + Number(value), 0)).toBe(400);
      }
    };
    await Promise.all([0, 1, 2, 3, 4, 5].map(work));
  });
});
