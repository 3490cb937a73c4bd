import { afterAll, beforeAll, expect, test } from "bun:test";
import { type MemoryNode, startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";

let node: MemoryNode;
let redis: RespClient;
beforeAll(async () => {
  node = (await startMemoryNodes(1, { server: { stopMsMax: 200 } }))[0]!;
  redis = await RespClient.connect(node.port);
});
afterAll(() => node.node.stop());

const members = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, i) => String(from + i).padEnd(4000, "x"));

test("large sets are combined by a merge, which keeps their order and needs no memory", async () => {
  await redis.pipeline([
    ["SADD", "a", ...members(0, 600)],
    ["SADD", "b", ...members(550, 1100)],
    ["SADD", "union", ...members(0, 1100)],
    ["SADD", "difference", ...members(0, 550)],
  ]);
  const [union, expectedUnion, difference, expectedDifference, empty] = await redis.pipeline([
    ["SUNION", "a", "missing", "b"],
    ["SMEMBERS", "union"],
    ["SDIFF", "a", "missing", "b"],
    ["SMEMBERS", "difference"],
    ["SDIFF", "missing", "a", "b"],
  ]);
  expect([union === expectedUnion, difference === expectedDifference, empty]).toEqual([true, true, "*0"]);
});
