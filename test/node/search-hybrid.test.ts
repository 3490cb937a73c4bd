/** FT.HYBRID, on several groups. */
import { afterAll, expect, test } from "bun:test";
import { createClient } from "redis";
import { recordOf, SearchClient } from "../support/search/search-client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const { node, port } = (await startMemoryNodes(1, { shards: 4, groups: 4 }))[0]!;
const redis = await SearchClient.connect(port);
afterAll(async () => {
  redis[Symbol.dispose]();
  await node.stop();
});

const vectorOf = (x: number) => Buffer.from(Float32Array.of(x, 0).buffer);
await redis.run(
  "FT.CREATE i PREFIX 1 d: SCORE_FIELD rank SCHEMA t TEXT g TAG v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2",
);
// Document n has the distance n² from the query's vector. Those from 5 on have the word, and later ones rank
// higher by DOCSCORE.
await redis.runAll(
  Array.from({ length: 40 }, (_, n) => [
    "HSET",
    `d:${n}`,
    "t",
    n < 5 ? "tulips" : "roses",
    "g",
    n % 2 ? "odd" : "even",
    "rank",
    `${n / 100}`,
    "v",
    vectorOf(n),
  ]),
);

async function hybrid(query: string, rest: string) {
  const words = rest.split(" ");
  const reply = recordOf(
    await redis.run("FT.HYBRID i SEARCH", query, ...words, "PARAMS", "2", "v", vectorOf(0)),
  );
  return { total: Number(reply.total_results), rows: (reply.results as never[]).map(recordOf) };
}
const keysOf = ({ rows }: { rows: Record<string, unknown>[] }) =>
  rows.map(({ __key }) => String(__key).slice(2)).join(" ");

test("by default, the ranks of 20 texts and 10 neighbors are fused, and ten rows have their key and score", async () => {
  const { total, rows } = await hybrid("roses", "SCORER DOCSCORE VSIM @v $v");
  expect([total, rows.length]).toEqual([30, 10]);
  expect(
    rows
      .slice(0, 2)
      .map(({ __key }) => __key)
      .sort(),
  ).toEqual(["d:0", "d:39"]);
  expect(Object.keys(rows[9]!)).toEqual(["__key", "__score"]);
  expect(Number(rows[9]!.__score)).toBeCloseTo(1 / 65, 11);
});

test("a document of both lists gets both shares", async () => {
  const { total, rows } = await hybrid(
    "roses",
    "SCORER DOCSCORE YIELD_SCORE_AS words VSIM @v $v KNN 4 K 6 EF_RUNTIME 10 YIELD_SCORE_AS near COMBINE RRF 6 WINDOW 99 CONSTANT 1 YIELD_SCORE_AS both LOAD 2 @__key @g FILTER @__key=='d:5' LIMIT 0 5",
  );
  const [{ words, near, both, ...rest }] = rows as [Record<string, string>];
  expect([total, rest]).toEqual([1, { __key: "d:5", g: "odd" }]);
  for (const [found, expected] of [
    [words, 0.05],
    [near, 1 / 26],
    [both, 1 / 36 + 1 / 7],
  ])
    expect(Number(found)).toBeCloseTo(expected as number, 7);
});

test("LINEAR adds the weighted scores", async () => {
  const found = await hybrid("roses", "SCORER DOCSCORE VSIM @v $v COMBINE LINEAR 6 ALPHA 2 BETA 1 WINDOW 2");
  expect(keysOf(found)).toBe("0 39 38 1");
  expect(found.rows.map(({ __score }) => Number(__score).toFixed(4))).toEqual([
    "1.0000",
    "0.7800",
    "0.7600",
    "0.5000",
  ]);
});

test.each([
  ["VSIM @v $v RANGE 4 RADIUS 9 EPSILON 0.01", "0 1 2 3"],
  ["VSIM @v $v RANGE 2 RADIUS 9 FILTER @g:{odd}", "1 3"],
  ["VSIM @v $v RANGE 2 RADIUS 9999 COMBINE RRF 2 WINDOW 3", "0 1 2"],
  ["VSIM @v $v KNN 2 K 2 FILTER 3 @g:{even} POLICY ADHOC", "0 2"],
  ["VSIM @v $v KNN 2 K 12 NOSORT", "0 1 2 3 4 5 6 7 8 9 10 11"],
  ["VSIM @v $v KNN 2 K 3 COMBINE RRF 2 YIELD_SCORE_AS s SORTBY 2 @__score ASC", "2 1 0"],
  ["VSIM @v $v LOAD 1 @__key LIMIT 0 5 FILTER @__score>1/63", "0 1"],
  ["VSIM @v $v KNN 2 K 12 LIMIT 9 5", "9 10 11"],
  ["VSIM @v $v KNN 2 K 4 SORTBY 2 @g DESC", "1 3 0 2"],
])("%s finds %s", async (rest, keys) => {
  expect(keysOf(await hybrid("nothing", rest))).toBe(keys);
});

test("the query of RedisVL's HybridQuery returns only the loaded fields", async () => {
  const found = await hybrid(
    "(~@t:(tulips | daisies) AND @g:{odd})",
    "SCORER BM25STD VSIM @v $v FILTER @g:{odd} COMBINE LINEAR 4 ALPHA 0.3 BETA 0.7 LOAD 2 @t @g LIMIT 0 3",
  );
  expect(found).toEqual({ total: 20, rows: ["tulips", "tulips", "roses"].map((t) => ({ t, g: "odd" })) });
});

test("the documents can be grouped", async () => {
  const { rows } = await hybrid(
    "tulips",
    "VSIM @v $v KNN 2 K 7 GROUPBY 1 @g REDUCE COUNT 0 AS n SORTBY 2 @n ASC",
  );
  expect(rows).toEqual([
    { g: "odd", n: "3" },
    { g: "even", n: "4" },
  ]);
});

test("node-redis reads the reply in RESP2 and RESP3", async () => {
  for (const RESP of [2, 3] as const) {
    const client = await createClient({ url: `redis://127.0.0.1:${port}`, RESP }).connect();
    const reply = await client.ft.hybrid("i", {
      SEARCH: { query: "nothing" },
      VSIM: { field: "@v", vector: "$v", method: { type: "KNN", K: 1 } },
      LOAD: ["@g"],
      PARAMS: { v: vectorOf(1) },
    });
    client.destroy();
    expect(reply).toMatchObject({ totalResults: 1, results: [{ g: "odd" }], warnings: [] });
  }
});

test.each([
  ["x", "SCORER BM25 LIMIT 0 1", "Unknown argument `LIMIT`"],
  ["x", "VSIM v $v", "Missing @ prefix"],
  ["x", "VSIM @t $v", "Expected a VECTOR field"],
  ["x", "VSIM @v $none", "No such parameter `none`"],
  ["x", "VSIM @v $v KNN 2 EF_RUNTIME 5", "Missing required argument K"],
  ["x", "VSIM @v $v KNN 2 K 0", "Invalid K value"],
  ["x", "VSIM @v $v RANGE 2 RADIUS -1", "Invalid RADIUS value"],
  ["x", "VSIM @v $v FILTER -@G:{odd}", "Unknown field"],
  ["x", "VSIM @v $v COMBINE LINEAR 2 ALPHA 1", "Missing value for BETA"],
  ["x", "VSIM @v $v COMBINE RRF 2 WINDOW 1000001", "Bad arguments for WINDOW"],
  ["x", "VSIM @v $v YIELD_SCORE_AS g LOAD 1 @g", "Property `g` specified more than once"],
  ["x", "VSIM @v $v WITHCURSOR", "the option WITHCURSOR in FT.HYBRID"],
  ["x", "VSIM @v $v NOSORT SORTBY 1 @g", "NOSORT is not allowed with SORTBY"],
  ["@v:[VECTOR_RANGE 1 $v]", "VSIM @v $v", "Vector expressions are not allowed"],
  ["x", "VSIM @v $v LOAD 1 g", "Missing prefix"],
  ["*=>[KNN 1 @v $v]", "VSIM @v $v", "Vector expressions are not allowed"],
])("SEARCH %s %s fails with %j", async (query, rest, message) => {
  await expect(hybrid(query, rest)).rejects.toThrow(message);
});
