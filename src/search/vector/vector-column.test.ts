import { expect, test } from "bun:test";
import { embeddings } from "../../../test/support/search/embeddings.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { dot } from "../../data/vector-sets/vectors.ts";
import { seededRandom } from "../../lib/prng.ts";
import { VectorColumn } from "./vector-column.ts";

const SEED = testSeed(import.meta.file);
const random = seededRandom(SEED);
const [ROWS, WANTED, QUERIES] = [2048, 20, 15];

const SHAPES = {
  embeddings: (vector: Float64Array) => vector,
  "vectors of many lengths": (vector: Float64Array) => {
    const length = 10 ** (2 * random.float());
    return vector.map((number) => length * number);
  },
  "sparse vectors": (vector: Float64Array) => vector.map((number) => (random.below(20) === 0 ? number : 0)),
  "distant vectors": (vector: Float64Array) => vector.map((number) => 1000 + number),
  "tiny vectors": (vector: Float64Array) => vector.map((number) => 1e-22 * number),
};

/** The last number is the highest share of the rows whose codes a scan may look at. */
test.each([
  ["embeddings", "IP", 768, 0.2],
  ["embeddings", "L2", 1000, 0.2],
  ["embeddings", "L2", 4096, 0.2],
  ["embeddings", "L2", 4370, 1],
  ["vectors of many lengths", "IP", 100, 0.5],
  ["vectors of many lengths", "L2", 100, 1],
  ["sparse vectors", "L2", 300, 1],
  ["distant vectors", "L2", 64, 0.5],
  ["distant vectors", "IP", 64, 1],
  ["tiny vectors", "L2", 64, 1],
] as const)(
  "the signs of %s by %s in %d dimensions lose hardly any neighbors",
  (shape, metric, dimensions, share) => {
    const next = embeddings(SEED, dimensions);
    const draw = () => SHAPES[shape](new Float64Array(next()));
    const vectors = Array.from({ length: ROWS }, draw);
    const column = new VectorColumn({ dimensions, metric, algorithm: "HNSW" });
    for (const [row, vector] of vectors.entries()) column.set(row, row === 1500 ? undefined : vector.slice());
    const all = new Int32Array(ROWS / 32).fill(-1);
    const missed = [0, 0];
    const work = [0, 0];
    for (let round = 0; round < QUERIES; round++) {
      const query = draw();
      const distances = vectors.map((vector) =>
        metric === "IP"
          ? 1 - dot(query, vector)
          : vector.reduce((sum, x, at) => sum + (x - query[at]!) ** 2, 0),
      );
      const limit = distances.toSorted((a, b) => a - b)[WANTED - 1]!;
      for (const [at, isExact] of [true, false].entries()) {
        const found = new Set<number>();
        for (const us of column.scan(query, all, { limit, isExact, add: (row) => found.add(row) }))
          work[at]! += us;
        missed[at]! += distances.filter((distance, row) => distance <= limit && !found.has(row)).length;
        expect(found).toContain(1500);
      }
    }
    expect(missed[0]).toBe(0);
    expect(missed[1]).toBeLessThanOrEqual(2);
    // The signs count as an eighth of the work.
    expect(work[1]! / work[0]!).toBeLessThanOrEqual(share + 1 / 8);
  },
);
