/**
 * Removes many items of a tree in one pass. Each leaf is visited once, instead of once for each item, and a
 * leaf that is removed as a whole is not even read if the tree has no overflow pages.
 */
import { isUnderfull, merge, type PageLimits, removeChild, shortenRoot } from "./balance.ts";
import { type ItemTest, releaseField, releaseItems } from "./fields.ts";
import { NO_BYTES, type Page } from "./page.ts";
import type { PageCache } from "./page-cache.ts";
import { type Spans, spanAfter } from "./spans.ts";

/**
 * A merge writes the moved items to the log, whose records have a size limit. So one removal stops merging
 * after this many bytes. The remaining sparse pages merge when they lose their next item.
 */
const MERGED_BYTES_MAX = 4 * 1024 * 1024;

/** Removes the items in `spans`, or only those among them that pass `test`. Returns the new root. */
export function removeItems(
  cache: PageCache,
  limits: PageLimits,
  root: Page,
  spans: Spans,
  test?: ItemTest,
): Page {
  new Removal(cache, limits, spans, test).run(root);
  return shortenRoot(cache, root);
}

/** A leaf's page number, and the rank of its first item. */
interface Leaf {
  readonly number: number;
  readonly first: number;
}

/**
 * First filters the leaves, and then repairs the inner pages. All ranks are those from before the removal.
 */
class Removal {
  readonly #cache: PageCache;
  readonly #limits: PageLimits;
  readonly #spans: Spans;
  readonly #test: ItemTest | undefined;
  /** The leaves that have lost items, by page number. */
  readonly #filtered = new Map<number, Page>();
  #mergedBytes = 0;

  constructor(cache: PageCache, limits: PageLimits, spans: Spans, test: ItemTest | undefined) {
    this.#cache = cache;
    this.#limits = limits;
    this.#spans = spans;
    this.#test = test;
  }

  run(root: Page): void {
    if (root.height === 0) {
      this.#filter(root, 0);
      return;
    }
    const leaves: Leaf[] = [];
    this.#listLeaves(root, 0, leaves);
    // The engine stores pages in the order of their numbers, and reads them fastest in that order.
    leaves.sort((a, b) => a.number - b.number);
    for (const { number, first } of leaves) this.#filter(this.#cache.peek(number), first);
    this.#repair(root, 0);
  }

  /** Adds the leaves below `parent` that may lose some of their items and keep others. */
  #listLeaves(parent: Page, first: number, leaves: Leaf[]): void {
    this.#cache.work.chargeBytes(parent.size);
    for (let index = 0, end = first; index < parent.length; index++) {
      const start = end;
      end += parent.childWeight(index);
      if (this.#shareOf(start, end) !== "some") continue;
      const number = parent.childNumber(index);
      if (parent.height === 1) leaves.push({ number, first: start });
      else this.#listLeaves(this.#cache.load(number), start, leaves);
    }
  }

  #filter(leaf: Page, first: number): void {
    const cache = this.#cache;
    const spans = this.#spans;
    const test = this.#test;
    const { length } = leaf;
    cache.work.chargeBytes(leaf.size);
    let span = spanAfter(spans, first);
    let removed = 0;
    let run = 0;
    for (let index = 0; index <= length; index++) {
      if (span < spans.length && spans[span + 1]! <= first + index) span += 2;
      const isInSpan = index < length && span < spans.length && spans[span]! <= first + index;
      if (isInSpan && (test === undefined || test(cache, leaf, index - removed))) run++;
      else if (run > 0) {
        const start = index - removed - run;
        releaseItems(cache, leaf, start, start + run);
        cache.editing(leaf).replaceItems(start, run, NO_BYTES);
        removed += run;
        run = 0;
      }
    }
    if (removed > 0) this.#filtered.set(leaf.number, leaf);
  }

  /** Corrects the weights in and below `parent`, removes its empty children and merges its sparse ones. */
  #repair(parent: Page, first: number): void {
    const cache = this.#cache;
    const sparse = new Set<number>();
    for (let index = 0, end = first; index < parent.length; index++) {
      const number = parent.childNumber(index);
      const weight = parent.childWeight(index);
      const start = end;
      end += weight;
      const share = this.#shareOf(start, end);
      if (share === "none") continue;
      if (share === "all") {
        this.#releaseContent(number, parent.height - 1);
        removeChild(cache, cache.editing(parent), index--);
        continue;
      }
      const child = parent.height === 1 ? this.#filtered.get(number) : cache.load(number);
      if (child === undefined) continue;
      cache.work.chargeBytes(child.size);
      if (child.height > 0) this.#repair(child, start);
      const left = child.weight;
      if (left === 0) removeChild(cache, cache.editing(parent), index--);
      else if (left < weight) {
        cache.editing(parent).setChildWeight(index, left);
        if (isUnderfull(this.#limits, child)) sparse.add(number);
      }
    }
    if (sparse.size > 0) this.#mergeChildren(parent, sparse);
  }

  /** Merges the children whose page numbers are in `sparse` with their siblings. */
  #mergeChildren(parent: Page, sparse: ReadonlySet<number>): void {
    for (let index = 1; index < parent.length && this.#mergedBytes < MERGED_BYTES_MAX; index++) {
      const right = parent.childNumber(index);
      if (!sparse.has(right) && !sparse.has(parent.childNumber(index - 1))) continue;
      const { size } = this.#cache.load(right);
      if (!merge(this.#cache, this.#limits, parent, index)) continue;
      this.#mergedBytes += size;
      index--;
    }
  }

  /** Deletes all pages that the page `number` refers to, directly or not. */
  #releaseContent(number: number, height: number): void {
    const cache = this.#cache;
    cache.work.chargeBytes();
    if (height === 0) {
      if (cache.usage.overflowBytes === 0) return;
      const leaf = cache.peek(number);
      releaseItems(cache, leaf, 0, leaf.length);
      return;
    }
    const page = cache.load(number);
    for (let index = 0; index < page.length; index++) {
      releaseField(cache, page, page.keyAt(index));
      this.#releaseContent(page.childNumber(index), height - 1);
      cache.delete(page.childNumber(index));
    }
  }

  /** How many of the items with ranks in [start, end) are removed. With a test, "some" may be all or none. */
  #shareOf(start: number, end: number): "none" | "some" | "all" {
    const spans = this.#spans;
    const span = spanAfter(spans, start);
    if (span === spans.length || spans[span]! >= end) return "none";
    return this.#test === undefined && spans[span]! <= start && end <= spans[span + 1]! ? "all" : "some";
  }
}
