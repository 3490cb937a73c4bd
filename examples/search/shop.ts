/**
 * Indexes a few products, and finds them by words, by similarity and in groups. Argument: a node's address.
 */
import { createClient } from "redis";

const INDEX = "products";

/** Real embeddings come from a model. These say how well a product suits rain, cold and sun. */
const PRODUCTS = [
  { name: "Light rain jacket", kind: "jackets", price: 80, embedding: [0.9, 0.2, 0.1] },
  { name: "Down jacket", kind: "jackets", price: 220, embedding: [0.2, 1, 0] },
  { name: "Rubber boots for rainy days", kind: "shoes", price: 40, embedding: [1, 0.4, 0] },
  { name: "Lined winter boots", kind: "shoes", price: 95, embedding: [0.4, 0.9, 0] },
  { name: "Sandals", kind: "shoes", price: 30, embedding: [0, 0, 1] },
];

const redis = await createClient({ url: `redis://${process.argv[2] ?? "127.0.0.1:7001"}` }).connect();

if (!(await redis.ft._list()).includes(INDEX)) {
  await redis.ft.create(
    INDEX,
    {
      name: { type: "TEXT" },
      kind: { type: "TAG" },
      price: { type: "NUMERIC" },
      embedding: { type: "VECTOR", ALGORITHM: "FLAT", TYPE: "FLOAT32", DIM: 3, DISTANCE_METRIC: "COSINE" },
    },
    { ON: "HASH", PREFIX: "product:" },
  );
}

// A search sees every acknowledged write, so the program need not wait for the index.
for (const [id, product] of PRODUCTS.entries())
  await redis.hSet(`product:${id}`, { ...product, embedding: bytesOf(product.embedding) });

console.log('With the word "boot", the cheapest first:');
const boots = await redis.ft.search(INDEX, "@name:boot", { SORTBY: "price", RETURN: ["name", "price"] });
for (const { value } of boots.documents) console.log(`  ${value.name}: ${value.price}`);

console.log("Best for cold weather, up to a price of 100:");
const nearest = await redis.ft.search(INDEX, "@price:[0 100]=>[KNN 2 @embedding $cold AS distance]", {
  PARAMS: { cold: bytesOf([0, 1, 0]) },
  SORTBY: "distance",
  RETURN: ["name", "distance"],
});
for (const { value } of nearest.documents)
  console.log(`  ${value.name}: distance ${Number(value.distance).toFixed(2)}`);

console.log("By kind:");
const kinds = await redis.ft.aggregate(INDEX, "*", {
  STEPS: [
    {
      type: "GROUPBY",
      properties: "@kind",
      REDUCE: [
        { type: "COUNT", AS: "count" },
        { type: "AVG", property: "@price", AS: "average" },
      ],
    },
    { type: "SORTBY", BY: "@kind" },
  ],
});
for (const { kind, count, average } of kinds.results)
  console.log(`  ${kind}: ${count} products, average price ${average}`);

await redis.close();

/** A hash stores a vector as the bytes of its numbers. */
function bytesOf(vector: readonly number[]): Buffer {
  return Buffer.from(new Float32Array(vector).buffer);
}
