/** Compiled scripts meet the disk, several shards and the coordinator. */
import { expect, test } from "bun:test";
import { startColdNodes } from "../support/server/cold-node.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

test.each([
  ["a plain SET reads nothing from the disk", "redis.call('SET', 'k' .. i, 'x')", false],
  ["redis.pcall lets the node fetch missing keys together", "redis.pcall('INCR', 'k' .. i)", true],
])("in a compiled script, %s", async (_, command, fetches) => {
  const [node] = await startColdNodes(1, { compileScripts: "always" });
  await using _stop = { [Symbol.asyncDispose]: () => node!.memory.node.stop() };
  using client = await RespClient.connect(node!.memory.port);
  await client.pipeline(Array.from({ length: 100 }, (_, i) => ["SET", `k${i}`, "1"]));
  await node!.chill();
  const before = node!.fetches;
  node!.blockingLookups = 0;
  expect(await client.call("EVAL", `for i = 0, 99 do ${command} end return 1`, "0")).toBe(":1");
  expect([node!.fetches > before, node!.blockingLookups]).toEqual([fetches, 0]);
  expect(await client.call("GET", "k99")).toBe(fetches ? "$1\r\n2" : "$1\r\nx");
  expect(node!.memory.server.commandRunner.compilations.runs).toBeGreaterThan(0);
});

test("the coordinator's guesses cause no bail-outs", async () => {
  const [node] = await startMemoryNodes(1, { shards: 4, groups: 4, compileScripts: "always" });
  await using _stop = { [Symbol.asyncDispose]: () => node!.node.stop() };
  using client = await RespClient.connect(node!.port);
  await client.pipeline(Array.from({ length: 8 }, (_, i) => ["SET", `n${i}`, "1"]));
  const script = "local sum = 0 for i = 0, 7 do sum = sum + redis.call('GET', 'n' .. i) end return sum";
  expect(await client.call("EVAL", script, "1", "n0")).toBe(":8");
  expect(node!.server.commandRunner.compilations.bailOuts).toEqual({ error: 0, unsupported: 0, budget: 0 });
});

test("a compiled script finds each key in its own shard", async () => {
  const [node] = await startMemoryNodes(1, { shards: 8, groups: 1, compileScripts: "always" });
  await using _stop = { [Symbol.asyncDispose]: () => node!.node.stop() };
  using client = await RespClient.connect(node!.port);
  const script = `for i = 1, 16 do
    redis.call('RPUSH', 'from' .. i, i, 0) redis.call('RPOPLPUSH', 'from' .. i, 'to' .. i)
    redis.call('LPUSH', 'from' .. i, 0)
  end return 1`;
  expect(await client.call("EVAL", script, "0")).toBe(":1");
  expect(node!.server.commandRunner.compilations.runs).toBe(1);
  for (let i = 1; i <= 16; i++) {
    const lengths = [await client.call("LLEN", `from${i}`), await client.call("LLEN", `to${i}`)];
    expect(lengths).toEqual([":2", ":1"]);
  }
});
