/** Scripts on a real cluster, sent to each node: the leader of the keys, and nodes that forward. */

import { beforeAll, describe, expect, test } from "bun:test";
import { utf8 } from "../../src/lib/bytes.ts";
import { scriptOf } from "../../src/redis/lua/script.ts";
import { eventually } from "../support/eventually.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const cluster = sharedCluster({ nodes: 2, flags: ["--script-cpu-ms", "500", "--step-mib", "17"] });
const connect = (node: string): Promise<RespClient> => RespClient.connect(cluster().node(node).port);
const shaOf = (script: string): string => scriptOf(utf8(script)).sha;

beforeAll(async () => {
  for (const node of ["n1", "n2"]) {
    using client = await connect(node);
    await eventually(
      "the node runs scripts",
      async () => (await client.call("EVAL", "return 1", "0")) === ":1",
    );
  }
});

describe.each(["n1", "n2"])("through %s", (node) => {
  test("EVALSHA finds the script of an earlier EVAL in its transaction", async () => {
    using client = await connect(node);
    const script = "return redis.call('incrby', KEYS[1], ARGV[1])";
    const replies = await client.pipeline([
      ["MULTI"],
      ["EVAL", script, "1", `{${node}}from`, "-10"],
      ["EVALSHA", shaOf(script).toUpperCase(), "1", `{${node}}to`, "10"],
      ["EXEC"],
    ]);
    expect(replies.at(-1)).toBe("*2\r\n:-10\r\n:10");
  });

  test("a script that does not compile or is discarded is not cached", async () => {
    using client = await connect(node);
    const replies = await client.pipeline([
      ["EVAL", "a b", "0"],
      ...[["MULTI"], ["EVAL", "c d", "0"], ["EXEC"]],
      ...[["MULTI"], ["EVAL", "return 5", "0"], ["DISCARD"]],
      ["SCRIPT", "EXISTS", ...["a b", "c d", "return 5"].map(shaOf)],
    ]);
    expect(replies[0]).toStartWith("-ERR Error compiling script");
    expect(replies.at(-1)).toBe("*3\r\n:0\r\n:0\r\n:0");
  });

  test.each([
    ["redis.call('set', '{k}' .. ('x'):rep(65533), 1)", "a key has 65536 bytes"],
    ["redis.call('mset', 'k', 1, '{k}' .. ('x'):rep(65533), 1)", "a key has 65536 bytes"],
    ["redis.call('set', 'k', ('x'):rep(2^23 + 1))", "an argument has 8388609 bytes"],
    ["redis.call('set', 'k', 1) string.find(('a'):rep(1e5), '.*b')", "ran for more than 500 ms"],
    ["redis.call('set', 'k', 1) string.find(('a'):rep(1e6), ('a?'):rep(1e6))", "nothing was changed"],
    [
      "for i = 1, 99 do redis.call('setrange', '{k}' .. i, 1e6, 'x') end",
      "of a transaction may have at most",
    ],
    ["local s = ('x'):rep(1e6) while true do redis.call('publish', 'c', s) end", "may publish at most"],
    [
      "local t = {} for i = 1, 99 do t[i] = 'k' end redis.call('setrange', 'k', 1e6, 'x') redis.pcall('mget', unpack(t))",
      "the reply is larger than 68157440 bytes",
    ],
    ["#!lua flags=no-writes\nredis.call('set', 'k', 1)", "Write commands are not allowed"],
  ])("%j fails and changes nothing", async (script, error) => {
    using client = await connect(node);
    expect(await client.call("EVAL", script, "1", "k")).toContain(error);
    expect(await client.call("EVAL_RO", "return redis.call('exists', 'k')", "1", "k")).toBe(":0");
  });

  test("a declared key may not be too long", async () => {
    using client = await connect(node);
    expect(await client.call("EVAL", "return 1", "1", "k".repeat(65_535))).toBe(":1");
    expect(await client.call("EVAL", "return 1", "1", "k".repeat(65_536))).toContain("a key has 65536 bytes");
  });
});

test("EVAL_RO runs a script with a shebang only if it declares no-writes", async () => {
  using client = await connect("n1");
  expect(await client.call("EVAL_RO", "#!lua flags=no-writes\nreturn 1", "0")).toBe(":1");
  expect(await client.call("EVAL_RO", "#!lua\nreturn 1", "0")).toContain("script with write flag");
});

test("nodes do not repeat each other's random numbers", async () => {
  using client = await connect("n1");
  const script = "return math.random(1e9) .. math.random(1e9)";
  const replies = await client.pipeline(Array.from({ length: 90 }, (_, i) => ["EVAL", script, "1", `k${i}`]));
  expect(new Set(replies).size).toBe(90);
});

test("RESTORE takes IDLETIME or FREQ, but not both", async () => {
  using client = await connect("n1");
  expect(await client.call("RESTORE", "k", "0", "x", "FREQ", "1", "IDLETIME", "1")).toBe("-ERR syntax error");
});

test("BITOP with a key that is repeated thousands of times stays within the limits of a script", async () => {
  using client = await connect("n1");
  const script = `
    redis.call('set', KEYS[1], ('x'):rep(1e5))
    local sources, counts = {}, {}
    for i = 1, 3001 do sources[i] = KEYS[1] end
    for i, case in ipairs({{'xor', 3000}, {'xor', 3001}, {'and', 3000}, {'or', 3000}}) do
      assert(redis.call('bitop', case[1], KEYS[2], unpack(sources, 1, case[2])) == 1e5)
      counts[i] = redis.call('bitcount', KEYS[2], -1, -1)
    end
    return table.concat(counts)`;
  expect(await client.call("EVAL", script, "2", "{bits}in", "{bits}out")).toBe("$4\r\n0444");
});
