/** FT.AGGREGATE and its cursors, on several groups. */
import { afterAll, expect, test } from "bun:test";
import type { Reply } from "../sim/clients/redis-replies.ts";
import { eventually } from "../support/eventually.ts";
import { recordOf, SearchClient } from "../support/search/search-client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const nodes = await startMemoryNodes(3, { shards: 4, groups: 2, timings: { tickMs: 100 } });
const [redis, other] = [
  await SearchClient.connect(nodes[0]!.port),
  await SearchClient.connect(nodes[1]!.port),
];
afterAll(async () => {
  for (const client of [redis, other]) client[Symbol.dispose]();
  await Promise.all(nodes.map(({ node }) => node.stop()));
});

await redis.run("FT.CREATE sales SCHEMA n NUMERIC shop TAG");
await redis.runAll(
  Array.from({ length: 30 }, (_, n) => [
    "HSET",
    `k${n}`,
    "n",
    `${n}`,
    "note",
    "a, b",
    ...(n < 29 ? ["shop", `s${n % 2}`] : []),
  ]),
);
const aggregate = async (steps: string, ...rest: string[]) =>
  ((await redis.run(`FT.AGGREGATE sales ${steps}`, ...rest)) as Reply[]).slice(1).map(recordOf);

test("GROUPBY reduces the rows of all groups", async () => {
  const reducers = ["SUM", "AVG", "MIN", "MAX", "COUNT_DISTINCT"].map(
    (name) => `REDUCE ${name} 1 @n AS ${name}`,
  );
  const rows = await aggregate(
    `* GROUPBY 1 @shop REDUCE COUNT 0 ${reducers.join(" ")} REDUCE QUANTILE 2 @n 0.5 AS median ` +
      "REDUCE STDDEV 1 @n AS deviation REDUCE FIRST_VALUE 4 @n BY @n DESC AS last SORTBY 2 @shop DESC",
  );
  expect(rows.map(({ shop }) => shop)).toEqual(["s1", "s0", undefined]);
  expect(rows[1]).toEqual({
    ...{ shop: "s0", __generated_aliascount: "15", SUM: "210", AVG: "14", MIN: "0", MAX: "28" },
    ...{ COUNT_DISTINCT: "15", median: "14", deviation: "8.94427191", last: "28" },
  });
});

test("steps run in their order, and a list belongs to several groups", async () => {
  expect(await aggregate("* APPLY @n*2 AS d FILTER @d>50 SORTBY 1 @d LIMIT 1 2")).toEqual([
    { n: "27", d: "54" },
    { n: "28", d: "56" },
  ]);
  expect(await aggregate("* SORTBY 1 @n")).toHaveLength(10);
  expect(await aggregate("* LOAD 1 @__key FILTER !exists(@shop)")).toEqual([{ __key: "k29" }]);
  expect(await redis.run("FT.AGGREGATE sales * LIMIT 0 0")).toEqual(["30"]);
  expect(await aggregate("* LOAD 1 note APPLY split(@note) AS w GROUPBY 1 @w REDUCE COUNT 0 AS c")).toEqual([
    { w: "a", c: "30" },
    { w: "b", c: "30" },
  ]);
});

test.each([
  ["2 + 3 * 2 ^ 3 ^ 2 % 1000", "538"],
  ["1 / 3", "0.333333333333"],
  ["@n == '7' && !(1 > 2) || 0", "1"],
  ["format('%s-%s%%', upper(@shop), strlen('abc'))", "S1-3%"],
  ["case(startswith(@shop, 's'), substr('abcdef', 1, -2), 0)", "bcd"],
  ["timefmt(86400 * 365 + 61)", "1971-01-01T00:01:01Z"],
  ["dayofyear(parsetime('2024-03-01', '%F'))", "60"],
  ["month(86400 * 40) + monthofyear(86400 * 40)", "2678401"],
  ["floor(geodistance('0,0', 0, 1) / 1000)", "111"],
])("APPLY %s gives %s", async (expression, result) => {
  expect(await aggregate("@n:[7] APPLY", expression, "AS", "x")).toMatchObject([{ x: result }]);
});

test.each([
  ["* APPLY @none AS x", "Property `none` not loaded nor in pipeline"],
  ["* GROUPBY 1 @shop SORTBY 1 @n", "Property `n` not loaded nor in pipeline"],
  ["* APPLY upper(@shop) AS x", "consider using EXISTS if applicable for shop"],
  ["* SORTBY 1 @n MAX 5 FILTER @n>1 SORTBY 1 @shop", "Multiple SORTBY steps are not allowed"],
  ["* APPLY 1+ AS x", "Syntax error"],
  ["* APPLY [1] AS x", "Syntax error"],
  ["* APPLY constructor(1) AS x", "Unknown function name"],
  ["* GROUPBY 0 REDUCE HLL 0", "No such reducer: HLL"],
  [`* APPLY ${"(".repeat(5000)} AS x`, "at most 4096 bytes"],
])("%s fails (%#)", async (steps, message) => {
  await expect(aggregate(steps)).rejects.toThrow(message);
});

test("a cursor continues on any node, and ends when it is read, deleted or idle", async () => {
  const open = async (options = "") =>
    (await redis.run(`FT.AGGREGATE sales * LOAD 1 n WITHCURSOR COUNT 7${options}`)) as [Reply[], string];
  const found: number[] = [];
  for (let [page, id] = await open(), round = 0; ; round++) {
    found.push(...page.slice(1).map((row) => Number(recordOf(row).n)));
    if (id === "0") break;
    [page, id] = (await [other, redis][round % 2]!.run(`FT.CURSOR READ sales ${id}`)) as [Reply[], string];
  }
  expect(found.sort((a, b) => a - b)).toEqual([...Array(30).keys()]);

  const [, deleted] = await open();
  expect(await other.run(`FT.CURSOR DEL sales ${deleted}`)).toBe("OK");
  await expect(redis.run(`FT.CURSOR READ sales ${deleted}`)).rejects.toThrow("Cursor not found");

  const heldBytes = async () => Number(/paused_reads:(\d+)/.exec(String(await redis.run("INFO memory")))![1]);
  await open(" MAXIDLE 1500");
  expect(await heldBytes()).toBeGreaterThan(0);
  await eventually("the idle cursor is freed", async () => (await heldBytes()) === 0);
});

test.each([
  ["WITHCOUNT LIMIT 0 5", 30, 5],
  ["WITHOUTCOUNT LIMIT 0 5 APPLY @n*2 AS d", 30, 5],
  ["WITHCOUNT FILTER @n<20 LIMIT 18 5", 20, 2],
  ["WITHCOUNT SORTBY 1 @n MAX 4", 30, 4],
  ["WITHCOUNT SORTBY 1 @n MAX 4 GROUPBY 1 @n", 4, 4],
  ["WITHCOUNT GROUPBY 1 @shop LIMIT 0 1", 3, 1],
  ["SORTBY 0", 30, 30],
  ["SORTBY 0 MAX 3", 30, 3],
])("%s has a total of %d, and %d rows", async (steps, total, length) => {
  const [first, ...rows] = (await redis.run(`FT.AGGREGATE sales * ${steps}`)) as Reply[];
  expect([Number(first), rows.length]).toEqual([total, length]);
});

test("the group of null is the lowest, whereas a missing value and nan come last", async () => {
  expect(await aggregate("* GROUPBY 1 @shop SORTBY 1 @shop MAX 1")).toEqual([{ shop: undefined }]);
  expect((await aggregate("* SORTBY 1 @shop MAX 30")).at(-1)).toEqual({});
  const sums = "* APPLY case(@n%2,@n,'none') AS odd GROUPBY 1 @n REDUCE SUM 1 @odd AS sum SORTBY 2 @sum DESC";
  expect((await aggregate(`${sums} LIMIT 13 3`)).map(({ sum }) => sum)).toEqual(["3", "1", "nan"]);
});

test("a generated alias keeps the characters beyond ASCII", async () => {
  const reply = await redis.client.call(
    ..."FT.AGGREGATE sales * LOAD 3 n AS Größe GROUPBY 0 REDUCE MAX 1 @Größe".split(" "),
  );
  expect(reply).toContain(Buffer.from("__generated_aliasmaxgröße").toString("latin1"));
});
