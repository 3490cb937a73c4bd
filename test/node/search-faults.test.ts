/** Searches whose requests are repeated, and commands that try to take a node's time. */
import { afterAll, expect, spyOn, test } from "bun:test";
import { SCORERS } from "../../src/search/query/scorer.ts";
import { eventually } from "../support/eventually.ts";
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

test("refuses expressions and groups that need too much work for one row", async () => {
  await redis.run("FT.CREATE heavy PREFIX 1 heavy: SCHEMA n NUMERIC");
  await redis.run("HSET heavy:1 text", "a".repeat(1024 * 1024), "list", "a,".repeat(64));
  const run = (steps: string) => redis.run(`FT.AGGREGATE heavy * LOAD 2 text list ${steps} GROUPBY 0`);
  const lists = "APPLY split(@list) AS list";
  for (const steps of [
    Array(8)
      .fill(`FILTER ${Array(8).fill("strlen(@text)").join("+")}`)
      .join(" "),
    `FILTER ${Array(64).fill("(@text==@text)").join("+")}`,
    `${lists} GROUPBY 2 @list @text`,
    `${lists} GROUPBY 1 @list REDUCE COUNT_DISTINCT 1 @text`,
    `SORTBY 64 ${Array(64).fill("@text").join(" ")}`,
  ])
    await expect(run(steps), steps).rejects.toThrow("too much work");
  await run("APPLY upper(@text) AS text GROUPBY 1 @text");
});

test("leaves out a document for which the filter of its index needs too much work", async () => {
  const filter = Array(64).fill("strlen(@text)").join("+");
  await redis.run(`FT.CREATE filtered PREFIX 1 filtered: FILTER ${filter} SCHEMA n NUMERIC`);
  await redis.run("HSET filtered:large text", "a".repeat(1024 * 1024));
  await redis.run("HSET filtered:small text a");
  expect(await redis.found("filtered", "*")).toBe("small");
});

test("refuses to highlight a document that needs too much work", async () => {
  await redis.run("FT.CREATE marked PREFIX 1 marked: SCHEMA text TEXT NOSTEM");
  await redis.run("HSET marked:1 text", Array.from({ length: 5000 }, (_, n) => `w${n}`).join(" "));
  const query = Array.from({ length: 500 }, (_, n) => `%${"x".repeat(20)}${n}%`).join("|");
  await expect(redis.search("marked", `w1|${query}`, "HIGHLIGHT")).rejects.toThrow("too much work");
  expect(String(await redis.search("marked", "w1", "HIGHLIGHT"))).toContain("<b>w1</b>");
});

test("does not index a JSON document with too many vectors", async () => {
  await redis.run("FT.CREATE many ON JSON SCHEMA $.v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2");
  await redis.run("JSON.SET many $", `{"v":[${"[1],".repeat(70_000)}[1]]}`);
  expect(await redis.found("many", "*")).toBe("");
});

test("refuses a sample of nested lists, which a cursor could not send to another node", async () => {
  const sample = "GROUPBY 0 REDUCE RANDOM_SAMPLE 2 @n 1 AS n";
  await redis.run("FT.CREATE nested PREFIX 1 nested: SCHEMA n NUMERIC");
  await redis.run("HSET nested:1 n 1");
  expect(await redis.run(`FT.AGGREGATE nested * ${sample} ${sample}`)).toEqual(["1", ["n", [["1"]]]]);
  await expect(redis.run(`FT.AGGREGATE nested * ${sample} ${sample} ${sample}`)).rejects.toThrow(
    "lists of lists",
  );
});

test("finds documents as soon as the expiry of a field lets them pass the filter", async () => {
  const keys = Array.from({ length: 2000 }, (_, n) => `free:${n}`);
  await redis.run("FT.CREATE free PREFIX 1 free: FILTER !exists(@lock) SCHEMA n NUMERIC");
  await redis.runAll([...keys, "free:held"].map((key) => ["HSET", key, "n", "1", "lock", "1"]));
  await redis.run("HEXPIRE free:held 1000 FIELDS 1 lock");
  const deadline = String(Date.now() + 2000);
  await redis.runAll(keys.map((key) => ["HPEXPIREAT", key, deadline, "FIELDS", "1", "lock"]));
  await eventually("the fields expire", async () => (await redis.run("HEXISTS free:0 lock")) === "0", {
    intervalMs: 1,
  });
  expect(await redis.search("free", "*", "LIMIT 0 0")).toEqual(["2000"]);
  expect((await redis.info("free")).hash_indexing_failures).toBe("0");
});

test("FT.DROPINDEX DD keeps a key that has become another type, and deletes a changed document", async () => {
  await redis.run("FT.CREATE racing PREFIX 1 racing: SCHEMA n NUMERIC");
  await redis.runAll(["same", "changed", "replaced"].map((name) => ["HSET", `racing:${name}`, "n", "1"]));
  await redis.search("racing", "*");
  using other = await SearchClient.connect(port);
  const execute = handler.execute.bind(handler);
  using spy = spyOn(handler, "execute");
  let writes: Promise<void> | undefined;
  spy.mockImplementation((request, ...rest) => {
    if (request.kind !== "delete" && request.kind !== "transaction") return execute(request, ...rest);
    writes ??= other.runAll([
      ["SET", "racing:replaced", "text"],
      ["HSET", "racing:changed", "n", "2"],
    ]);
    void writes.then(() => execute(request, ...rest));
  });
  await redis.run("FT.DROPINDEX racing DD");
  expect(await redis.run("KEYS racing:*")).toEqual(["racing:replaced"]);
});

test("FT.DROPINDEX DD fails if a document changes in every pass", async () => {
  await redis.run("FT.CREATE restless PREFIX 1 restless: SCHEMA n NUMERIC");
  await redis.run("HSET restless:1 n 1");
  await redis.search("restless", "*");
  using other = await SearchClient.connect(port);
  const execute = handler.execute.bind(handler);
  using spy = spyOn(handler, "execute");
  spy.mockImplementation((request, ...rest) => {
    if (request.kind !== "transaction") return execute(request, ...rest);
    void other.run("HINCRBY restless:1 n 1").then(() => execute(request, ...rest));
  });
  expect(await redis.run("FT.DROPINDEX restless DD").catch(String)).toContain("keep writing documents");
  expect(await redis.run("HGET restless:1 n")).toBe("5");
  expect(await redis.run("FT._LIST")).toContain("restless");
});

test("gives a number as the score of an empty text, and of zero times an infinite factor", async () => {
  await redis.run("FT.CREATE blank PREFIX 1 blank: SCORE_FIELD factor SCHEMA text TEXT INDEXEMPTY");
  const scoreOf = async (query: string, scorer: string) =>
    Number((await redis.search("blank", query, `NOCONTENT WITHSCORES SCORER ${scorer}`))[2]);
  await redis.run("HSET blank:1 text", "");
  for (const scorer of SCORERS) expect(await scoreOf('@text:""', scorer), scorer).toBeWithin(0.1, 10);
  await redis.run("HSET blank:1 factor 1e39");
  expect(await scoreOf("~absent", "BM25STD")).toBe(0);
});
