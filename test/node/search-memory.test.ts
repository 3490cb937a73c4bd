import { expect, test } from "bun:test";
import { eventually } from "../support/eventually.ts";
import { SearchClient } from "../support/search/search-client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

test("the builds of a node come to rest if its indexes do not fit into memory", async () => {
  const indexMemory = { ownBytes: 256 * 1024, bytesMax: 256 * 1024 };
  const nodes = await startMemoryNodes(3, { shards: 4, groups: 4, indexMemory, timings: { tickMs: 100 } });
  try {
    using redis = await SearchClient.connect(nodes[0]!.port);
    const tags = (n: number) => Array.from({ length: 8 }, (_, at) => `${n}-${at}`).join(",");
    await redis.runAll(Array.from({ length: 4000 }, (_, n) => ["HSET", `k${n}`, "tags", tags(n)]));
    await redis.run("FT.CREATE all SCHEMA tags TAG");
    expect(await redis.search("all", "*", "LIMIT 0 0")).toEqual(["4000"]);
    const statuses = () => nodes.map(({ node }) => node.components!.searches.indexes.status);
    await eventually("no node builds", () => statuses().every((status) => status?.building === 0));
  } finally {
    await Promise.all(nodes.map(({ node }) => node.stop()));
  }
});
