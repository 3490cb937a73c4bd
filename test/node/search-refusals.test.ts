/** Commands and options that fail because they cannot have their effect. */
import { afterAll, expect, test } from "bun:test";
import { SearchClient } from "../support/search/search-client.ts";
import { type MemoryNode, startMemoryNodes } from "../support/server/memory-node.ts";

const [{ node, port }] = (await startMemoryNodes(1)) as [MemoryNode];
const redis = await SearchClient.connect(port);
afterAll(async () => {
  redis[Symbol.dispose]();
  await node.stop();
});

test("a search fails if it is unfinished after its TIMEOUT", async () => {
  await redis.run("FT.CREATE late PREFIX 1 late: SCHEMA n NUMERIC");
  await redis.runAll(
    Array.from({ length: 3000 }, (_, n) => ["HSET", `late:${n}`, "n", "1", "v", "v".repeat(999)]),
  );
  for (const line of ["FT.SEARCH late * LIMIT 0 3000", "FT.AGGREGATE late * LOAD 1 v"]) {
    expect(String(await redis.run(`${line} TIMEOUT 1`).catch(String))).toContain("Timeout limit was reached");
    expect(((await redis.run(`${line} TIMEOUT 0`)) as unknown[]).length).toBeGreaterThan(3000);
  }
});

test("a script cannot empty a database without dropping its indexes", async () => {
  await redis.runAll([
    ["FT.CREATE", "kept", "PREFIX", "1", "kept:", "SCHEMA", "n", "NUMERIC"],
    ["HSET", "kept:1", "n", "1"],
  ]);
  const reply = await redis.run("EVAL", "return redis.call('flushdb')", "0").catch(String);
  expect(String(reply)).toContain("cannot drop the search indexes");
  expect(await redis.run("EXISTS kept:1")).toBe("1");
});
