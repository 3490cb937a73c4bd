import { expect, test } from "bun:test";
import { xxh32Of } from "../../lib/hash.ts";
import { seededRandom } from "../../lib/prng.ts";
import { HashIndex } from "./hash-index.ts";
import { NODE_INTS } from "./memtable-nodes.ts";

test("the newest node of each key is found while the index grows", () => {
  const random = seededRandom(5);
  const keys = 20_000;
  // Nodes n and n + `keys` have the key n, of two to nine bytes.
  const arena = new Uint8Array(keys * 9);
  const keyAt = (n: number): [number, number] => [n * 9, n * 9 + 2 + (n % 8)];
  for (let n = 0; n < keys; n++) {
    const [start, end] = keyAt(n);
    new DataView(arena.buffer).setUint16(start, n);
    for (let i = start + 2; i < end; i++) arena[i] = n;
  }
  const index = new HashIndex();
  const find = (n: number): [node: number, keyOffset: number] => {
    const [start, end] = keyAt(n);
    const bucket = index.bucketOf(arena, arena.slice(start, end), 0, end - start, xxh32Of(arena, start, end));
    return [index.nodeIn(bucket), index.keyOffsetIn(bucket)];
  };
  const newest = new Map<number, number>();
  for (let i = 0; i < keys * 2; i++) {
    const n = random.below(keys);
    const node = (n + 1 + (random.below(2) === 0 ? 0 : keys)) * NODE_INTS;
    const [start, end] = keyAt(n);
    const hash = xxh32Of(arena, start, end);
    if (i % 1000 === 0) index.reserve(1000);
    const bucket = index.bucketOf(arena, arena, start, end, hash);
    expect(index.nodeIn(bucket)).toBe(newest.get(n) ?? 0);
    if (random.below(3) === 0) continue;
    index.set(bucket, hash, node, start, end - start);
    newest.set(n, node);
  }
  for (let n = 0; n < keys; n++) {
    const node = newest.get(n);
    expect(find(n)).toEqual(node === undefined ? [0, 0] : [node, keyAt(n)[0]]);
  }
  expect(index.byteLength).toBe(newest.size * 32);
  index.clear();
  expect(index.byteLength).toBe(0);
  for (let n = 0; n < keys; n++) expect(find(n)).toEqual([0, 0]);
});
