import { expect, test } from "bun:test";
import { testSeed } from "../../../test/support/seed.ts";
import { seededRandom } from "../../lib/prng.ts";
import { childrenOf, HashTree, nodeAt } from "./hash-tree.ts";

test("two trees differ exactly at the nodes above keys whose records differ, also if one is deeper", () => {
  const random = seededRandom(testSeed("hash-tree"));
  const word = () => random.below(0xffff_ffff);
  const [ours, theirs] = [new HashTree(3), new HashTree(4)];
  const changed = new Set<number>();
  for (let key = 0; key < 5000; key++) {
    const [keyHash, high, low] = [word(), word(), word()];
    ours.toggle(keyHash, high, low);
    // Another order of writes, with an older record in between, gives the same hash.
    theirs.toggle(keyHash, low, high);
    theirs.toggle(keyHash, high, low);
    if (key % 1000 === 0) changed.add(nodeAt(ours.depth, keyHash));
    else theirs.toggle(keyHash, low, high);
  }
  let nodes = [0];
  for (let level = 0; level <= ours.depth; level++) {
    if (level > 0) nodes = childrenOf(nodes);
    nodes = ours.differing(level, nodes, theirs.hashesOf(level, nodes));
  }
  expect(changed.size).toBeGreaterThan(0);
  expect(nodes).toEqual([...changed].sort((a, b) => a - b));
});

test("the root of a tree without records is 0, also after a key was deleted", () => {
  const tree = new HashTree(2);
  tree.toggle(0xdead_beef, 0xffff_ffff, 2);
  expect(tree.root).toBeGreaterThan(0);
  tree.toggle(0xdead_beef, 0xffff_ffff, 2);
  expect(tree.root).toBe(0);
});
