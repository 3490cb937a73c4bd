/** How a read gets the pages of a tree for which the leader has no draft. */
import { expect, spyOn, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { laggingLeader } from "../../../test/support/replica/lagging-leader.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import { ReadTransaction } from "../../replica/read/read-transaction.ts";
import { Collection } from "../collection.ts";
import { UNMETERED } from "../work-meter.ts";
import { Page } from "./page.ts";
import type { Tree } from "./tree.ts";

const KEY = utf8("k");
const TIME = { index: 0, logMs: 0, clockMs: 0, wallMs: 0, checksClockExpiry: false };

/** Stores a sorted tree. Returns a function that opens it in a new read. */
function stored(items: Iterable<readonly [string, string]>) {
  const { run, apply, machine } = laggingLeader();
  run((transaction) => {
    const collection = Collection.create(transaction, KEY, "hash");
    for (const [key, value] of items) collection.tree.set(utf8(key), utf8(value));
    collection.save("hset");
  });
  apply();
  const reader = new ReadTransaction(machine.data, UNMETERED);
  const open = (): Tree => {
    reader.begin(shardId(1), undefined, TIME, undefined, 0);
    return Collection.open(reader, KEY, "hash")!.tree;
  };
  return { open, reader };
}

/** Each leaf holds four of them. */
const largeItems = (count: number) =>
  Array.from({ length: count }, (_, i) => [`${1000 + i}`, `${i}`.padEnd(480)] as const);

test("a lookup finds the same in a stored leaf as in a decoded one", () => {
  const random = seededRandom(testSeed("lookups in place"));
  // Many keys are prefixes of others, and a few have overflow pages.
  const randomKey = (): string =>
    random.below(2048).toString(2).slice(1) + (random.below(200) === 0 ? "x".repeat(300) : "");
  const model = new Map<string, string>();
  for (let i = 0; i < 600; i++) model.set(randomKey(), `${i}`.padEnd(random.below(50) === 0 ? 600 : 60));
  const { open } = stored(model);
  let tree = open();
  for (const key of ["", ...model.keys(), ...Array.from({ length: 600 }, randomKey)]) {
    if (random.below(4) === 0) tree = open();
    const value = tree.get(utf8(key));
    expect(value && fromUtf8(value), key).toBe(model.get(key));
  }
});

test("a read decodes a leaf only when it returns to it", () => {
  const tree = stored(largeItems(100)).open();
  using load = spyOn(Page, "load");
  for (const key of ["1000", "1050", "1099"]) expect(tree.has(utf8(key))).toBe(true);
  expect(load).not.toHaveBeenCalled();
  for (const key of ["1098", "1097", "1096"]) expect(tree.has(utf8(key))).toBe(true);
  expect(load).toHaveBeenCalledTimes(1);
});

test("two long cursors each reuse one buffer, and do not overwrite each other's leaf", () => {
  const items = largeItems(1600);
  const { open, reader } = stored(items);
  const tree = open();
  using take = spyOn(reader.buffers, "take");
  const [forward, backward] = [tree.range(0, tree.size), tree.range(0, tree.size, true)];
  const found: string[][] = [];
  while (forward.next() && backward.next()) found.push([forward.key(), backward.key()].map(fromUtf8));
  expect(found).toEqual(items.map(([key], i) => [key, items.at(-1 - i)![0]]));
  expect(take.mock.calls.length).toBeLessThan(200);
});
