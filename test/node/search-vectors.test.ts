/** Nearest neighbors and vector ranges, against a comparison with every vector. */
import { afterAll, expect, test } from "bun:test";
import { assembleKernel, KERNEL } from "../../scripts/assemble-wasm.ts";
import { seededRandom } from "../../src/lib/prng.ts";
import { recordOf, SearchClient } from "../support/search/search-client.ts";
import { testSeed } from "../support/seed.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const { node, port } = (await startMemoryNodes(1, { shards: 4, groups: 2 }))[0]!;
const redis = await SearchClient.connect(port);
afterAll(async () => {
  redis[Symbol.dispose]();
  await node.stop();
});

const random = seededRandom(testSeed("vectors"));
const DIMENSIONS = 19;
const dot = (a: number[], b: number[]) => a.reduce((sum, x, at) => sum + x * b[at]!, 0);
const DISTANCES = {
  L2: (a: number[], b: number[]) => a.reduce((sum, x, at) => sum + (x - b[at]!) ** 2, 0),
  IP: (a: number[], b: number[]) => 1 - dot(a, b),
  COSINE: (a: number[], b: number[]) => 1 - dot(a, b) / Math.sqrt(dot(a, a) * dot(b, b)),
};
const ARRAYS = {
  FLOAT32: Float32Array,
  FLOAT64: Float64Array,
  FLOAT16: Float16Array,
  INT8: Int8Array,
  UINT8: Uint8Array,
};
const blobOf = (type: keyof typeof ARRAYS, numbers: number[]) =>
  new Uint8Array(new ARRAYS[type](numbers).buffer);

test("dots.wasm is assembled from dots.wat", async () => {
  expect(await Bun.file(`${KERNEL}.wasm`).bytes()).toEqual(new Uint8Array(await assembleKernel()));
});

test.each([
  ["FLOAT32", "COSINE", "HASH", 2400, 0, 1],
  ["FLOAT32", "L2", "JSON", 200, 1000, 1],
  ["FLOAT64", "IP", "HASH", 200, 0, 1e60],
  ["FLOAT64", "L2", "HASH", 200, 0, 1e-60],
  ["FLOAT16", "IP", "HASH", 200, 3, 1],
  ["INT8", "L2", "JSON", 200, 0, 120],
  ["UINT8", "COSINE", "HASH", 200, 125, 120],
] as const)(
  "%s vectors by %s in %s keys are found exactly",
  async (type, metric, on, count, mean, spread) => {
    const draw = () => [
      ...new ARRAYS[type](Array.from({ length: DIMENSIONS }, () => mean + spread * (2 * random.float() - 1))),
    ];
    const vectors = Array.from({ length: count }, draw);
    const path = on === "JSON" ? "$." : "";
    await redis.run("FLUSHDB");
    await redis.run(
      `FT.CREATE v ON ${on} SCHEMA ${path}n AS n NUMERIC ${path}v AS v VECTOR HNSW 6 TYPE ${type} DIM ${DIMENSIONS} DISTANCE_METRIC ${metric}`,
    );
    await redis.runAll(
      vectors.map((v, n) =>
        on === "JSON"
          ? ["JSON.SET", `${n}`, "$", JSON.stringify({ n, v })]
          : ["HSET", `${n}`, "n", `${n}`, "v", blobOf(type, v)],
      ),
    );
    for (let round = 0; round < 5; round++) {
      const query = draw();
      const search = (text: string, options: string) =>
        redis.search("v", text, `${options} DIALECT 2 PARAMS 2 q`, blobOf(type, query));
      const distances = vectors.map((vector) => DISTANCES[metric](query, vector));
      const nearest = [...distances.keys()]
        .filter((n) => n >= 50)
        .sort((a, b) => distances[a]! - distances[b]!);
      const [total, ...rows] = await search("@n:[50 inf]=>[KNN 9 @v $q AS d]", "SORTBY d RETURN 1 d");
      expect(total).toBe("9");
      // Equal distances may come in either order, so this compares the distances of the keys.
      for (let rank = 0; rank < 9; rank++) {
        const expected = distances[nearest[rank]!]!;
        for (const found of [distances[Number(rows[2 * rank])]!, Number(recordOf(rows[2 * rank + 1]).d)])
          expect(Math.abs(found - expected)).toBeLessThanOrEqual(1e-6 * Math.abs(expected));
      }
      const radius = (distances[nearest[20]!]! + distances[nearest[21]!]!) / 2;
      if (radius < 0) continue;
      const [, ...keys] = await search(`@v:[VECTOR_RANGE ${radius} $q]`, "NOCONTENT SORTBY n LIMIT 0 9999");
      expect(keys.map(Number)).toEqual([...distances.keys()].filter((n) => distances[n]! <= radius));
    }
  },
);

test("neighbors can be sorted by another field, and a document may have several vectors or none", async () => {
  await redis.run("FLUSHDB");
  await redis.run(
    "FT.CREATE v ON JSON SCHEMA $.n AS n NUMERIC $.v AS v VECTOR FLAT 6 TYPE BFLOAT16 DIM 1 DISTANCE_METRIC L2",
  );
  const documents = [{ v: [1] }, { v: [[9], [2]] }, { v: [3] }, { v: [8] }, {}, { v: [1, 2] }];
  await redis.runAll(documents.map((each, n) => ["JSON.SET", `${n}`, "$", JSON.stringify({ ...each, n })]));
  const ranked = (query: string, options: string) =>
    redis.ranked("v", query, `${options} PARAMS 2 q`, new Uint8Array(2));
  expect(await ranked("*=>[KNN 99 @v $q]", "")).toBe("0 1 2 3");
  expect(await ranked("*=>[KNN 3 @v $q]", "SORTBY n DESC LIMIT 1 5")).toBe("1 0");
  expect(await ranked("*=>[KNN 3 @v $q EF_RUNTIME 9]=>{$yield_distance_as: d}", "SORTBY d DESC")).toBe(
    "2 1 0",
  );
  expect(await ranked("@v:[VECTOR_RANGE 9 $q]=>{$YIELD_DISTANCE_AS: d} -@n:[0 0]", "SORTBY d DESC")).toBe(
    "2 1",
  );
  expect(await redis.info("v")).toMatchObject({ num_docs: "5", hash_indexing_failures: "1" });
  await expect(redis.search("v", "*=>[KNN 1 @v $q]", "PARAMS 2 q abc")).rejects.toThrow("blob size (3)");
  await expect(redis.search("v", "*=>[KNN 1 @n $q]", "PARAMS 2 q ab")).rejects.toThrow("VECTOR field");
});
