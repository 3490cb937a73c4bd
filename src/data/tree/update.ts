/**
 * Sets and deletes many keys of a sorted tree in one pass. The keys are sorted first, so each leaf is found,
 * counted and split once, and new neighbors are inserted together. An empty tree is built in the same way.
 */
import { equalBytes } from "../../lib/bytes.ts";
import { isOverfull, mergeUnderfull, type PageLimits, splitOverfull } from "./balance.ts";
import { compareKey, type Item } from "./fields.ts";
import { sortedIndexes } from "./key-order.ts";
import { addWeight, deleteItems, insertItems, RUN_ITEMS_MAX, replaceValue } from "./leaf-edits.ts";
import type { Page } from "./page.ts";
import type { PageCache } from "./page-cache.ts";
import { Path } from "./path.ts";

export interface Update {
  /**
   * The keys of one batch (`batches.ts`), in any order. The changes of a repeated key take effect in turn.
   */
  readonly keys: readonly Uint8Array[];
  /** Whether later keys will arrive anywhere among these, so that new pages should have room for them. */
  readonly isScattered: boolean;
  /**
   * Returns the new value of `keys[index]`, `null` to delete the key, or `undefined` to leave it as it is.
   * `found` is the key's item, if it has one. The function must not use the tree.
   */
  change(index: number, found: Pick<Path, "value"> | undefined): Uint8Array | null | undefined;
}

/** Returns the new root. */
export function updateItems(cache: PageCache, limits: PageLimits, oldRoot: Page, update: Update): Page {
  const order = sortedIndexes(update.keys, cache.work);
  let root = oldRoot;
  for (let next = 0; next < order.length; ) {
    const path = Path.toKey(cache, root, update.keys[order[next]!]!);
    const { leaf } = path;
    const { length } = leaf;
    next = updateLeaf(cache, path, update, order, next);
    if (leaf.length !== length) addWeight(cache, path, leaf.length - length);
    if (isOverfull(limits, leaf)) root = splitOverfull(cache, limits, path, update.isScattered ? 0 : 1);
    else if (leaf.length < length) root = mergeUnderfull(cache, limits, path);
  }
  return root;
}

/**
 * Changes the keys from `order[first]` on that belong to the leaf of `path`, and leaves the path at the last
 * of them. Returns the place in `order` of the key that follows.
 */
function updateLeaf(
  cache: PageCache,
  path: Path,
  { keys, change }: Update,
  order: readonly number[],
  first: number,
): number {
  const { leaf, indexes } = path;
  const { work } = cache;
  const lengthMax = leaf.length + RUN_ITEMS_MAX;
  /** New items that belong at the position of the path. */
  let run: Item[] = [];
  let exists = path.hasKey(keys[order[first]!]!);
  for (let next = first + 1; ; next++) {
    const index = order[next - 1]!;
    const key = keys[index]!;
    const value = change(index, exists ? path : undefined);
    if (exists && value === null) deleteItems(cache, path, 1);
    else if (exists && value) replaceValue(cache, path, value);
    else if (value) {
      work.addedItem();
      run.push({ key, value });
    }
    const following = next < order.length ? keys[order[next]!]! : undefined;
    const isDone =
      following === undefined || leaf.length + run.length >= lengthMax || isBeyond(cache, path, following);
    let comparison = isDone ? 0 : compareAt(cache, path, following);
    if (run.length > 0 && (comparison <= 0 || isRepeated(key, following!))) {
      insertItems(cache, path, run);
      indexes[0]! += run.length - 1;
      if (isDone) return next;
      run = [];
      comparison = compareAt(cache, path, following);
    }
    if (isDone) return next;
    work.chargeBytes(following.length);
    for (; comparison < 0; comparison = compareAt(cache, path, following)) indexes[0]!++;
    exists = comparison === 0;
  }
}

/** Compares the key at the position of `path` with `key`. The end of the leaf is greater than any key. */
function compareAt(cache: PageCache, { leaf, index }: Path, key: Uint8Array): number {
  return index === leaf.length ? 1 : compareKey(cache, leaf, index, key);
}

/** Whether `key` belongs to a later leaf than that of `path`. */
function isBeyond(cache: PageCache, { pages, indexes }: Path, key: Uint8Array): boolean {
  for (let height = 1; height < pages.length; height++) {
    const next = indexes[height]! + 1;
    if (next < pages[height]!.length) return compareKey(cache, pages[height]!, next, key) <= 0;
  }
  return false;
}

/** Sorted neighbors tend to differ in their last byte, which saves the call of a native function. */
function isRepeated(key: Uint8Array, following: Uint8Array): boolean {
  return key[key.length - 1] === following[following.length - 1] && equalBytes(key, following);
}
