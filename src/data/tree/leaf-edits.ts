/** Edits at the position of a path. The caller then corrects the weights, and splits or merges the leaf. */
import { encodeItems, encodeValue, type Item, releaseField, releaseItems } from "./fields.ts";
import { NO_BYTES } from "./page.ts";
import type { PageCache } from "./page-cache.ts";
import type { Path } from "./path.ts";

/** A bulk write lets a leaf grow by about this many items, and then splits it into several pages. */
export const RUN_ITEMS_MAX = 512;

export function insertItems(cache: PageCache, { leaf, index }: Path, items: readonly Item[]): void {
  const encoded = encodeItems(cache, items);
  cache.reserve(encoded.length);
  cache.editing(leaf).replaceItems(index, 0, encoded);
}

export function replaceValue(cache: PageCache, { leaf, index }: Path, value: Uint8Array): void {
  releaseField(cache, leaf, leaf.valueAt(index));
  cache.editing(leaf).replace(index, leaf.valueAt(index), leaf.keyAt(index + 1), encodeValue(cache, value));
}

export function deleteItems(cache: PageCache, { leaf, index }: Path, count: number): void {
  releaseItems(cache, leaf, index, index + count);
  cache.editing(leaf).replaceItems(index, count, NO_BYTES);
}

/** Tells the leaf's ancestors that it has gained `change` items. */
export function addWeight(cache: PageCache, { pages, indexes }: Path, change: number): void {
  for (let height = 1; height < pages.length; height++) {
    const page = cache.editing(pages[height]!);
    page.setChildWeight(indexes[height]!, page.childWeight(indexes[height]!) + change);
  }
}
