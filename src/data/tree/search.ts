/** Searches a tree leaf by leaf, without copying its items and without filling the caches of pages. */
import type { ItemTest } from "./fields.ts";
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

/** Returns the ranks of the items that pass the test, in the order of the search. Yields after each leaf. */
export function* findItems(
  cache: PageCache,
  root: Page,
  { test, isReverse, countMax, lengthMax }: Search,
): Generator<void, number[]> {
  const ranks: number[] = [];
  const lastRank = root.weight - 1;
  let examined = 0;
  const isDone = (): boolean => ranks.length >= countMax || examined >= lengthMax;
  const searchLeaf = (leaf: Page): void => {
    for (let i = 0, { length } = leaf; i < length && !isDone(); i++, examined++)
      if (test(cache, leaf, isReverse ? length - 1 - i : i))
        ranks.push(isReverse ? lastRank - examined : examined);
  };
  if (root.height === 0) searchLeaf(root);
  else {
    for (const number of leavesBelow(cache, root, isReverse)) {
      searchLeaf(cache.peek(number));
      if (isDone()) break;
      yield;
    }
  }
  return ranks;
}

function* leavesBelow(cache: PageCache, page: Page, isReverse: boolean): Generator<number, void> {
  for (let i = 0; i < page.length; i++) {
    const number = page.childNumber(isReverse ? page.length - 1 - i : i);
    if (page.height === 1) yield number;
    else yield* leavesBelow(cache, cache.load(number), isReverse);
  }
}
