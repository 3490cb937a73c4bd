import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { type Random, seededRandom } from "../../lib/prng.ts";
import { BufferPool } from "../buffer-pool.ts";
import { type CollectionHeader, emptyHeader } from "../collection-header.ts";
import { DecodedCollection } from "../decoded-collection.ts";
import type { PageStore } from "../transaction.ts";
import { UNMETERED } from "../work-meter.ts";
import { PAGE_LIMITS, type PageLimits } from "./balance.ts";
import { NO_BYTES, Page, ROOT } from "./page.ts";
import { PageCache } from "./page-cache.ts";
import { Tree } from "./tree.ts";

const SMALL: PageLimits = { leafBytes: 2048, innerBytes: 1024, items: 8 };

/** A tree whose pages are saved to a map, and loaded again, at each `reopen`. */
function storedTree(limits: PageLimits) {
  const pages = new Map<number, Uint8Array>();
  const store: PageStore = {
    work: UNMETERED,
    revision: 1,
    buffers: new BufferPool(),
    keptPages: undefined,
    newCollectionId: () => 1,
    getPage: (_shard, _id, page) => pages.get(page)!,
    putPage: (_shard, _id, page, value) => void pages.set(page, value),
    editPage: (_shard, _id, page, edits) => {
      for (const { offset, length, value: bytes } of edits) {
        const old = pages.get(page)!;
        pages.set(page, Buffer.concat([old.subarray(0, offset), bytes, old.subarray(offset + length)]));
      }
    },
    deletePage: (_shard, _id, page) => expect(pages.delete(page)).toBe(true),
    copyPages: () => expect.unreachable(),
  };
  const cacheOf = (header: CollectionHeader, root: Page) =>
    new PageCache(store, shardId(0), new DecodedCollection(header, root, 0, 0));
  const first = Page.create(store.buffers, ROOT, 0, NO_BYTES);
  let cache = cacheOf(emptyHeader("list"), first);
  const stored = {
    pages,
    get usage() {
      return cache.usage;
    },
    tree: new Tree(cache, first, limits),
    reopen() {
      cache.save();
      const root = Page.load(store.buffers, ROOT, stored.tree.root.copy());
      cache = cacheOf({ ...emptyHeader("list"), usage: cache.usage }, root);
      stored.tree = new Tree(cache, root, limits);
    },
  };
  return stored;
}

/** Some are long enough for overflow pages, and share more than the prefix that a page holds. */
function randomText(random: Random): string {
  return "p".repeat([0, 0, 0, 0, 127, 255, 600][random.below(7)]!) + random.below(300);
}

function itemsOf(tree: Tree, from = 0, to = tree.size, isReverse = false): string[][] {
  const items: Uint8Array[][] = [];
  for (const cursor = tree.range(from, to, isReverse); cursor.next(); )
    items.push([cursor.key(), cursor.value()]);
  return items.map((item) => item.map(fromUtf8));
}

test.each([
  ["sorted", SMALL],
  ["sorted", PAGE_LIMITS],
  ["positional", SMALL],
  ["positional", PAGE_LIMITS],
])("a %s tree equals an array, and frees all of its pages (%j)", (kind, limits) => {
  const random = seededRandom(testSeed("tree.test.ts"));
  const stored = storedTree(limits);
  const model: string[][] = [];
  let height = 0;
  for (let step = 0; step < 9000; step++) {
    const { tree } = stored;
    const grows = random.below(10) < (step % 3000 < 2000 ? 9 : 2);
    const [key, value] = [randomText(random), randomText(random)];
    const anyRank = [0, model.length, random.below(model.length + 1)][random.below(3)]!;
    if (kind === "sorted") {
      const rank = model.filter(([other]) => other! < key).length;
      const exists = model[rank]?.[0] === key;
      expect(tree.rankOf(utf8(key))).toBe(rank);
      expect(tree.get(utf8(key))).toEqual(exists ? utf8(model[rank]![1]!) : undefined);
      expect(grows ? !tree.set(utf8(key), utf8(value)) : tree.delete(utf8(key))).toBe(exists);
      model.splice(rank, Number(exists), ...(grows ? [[key, value]] : []));
    } else if (grows) {
      tree.insertAt(anyRank, utf8(key), utf8(value));
      model.splice(anyRank, 0, [key, value]);
    } else if (anyRank < model.length) {
      tree.setValueAt(anyRank, utf8(value));
      model[anyRank]![1] = value;
    }
    const to = Math.min(model.length, anyRank + random.below(random.below(40) === 0 ? 200 : 4));
    const from = Math.min(anyRank, to);
    expect(itemsOf(tree, from, to, true)).toEqual(model.slice(from, to).reverse());
    if (!grows) {
      tree.removeRange(from, to);
      model.splice(from, to - from);
    }
    expect(tree.size).toBe(model.length);
    height = Math.max(height, tree.root.height);
    if (random.below(3) === 0) stored.reopen();
    if (step % 500 === 0) expect(itemsOf(stored.tree)).toEqual(model);
  }
  expect(height).toBeGreaterThanOrEqual(2);
  stored.tree.removeRange(0, model.length);
  stored.reopen();
  expect(stored.pages.size).toBe(0);
  expect(stored.usage).toMatchObject({ treePages: 0, overflowBytes: 0 });
});

test("returned bytes stay valid when their page changes", () => {
  const { tree } = storedTree(PAGE_LIMITS);
  tree.insertAt(0, NO_BYTES, utf8("old"));
  const value = tree.valueAt(0);
  tree.setValueAt(0, utf8("new"));
  expect(fromUtf8(value)).toBe("old");
});

test.each(["first", "last"])(
  "a tree that grows at its %s item has full pages, and thinning it merges them",
  (end) => {
    const stored = storedTree(PAGE_LIMITS);
    const value = new Uint8Array(96);
    for (let i = 0; i < 10_000; i++) stored.tree.insertAt(end === "first" ? 0 : i, NO_BYTES, value);
    expect(stored.usage.treePages).toBeLessThan(520);
    for (let rank = 0; rank < 500; rank++) stored.tree.removeRange(rank + 1, rank + 20);
    expect(stored.usage.treePages).toBeLessThan(110);
  },
);
