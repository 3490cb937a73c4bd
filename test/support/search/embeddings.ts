import { seededRandom } from "../../../src/lib/prng.ts";

const TOPICS = 200;

/**
 * Returns a source of synthetic vectors of the length 1, which resemble text embeddings. Each has a direction
 * that all share, one of some topics of unequal size, and noise. The variance along axis i is 1 / (i + 8).
 */
export function embeddings(seed: number, dimensions: number): () => Float32Array {
  const random = seededRandom(seed);
  const normals = Float32Array.from(
    { length: 1 << 14 },
    () => Math.sqrt(-2 * Math.log(1 - random.float())) * Math.cos(2 * Math.PI * random.float()),
  );
  const spread = Float32Array.from({ length: dimensions }, (_, at) => (at + 8) ** -0.5);
  const noise = (): Float32Array => {
    const vector = new Float32Array(dimensions);
    for (let at = 0; at < dimensions; at++) vector[at] = spread[at]! * normals[random.below(normals.length)]!;
    return vector;
  };
  const [common, ...topics] = Array.from({ length: 1 + TOPICS }, noise);
  return () => {
    const [vector, topic] = [noise(), topics[Math.floor(TOPICS * random.float() ** 2)]!];
    for (let at = 0; at < dimensions; at++) vector[at]! += 0.7 * (common![at]! + topic[at]!);
    for (let at = 0, norm = Math.sqrt(productOf(vector, vector)); at < dimensions; at++) vector[at]! /= norm;
    return vector;
  };
}

export function productOf(a: Float32Array, b: Float32Array): number {
  let sum = 0;
  for (let at = 0; at < a.length; at++) sum += a[at]! * b[at]!;
  return sum;
}
