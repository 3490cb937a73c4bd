import { compareKey } from "./fields.ts";
import type { Page } from "./page.ts";
import type { PageCache } from "./page-cache.ts";
import { Path } from "./path.ts";

/** With keys that are farther apart, stepping through a leaf costs more than a search from the root. */
const ITEMS_PER_KEY_MAX = 16;

/**
 * Looks up keys of a sorted tree in ascending order, as an intersection does. A search continues where the
 * last one has ended. The tree must not change meanwhile.
 */
export class OrderedLookups {
  readonly #cache: PageCache;
  readonly #root: Page;
  readonly #areNear: boolean;
  #path: Path | undefined;

  /** `itemsPerKey`: about how many items lie between two of the keys. */
  constructor(cache: PageCache, root: Page, itemsPerKey: number) {
    this.#cache = cache;
    this.#root = root;
    this.#areNear = itemsPerKey <= ITEMS_PER_KEY_MAX;
  }

  /** The item of `key`, which is valid until the tree is used again. */
  find(key: Uint8Array): Pick<Path, "value"> | undefined {
    const cache = this.#cache;
    const last = this.#path;
    if (last !== undefined) {
      cache.work.chargeBytes(key.length);
      for (const { leaf, indexes } = last; indexes[0]! < leaf.length; indexes[0]!++) {
        const order = compareKey(cache, leaf, indexes[0]!, key);
        if (order >= 0) return order === 0 ? last : undefined;
      }
    }
    const path = Path.toKey(cache, this.#root, key, false, this.#areNear ? "any" : "item");
    if (this.#areNear) this.#path = path;
    return path.hasKey(key) ? path : undefined;
  }
}
