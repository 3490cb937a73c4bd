/** Splits and merges the pages of a tree. A function that returns the root may return a new page. */
import { concatBytes } from "../../lib/bytes.ts";
import { BUFFER_BYTES } from "../buffer-pool.ts";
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
/** A split within a tree leaves its pages about this full at most. */
const SPLIT_FILL_MAX = 3 / 4;

/**
 * The end of the tree at which it has grown, if any. A queue or a log keeps growing at that end, so a split
 * there fills the other pages. Even splits would leave them all half empty.
 */
type Edge = "first" | "last" | undefined;

/**
 * Splits the pages on `path` that exceed a limit, each into as many pages as it needs. The leaf has grown by
 * the `count` items at `path`. With a `count` of 0, the new pages get room to grow, wherever those items are.
 */
export function splitOverfull(cache: PageCache, limits: PageLimits, path: Path, count = 1): Page {
  const { pages, indexes } = path;
  let root = pages[pages.length - 1]!;
  if (!isOverfull(limits, path.leaf)) return root;
  const edge = edgeOf(path, count);
  for (let height = 0; ; height++) {
    const page = pages[height] ?? root;
    if (!isOverfull(limits, page) || page.length < 2) return root;
    const siblings = splitOff(cache, page, cutsOf(limits, page, edge));
    if (page === root) {
      const first = Page.childItem(EMPTY_FIELD, cache.create(height, page.items(0, page.length)));
      root = cache.createRoot(height + 1, concatBytes([first, siblings]));
    } else {
      const parent = cache.editing(pages[height + 1]!);
      parent.setChildWeight(indexes[height + 1]!, page.weight);
      parent.replaceItems(indexes[height + 1]! + 1, 0, siblings);
    }
  }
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

export function isOverfull(limits: PageLimits, page: Page): boolean {
  return fillOf(limits, page) > 1;
}

/** How full a page with the items in [from, to) is. */
function fillOf(
  { leafBytes, innerBytes, items }: PageLimits,
  page: Page,
  from = 0,
  to = page.length,
): number {
  const size = 1 + page.keyAt(to) - page.keyAt(from);
  return Math.max(size / (page.height === 0 ? leafBytes : innerBytes), (to - from) / items);
}

function edgeOf({ pages, indexes }: Path, count: number): Edge {
  if (count === 0) return undefined;
  if (pages.every((page, height) => indexes[height]! + (height === 0 ? count : 1) === page.length))
    return "last";
  return indexes.every((index) => index === 0) ? "first" : undefined;
}

/** The ascending indexes of the items at which new pages begin. */
function cutsOf(limits: PageLimits, page: Page, edge: Edge): number[] {
  const { length } = page;
  const fill = fillOf(limits, page);
  const evenParts = edge === undefined ? Math.ceil(fill / SPLIT_FILL_MAX) : 1;
  // Items are counted from the end at which the pages are filled first.
  const fillBetween = (from: number, to: number): number =>
    edge === "first" ? fillOf(limits, page, length - to, length - from) : fillOf(limits, page, from, to);
  const cuts: number[] = [];
  for (let start = 0, part = 1; ; part++) {
    const share = part < evenParts ? (part * fill) / evenParts : fill;
    let end = start + 1;
    for (let high = length; end < high; ) {
      const middle = (end + high + 1) >>> 1;
      if (fillBetween(0, middle) <= share && fillBetween(start, middle) <= 1) end = middle;
      else high = middle - 1;
    }
    if (end === length) break;
    cuts.push(edge === "first" ? length - end : end);
    start = end;
  }
  return edge === "first" ? cuts.reverse() : cuts;
}

/** Moves the items from each cut on to a new page. Returns the items with which a parent refers to those. */
function splitOff(cache: PageCache, page: Page, cuts: readonly number[]): Uint8Array {
  const { height, length } = page;
  const children = cuts.map((at, i) => {
    const right = cache.create(height, page.items(at, cuts[i + 1] ?? length));
    cache.work.chargeBytes(right.size);
    return Page.childItem(
      height === 0 ? encodeKey(cache, boundBefore(cache, page, at)) : takeFirstKey(right),
      right,
    );
  });
  page.replaceItems(cuts[0]!, length - cuts[0]!, NO_BYTES);
  // A cached page must not keep the memory of a long run of items.
  if (page.bytes.length > BUFFER_BYTES) page.detach();
  return children.length === 1 ? children[0]! : concatBytes(children);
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
