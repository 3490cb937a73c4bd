import { expect, spyOn, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { HIGHEST_LIMITS } from "../../../protocol/step-limits.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { type Random, seededRandom } from "../../lib/prng.ts";
import { BufferPool } from "../buffer-pool.ts";
import { type CollectionHeader, emptyHeader } from "../collection-header.ts";
import { DecodedCollection } from "../decoded-collection.ts";
import type { PageStore } from "../transaction.ts";
import { UNMETERED } from "../work-meter.ts";
import { PAGE_LIMITS, type PageLimits } from "./balance.ts";
import { hasValue, type Item } from "./fields.ts";
import { NO_BYTES, Page, ROOT } from "./page.ts";
import { PageCache } from "./page-cache.ts";
import { Path } from "./path.ts";
import { referencesIn } from "./references.ts";
import { spansOf } from "./spans.ts";
import { Tree } from "./tree.ts";

const SMALL: PageLimits = { leafBytes: 2048, innerBytes: 1024, items: 8 };

/** A tree whose pages are saved to a map, and loaded again, at each `reopen`. */
function storedTree(limits: PageLimits, work = UNMETERED) {
  const pages = new Map<number, Uint8Array>();
  const store: PageStore = {
    work,
    revision: 1,
    limits: HIGHEST_LIMITS,
    buffers: new BufferPool(),
    newCollectionId: () => 1,
    getPage: (_shard, _id, page) => {
      stored.reads++;
      return pages.get(page)!;
    },
    putPage: (_shard, _id, page, value) => {
      stored.writtenBytes += value.length;
      pages.set(page, value);
    },
    editPage: (_shard, _id, page, edits) => {
      for (const { offset, length, value: bytes } of edits) {
        stored.writtenBytes += bytes.length;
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
    limits,
    reads: 0,
    writtenBytes: 0,
    get cache() {
      return cache;
    },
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

function itemOf([key, value]: string[]): Item {
  return { key: utf8(key!), value: utf8(value!) };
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
      tree.insertAt(anyRank, [itemOf([key, value])]);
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

/**
 * Checks the saved tree: its weights, heights and page sizes, that exactly its pages are stored, and the
 * counts from which a size limit computes its size.
 */
function expectIntact({ tree, pages, usage, limits }: ReturnType<typeof storedTree>): void {
  const found = { numbers: [] as number[], treePages: 0, overflowBytes: 0 };
  const visit = (page: Page): void => {
    for (const { page: number, overflowBytes } of referencesIn(page.copy())) {
      found.numbers.push(number);
      if (overflowBytes === undefined) found.treePages++;
      else found.overflowBytes += pages.get(number)!.length;
    }
    expect(page.length).toBeLessThanOrEqual(limits.items);
    expect(page.size).toBeLessThanOrEqual(page.height === 0 ? limits.leafBytes : limits.innerBytes);
    if (page.height === 0) return;
    expect(page.valueAt(0) - page.keyAt(0)).toBe(2);
    for (let index = 0; index < page.length; index++) {
      const child = Page.load(new BufferPool(), 0, pages.get(page.childNumber(index))!);
      expect([child.height, child.weight]).toEqual([page.height - 1, page.childWeight(index)]);
      expect(child.length).toBeGreaterThan(0);
      visit(child);
    }
  };
  visit(tree.root);
  expect(tree.root.height === 0 || tree.root.length > 1).toBe(true);
  expect(found.numbers.sort()).toEqual([...pages.keys()].sort());
  expect(usage).toMatchObject({ treePages: found.treePages, overflowBytes: found.overflowBytes });
}

function resultOf<Result>(steps: Generator<void, Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

test.each([
  ["sorted", "short", SMALL],
  ["sorted", "long", SMALL],
  ["sorted", "long", PAGE_LIMITS],
  ["positional", "long", SMALL],
  ["positional", "short", PAGE_LIMITS],
])(
  "searches and bulk removals in a %s tree of %s items equal those of an array (%j)",
  (kind, length, limits) => {
    const random = seededRandom(testSeed("tree.test.ts"));
    const stored = storedTree(limits);
    const text = (): string => (length === "long" ? randomText(random) : `${random.below(300)}`);
    let model: string[][] = [];
    for (let round = 0; round < 40; round++) {
      const values = Array.from({ length: 1 + random.below(4) }, () => (random.below(9) === 0 ? "" : text()));
      for (let i = random.below(600); i > 0; i--) {
        const key = `${text()}:${round}:${i}`;
        const value = values[random.below(values.length)]!;
        const rank = kind === "sorted" ? stored.tree.rankOf(utf8(key)) : random.below(model.length + 1);
        if (kind === "sorted") stored.tree.set(utf8(key), utf8(value));
        else stored.tree.insertAt(rank, [itemOf([key, value])]);
        model.splice(rank, 0, [key, value]);
      }
      if (random.below(2) === 0) stored.reopen();
      const { tree } = stored;
      const wanted = values[0]!;
      const test = hasValue(utf8(wanted));

      const isReverse = random.below(2) === 0;
      const [countMax, lengthMax] = [1 + random.below(300), 1 + random.below(2 * model.length + 1)];
      const order = isReverse ? [...model.keys()].reverse() : [...model.keys()];
      const matches = order.slice(0, lengthMax).filter((rank) => model[rank]![1] === wanted);
      expect(resultOf(tree.find({ test, isReverse, countMax, lengthMax }))).toEqual(
        matches.slice(0, countMax),
      );

      // Runs of removed and of kept items, from single items to the whole tree.
      const runs = [1, 2].map(() => [1, 10, 100, 100_000][random.below(4)]!);
      let side = random.below(2);
      const ranks = [...model.keys()].filter(() => {
        if (random.below(runs[side]!) === 0) side = 1 - side;
        return side === 0;
      });
      const isTested = random.below(2) === 0;
      const removed = new Set(ranks.filter((rank) => !isTested || model[rank]![1] === wanted));
      expect(tree.removeSpans(spansOf(ranks), isTested ? test : undefined)).toBe(removed.size);
      model = model.filter((_, rank) => !removed.has(rank));
      expect(itemsOf(tree)).toEqual(model);
      stored.reopen();
      expectIntact(stored);
      expect(itemsOf(stored.tree)).toEqual(model);
      if (kind === "sorted")
        expect(model.map(([key]) => stored.tree.rankOf(utf8(key!)))).toEqual([...model.keys()]);
    }
    stored.tree.removeSpans([0, model.length]);
    stored.reopen();
    expectIntact(stored);
    expect(stored.pages.size).toBe(0);
  },
);

const BULK_CASES = [
  ["short", SMALL],
  ["long", SMALL],
  ["short", PAGE_LIMITS],
  ["long", PAGE_LIMITS],
] as const;
const bulkSize = (random: Random): number => random.below([3, 12, 100, 1300][random.below(4)]!);

test.each(BULK_CASES)("bulk updates of %s items equal those of a map (%j)", (length, limits) => {
  const random = seededRandom(testSeed("tree.test.ts"));
  const stored = storedTree(limits);
  const text = (): string => (length === "long" ? randomText(random) : `${random.below(300)}`);
  const model = new Map<string, string>();
  for (let round = 0; round < 30; round++) {
    // Keys lie anywhere, in one gap, or at an end. Some differ only in the number of their final zeros.
    const prefix = ["", "", "15", `!${99 - round}`, `~${10 + round}`][random.below(5)]!;
    const keys =
      round % 10 === 9
        ? [...model.keys()]
        : Array.from({ length: bulkSize(random) }, () => prefix + text() + "\0".repeat(random.below(3)));
    const deletedShare = round % 10 === 9 ? 9 + random.below(2) : [0, 0, 3, 9][random.below(4)]!;
    const values = keys.map(() =>
      random.below(10) < deletedShare ? null : random.below(9) === 0 ? undefined : text(),
    );
    const found: (string | undefined)[] = [];
    stored.tree.update({
      keys: keys.map(utf8),
      isScattered: random.below(2) === 0,
      change: (index, item) => {
        found[index] = item && fromUtf8(item.value());
        const value = values[index];
        return typeof value === "string" ? utf8(value) : value;
      },
    });
    const expected = keys.map((key, index) => {
      const [before, value] = [model.get(key), values[index]];
      if (value === null) model.delete(key);
      else if (value !== undefined) model.set(key, value);
      return before;
    });
    expect(found).toEqual(expected);
    if (random.below(3) === 0) continue;
    stored.reopen();
    expectIntact(stored);
    const sorted = [...model].sort(([a], [b]) => (a < b ? -1 : 1));
    expect(itemsOf(stored.tree)).toEqual(sorted);
    expect(sorted.map(([key]) => stored.tree.rankOf(utf8(key)))).toEqual([...sorted.keys()]);
  }
});

test.each(BULK_CASES)("bulk insertions of %s items equal those of an array (%j)", (length, limits) => {
  const random = seededRandom(testSeed("tree.test.ts"));
  const stored = storedTree(limits);
  const text = (): string => (length === "long" ? randomText(random) : `${random.below(300)}`);
  const model: string[][] = [];
  for (let round = 0; round < 16; round++) {
    const rank = [0, model.length, random.below(model.length + 1)][random.below(3)]!;
    const items = Array.from({ length: bulkSize(random) }, () => [text(), text()]);
    stored.tree.insertAt(rank, items.map(itemOf));
    model.splice(rank, 0, ...items);
    if (random.below(3) === 0) continue;
    stored.reopen();
    expectIntact(stored);
    expect(itemsOf(stored.tree)).toEqual(model);
  }
});

test.each([
  [true, 630, 700],
  [false, 500, 530],
])("a bulk update is metered, and leaves room in its pages if isScattered is %j", (isScattered, min, max) => {
  let charges = 0;
  let added = 0;
  const stored = storedTree(PAGE_LIMITS, {
    ...UNMETERED,
    chargeBytes: () => charges++,
    addedItem: () => added++,
  });
  const keys = Array.from({ length: 10_000 }, (_, index) => utf8(String(99_999 - index)));
  using searches = spyOn(Path, "toKey");
  stored.tree.update({ keys, isScattered, change: () => new Uint8Array(91) });
  expect(stored.usage.treePages).toBeWithin(min, max);
  expect(searches.mock.calls.length).toBeLessThan(30);
  expect(added).toBe(10_000);
  expect(charges).toBeGreaterThan(10_000);
});

test("a leaf does not keep the memory of a long run", () => {
  const stored = storedList(100, () => new Uint8Array(96));
  stored.tree.insertAt(50, Array(500).fill({ key: NO_BYTES, value: new Uint8Array(500) }));
  expect(Path.toRank(stored.cache, stored.tree.root, 49).leaf.bytes.length).toBeLessThan(4096);
});

/** A saved list whose element at each rank is `valueAt(rank)`. */
function storedList(length: number, valueAt: (rank: number) => Uint8Array): ReturnType<typeof storedTree> {
  const stored = storedTree(PAGE_LIMITS);
  for (let rank = 0; rank < length; rank++) {
    stored.tree.insertAt(rank, [{ key: NO_BYTES, value: valueAt(rank) }]);
    if (rank % 5000 === 0) stored.reopen();
  }
  stored.reopen();
  return Object.assign(stored, { reads: 0, writtenBytes: 0 });
}

test("removing a range reads only the inner pages and the leaves at its ends", () => {
  const stored = storedList(10_000, () => new Uint8Array(96));
  stored.tree.removeRange(10, 9990);
  expect(stored.reads).toBeLessThan(20);
});

test("a search does not read long values of another length", () => {
  const stored = storedList(2000, () => new Uint8Array(900));
  const search = { test: hasValue(new Uint8Array(901)), isReverse: false, countMax: 1, lengthMax: 2000 };
  expect(resultOf(stored.tree.find(search))).toEqual([]);
  expect(stored.reads).toBe(stored.usage.treePages);
});

test.each([100, 300])("a search of %d long values can pause after each one that it reads", (length) => {
  const stored = storedList(length, () => new Uint8Array(900));
  const value = new Uint8Array(900).fill(1);
  const steps = stored.tree.find({ test: hasValue(value), isReverse: false, countMax: 1, lengthMax: length });
  let readsMax = 0;
  for (let isDone = false; !isDone; stored.reads = 0) {
    isDone = steps.next().done === true;
    readsMax = Math.max(readsMax, stored.reads);
  }
  // A leaf and a value.
  expect(readsMax).toBeLessThanOrEqual(2);
});

test("a bulk removal merges sparse pages, but no more than fit into a log record", () => {
  const removed = new Uint8Array(500);
  const kept = removed.with(0, 1);
  const thinned = (length: number): ReturnType<typeof storedTree> => {
    const stored = storedList(length, (rank) => (rank % 4 === 0 ? kept : removed));
    stored.tree.removeSpans([0, length], hasValue(removed));
    stored.reopen();
    return stored;
  };
  // Each of the 1,000 leaves keeps one element.
  expect(thinned(4000).usage.treePages).toBeLessThan(550);
  // Merging all leaves would move 7.5 MB.
  expect(thinned(120_000).writtenBytes).toBeLessThan(5_000_000);
});

test("returned bytes stay valid when their page changes", () => {
  const { tree } = storedTree(PAGE_LIMITS);
  tree.insertAt(0, [itemOf(["", "old"])]);
  const value = tree.valueAt(0);
  tree.setValueAt(0, utf8("new"));
  expect(fromUtf8(value)).toBe("old");
});

test.each([
  ["first", 1],
  ["last", 1],
  ["first", 50],
  ["last", 50],
  ["first", 2000],
  ["last", 2000],
])(
  "a tree that grows at its %s item by %d at a time has full pages, and thinning it merges them",
  (end, count) => {
    const stored = storedTree(PAGE_LIMITS);
    const items = Array(count).fill({ key: NO_BYTES, value: new Uint8Array(96) });
    for (let i = 0; i < 10_000; i += count) stored.tree.insertAt(end === "first" ? 0 : i, items);
    expect(stored.usage.treePages).toBeLessThan(520);
    for (let rank = 0; rank < 500; rank++) stored.tree.removeRange(rank + 1, rank + 20);
    expect(stored.usage.treePages).toBeLessThan(110);
  },
);
