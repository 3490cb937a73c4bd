/** Splits and merges the pages of a tree. A function that returns the root may return a new page. */
import { concatBytes } from "../../lib/bytes.ts";
import { EMPTY_FIELD, encodeKey, readField, releaseField } from "./fields.ts";
import { NO_BYTES, Page } from "./page.ts";
import type { PageCache } from "./page-cache.ts";
import type { Path } from "./path.ts";

/** A page is split when it exceeds one of its limits. The limits are not part of the format. */
export interface PageLimits {
  readonly leafBytes: number;
  /** Lower than `leafBytes`, because each write to a large tree rewrites one inner page per level. */
  readonly innerBytes: number;
  readonly items: number;
}

/** The size of a full leaf. Estimates of the cost of a page, such as that of rewriting it, use this size. */
export const TREE_PAGE_BYTES = 2048;

export const PAGE_LIMITS: PageLimits = { leafBytes: TREE_PAGE_BYTES, innerBytes: 1024, items: 128 };
/**
 * A page that is at most a quarter full merges with a sibling, unless the merged page would be more than
 * three quarters full.
 */
const UNDERFULL = 1 / 4;
const MERGED_MAX = 3 / 4;

/**
 * Splits the pages on `path` that exceed a limit. Call it after the item at `path` was inserted or has grown.
 */
export function splitOverfull(cache: PageCache, limits: PageLimits, path: Path): Page {
  const { pages, indexes } = path;
  const root = pages[pages.length - 1]!;
  if (fillOf(limits, path.leaf) <= 1) return root;
  // If the item is the tree's first or last one, split off only that item instead of half the page. A queue
  // or a log keeps growing at that end, so splits in the middle would leave all its pages half empty.
  const isLast = pages.every((page, height) => indexes[height] === page.length - 1);
  const isFirst = indexes.every((index) => index === 0);
  for (const page of pages) {
    if (fillOf(limits, page) <= 1 || page.length < 2) break;
    const { height } = page;
    const at = isLast ? page.length - 1 : isFirst ? 1 : middleOf(page);
    const right = cache.create(height, page.items(at, page.length));
    const bound = height === 0 ? encodeKey(cache, boundBefore(cache, page, at)) : takeFirstKey(right);
    page.replaceItems(at, page.length - at, NO_BYTES);
    const rightItem = Page.childItem(bound, right);
    if (page === root) {
      const left = cache.create(height, page.items(0, at));
      return cache.createRoot(height + 1, concatBytes([Page.childItem(EMPTY_FIELD, left), rightItem]));
    }
    const parent = cache.editing(pages[height + 1]!);
    parent.setChildWeight(indexes[height + 1]!, page.weight);
    parent.replaceItems(indexes[height + 1]! + 1, 0, rightItem);
  }
  return root;
}

/**
 * Merges or removes the pages on `path` that are nearly empty. Call it after removing items from the leaf.
 */
export function mergeUnderfull(cache: PageCache, limits: PageLimits, { pages, indexes }: Path): Page {
  for (let height = 1; height < pages.length; height++) {
    const page = pages[height - 1]!;
    const parent = pages[height]!;
    const index = indexes[height]!;
    if (page.length === 0) removeChild(cache, parent, index);
    else if (!isUnderfull(limits, page)) break;
    else if (!merge(cache, limits, parent, index) && !merge(cache, limits, parent, index + 1)) break;
  }
  return shortenRoot(cache, pages.at(-1)!);
}

/** Replaces a root that has fewer than two children with its only child, or with an empty leaf. */
export function shortenRoot(cache: PageCache, oldRoot: Page): Page {
  if (oldRoot.height > 0 && oldRoot.length === 0) return cache.createRoot(0, NO_BYTES);
  let root = oldRoot;
  while (root.height > 0 && root.length === 1) {
    const child = cache.load(root.childNumber(0));
    cache.delete(child.number);
    root = cache.createRoot(child.height, child.items(0, child.length));
  }
  return root;
}

export function isUnderfull(limits: PageLimits, page: Page): boolean {
  return fillOf(limits, page) <= UNDERFULL;
}

function fillOf({ leafBytes, innerBytes, items }: PageLimits, page: Page): number {
  return Math.max(page.size / (page.height === 0 ? leafBytes : innerBytes), page.length / items);
}

function middleOf(page: Page): number {
  let index = 1;
  while (index < page.length - 1 && page.keyAt(index + 1) <= page.size / 2) index++;
  return index;
}

/** Returns the shortest key that separates the items `index - 1` and `index`: "ap" for "ant" and "apple". */
function boundBefore(cache: PageCache, leaf: Page, index: number): Uint8Array {
  const previous = readField(cache, leaf, leaf.keyAt(index - 1));
  const key = readField(cache, leaf, leaf.keyAt(index));
  let common = 0;
  while (common < key.length && key[common] === previous[common]) common++;
  return key.subarray(0, common + 1);
}

/**
 * Removes and returns the encoded key of an inner page's first item. The first child needs no lower bound, so
 * its key is stored as empty.
 */
function takeFirstKey(page: Page): Uint8Array {
  const field = page.copy(page.keyAt(0), page.valueAt(0));
  page.replace(0, page.keyAt(0), page.valueAt(0), EMPTY_FIELD);
  return field;
}

/** Deletes the child `index`, but not the pages that the child refers to. */
export function removeChild(cache: PageCache, parent: Page, index: number): void {
  cache.delete(parent.childNumber(index));
  releaseField(cache, parent, parent.keyAt(index));
  parent.replaceItems(index, 1, NO_BYTES);
  if (index > 0 || parent.length === 0) return;
  releaseField(cache, parent, parent.keyAt(0));
  takeFirstKey(parent);
}

/** Appends the child `index` to its left sibling, if both exist and fit into one page. */
export function merge(cache: PageCache, limits: PageLimits, parent: Page, index: number): boolean {
  if (index === 0 || index === parent.length) return false;
  const left = cache.load(parent.childNumber(index - 1));
  const right = cache.load(parent.childNumber(index));
  if (fillOf(limits, left) + fillOf(limits, right) > MERGED_MAX) return false;
  if (right.height === 0) releaseField(cache, parent, parent.keyAt(index));
  else
    right.replace(
      0,
      right.keyAt(0),
      right.valueAt(0),
      parent.copy(parent.keyAt(index), parent.valueAt(index)),
    );
  cache.editing(left).replaceItems(left.length, 0, right.items(0, right.length));
  cache.delete(right.number);
  parent.setChildWeight(index - 1, left.weight);
  parent.replaceItems(index, 1, NO_BYTES);
  return true;
}
