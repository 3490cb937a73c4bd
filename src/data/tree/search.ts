/** Searches a tree leaf by leaf, without copying its items. */
import { type ItemTest, indexOfKey } from "./fields.ts";
import type { Page } from "./page.ts";
import type { PageCache } from "./page-cache.ts";

export interface Search {
  readonly test: ItemTest;
  /** Whether the search begins at the last item. */
  readonly isReverse: boolean;
  /** The search ends after it has found `countMax` items, or has examined `lengthMax`. */
  readonly countMax: number;
  readonly lengthMax: number;
}

/** The rank of `key` below `page` in a positional tree, or -1. */
export function findKey(cache: PageCache, page: Page, key: Uint8Array): number {
  if (page.height === 0) return indexOfKey(cache, page, key);
  for (let child = 0; child < page.length; child++) {
    const rank = findKey(cache, cache.borrow(page.childNumber(child)), key);
    if (rank >= 0) return page.weightBefore(child) + rank;
  }
  return -1;
}

/**
 * Returns the ranks of the items that pass the test, in the order of the search. Yields after each leaf, and
 * after each overflow page, because the values of one leaf can have a gigabyte. The leaves stay out of the
 * caches of pages.
 */
export function* findItems(
  cache: PageCache,
  root: Page,
  { test, isReverse, countMax, lengthMax }: Search,
): Generator<void, number[]> {
  const ranks: number[] = [];
  const lastRank = root.weight - 1;
  let examined = 0;
  const isDone = (): boolean => ranks.length >= countMax || examined >= lengthMax;
  /** Skips the first `start` items, and stops after reading a long value. Returns the next `start`. */
  const searchLeaf = (leaf: Page, start: number): number => {
    const { length } = leaf;
    let i = start;
    for (const { reads } = cache; i < length && !isDone() && cache.reads === reads; i++, examined++)
      if (test(cache, leaf, isReverse ? length - 1 - i : i))
        ranks.push(isReverse ? lastRank - examined : examined);
    return i;
  };
  for (const leaf of leavesOf(cache, root, isReverse)) {
    for (let start = 0; start < leaf.length; ) {
      start = searchLeaf(leaf, start);
      if (isDone()) return ranks;
      yield;
    }
  }
  return ranks;
}

/** Each leaf is valid until the next one. */
function* leavesOf(cache: PageCache, page: Page, isReverse: boolean): Generator<Page, void> {
  if (page.height === 0) return yield page;
  for (let i = 0; i < page.length; i++) {
    const number = page.childNumber(isReverse ? page.length - 1 - i : i);
    if (page.height === 1) yield cache.peek(number);
    else yield* leavesOf(cache, cache.load(number), isReverse);
  }
}
