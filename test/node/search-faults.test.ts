/** Searches whose requests are repeated, and commands that try to take a node's time. */
import { afterAll, expect, spyOn, test } from "bun:test";
import { SearchClient } from "../support/search/search-client.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";

const [{ node, port, handler }] = (await startMemoryNodes(1)) as [MemoryNode];
const redis = await SearchClient.connect(port);
afterAll(async () => {
  redis[Symbol.dispose]();
  await node.stop();
});

test("an aggregation is complete although a response is lost and its request is sent again", async () => {
  await redis.run("FT.CREATE lost PREFIX 1 lost: SCHEMA n NUMERIC");
  await redis.runAll(Array.from({ length: 3000 }, (_, n) => ["HSET", `lost:${n}`, "n", `${n}`]));
  await redis.search("lost", "*");
  const execute = handler.execute.bind(handler);
  using spy = spyOn(handler, "execute");
  spy.mockImplementation((request, sink, ...rest) => {
    if (request.kind !== "search") return execute(request, sink, ...rest);
    spy.mockImplementation(execute);
    execute(request, { reply: () => queueMicrotask(() => execute(request, sink, ...rest)) }, ...rest);
  });
  expect(await redis.run("FT.AGGREGATE lost * GROUPBY 0 REDUCE COUNT 0 AS n")).toEqual(["1", ["n", "3000"]]);
});
