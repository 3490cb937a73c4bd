/**
 * A scalable Bloom filter: a series of subfilters, each an array of bits. An item sets a few bits in the
 * newest subfilter, and may be present if any subfilter has all its bits. When the newest subfilter reaches
 * its capacity, a larger one follows.
 *
 * The filter is a collection. Its tree holds the layout (`layout.ts`) under the empty key, and the bits
 * (`../sparse-bits.ts`). The number of items in the newest subfilter is the collection's state, so that
 * adding an item does not rewrite the layout. For example, `BF.ADD seen Ada` does this:
 *
 *     const filter = BloomFilter.open(transaction, key);
 *     if (filter.add(item) === "added") filter.save("bf.add");
 */
import { assert } from "../../lib/assert.ts";
import { readUint, writeUint } from "../../lib/big-endian.ts";
import { Collection } from "../collection.ts";
import type { EventName } from "../events.ts";
import { SparseBits } from "../sparse-bits.ts";
import type { Transaction } from "../transaction.ts";
import { NO_BYTES } from "../tree/page.ts";
import {
  bitOf,
  decodeLayout,
  encodeLayout,
  grownLayout,
  hashOf,
  type ItemHash,
  type Layout,
  OPTION,
  type Subfilter,
} from "./layout.ts";

const LAYOUT_KEY = NO_BYTES;
const STATE_BYTES = 6;
/** What the log needs for an edit of the root page, in addition to the key, and a margin for its CPU time. */
const ROOT_EDIT_BYTES = 64;

/** `full`: the filter does not scale. `cannotGrow`: another subfilter would exceed a limit. */
export type AddResult = "added" | "present" | "full" | "cannotGrow";

export class BloomFilter {
  readonly bits: SparseBits;
  readonly #collection: Collection;
  readonly #keyBytes: number;
  #layout: Layout;

  private constructor(collection: Collection, key: Uint8Array, layout: Layout) {
    this.#collection = collection;
    this.#keyBytes = key.length;
    this.bits = new SparseBits(collection.tree);
    this.#layout = layout;
  }

  /** Returns `undefined` if the key is missing. Throws `DataError` (WRONG_TYPE) if it has another type. */
  static open(transaction: Transaction, key: Uint8Array): BloomFilter | undefined {
    const collection = Collection.open(transaction, key, "bloom");
    if (collection === undefined) return undefined;
    const layout = decodeLayout(collection.tree.get(LAYOUT_KEY)!);
    assert(layout !== undefined, "cannot open a Bloom filter: its stored layout is invalid");
    layout.subfilters.at(-1)!.items = readUint(collection.state, 0, STATE_BYTES);
    return new BloomFilter(collection, key, layout);
  }

  /** Creates a filter whose bits are all zero. Its `save` replaces whatever the key holds. */
  static create(transaction: Transaction, key: Uint8Array, layout: Layout, deadline = 0): BloomFilter {
    const collection = Collection.create(transaction, key, "bloom", deadline);
    collection.tree.set(LAYOUT_KEY, encodeLayout(layout));
    return new BloomFilter(collection, key, layout);
  }

  get layout(): Layout {
    return this.#layout;
  }

  has(item: Uint8Array): boolean {
    return this.#contains(this.#hash(item));
  }

  add(item: Uint8Array): AddResult {
    const hash = this.#hash(item);
    if (this.#contains(hash)) return "present";
    if (this.#newest.items >= this.#newest.capacity) {
      if (this.#layout.options & OPTION.nonScaling) return "full";
      const grown = grownLayout(this.#layout);
      if (grown === undefined) return "cannotGrow";
      this.#layout = grown;
      this.#collection.tree.set(LAYOUT_KEY, encodeLayout(grown));
    }
    const newest = this.#newest;
    for (let index = 0; index < newest.hashes; index++) this.bits.set(bitOf(newest, hash, index));
    newest.items++;
    return "added";
  }

  /**
   * Reads the blocks that `has` or `add` may need for an item. Each read goes through `attempt`, which
   * returns `undefined` if the block must first be fetched from the disk.
   */
  prefetch(item: Uint8Array, isAdding: boolean, attempt: (read: () => boolean) => boolean | undefined): void {
    const hash = this.#hash(item);
    for (const subfilter of this.#layout.subfilters) {
      const needsAll = isAdding && subfilter === this.#newest;
      for (let index = 0; index < subfilter.hashes; index++)
        if (attempt(() => this.bits.has(bitOf(subfilter, hash, index))) === false && !needsAll) break;
    }
  }

  save(event: EventName): void {
    const collection = this.#collection;
    collection.state = new Uint8Array(STATE_BYTES);
    writeUint(collection.state, 0, STATE_BYTES, this.#newest.items);
    // An item changes several single bytes. In a large root page, those edits are smaller than the page.
    collection.save(event, collection.tree.root.size / (this.#keyBytes + ROOT_EDIT_BYTES));
  }

  get #newest(): Subfilter {
    return this.#layout.subfilters.at(-1)!;
  }

  #hash(item: Uint8Array): ItemHash {
    this.#collection.work.chargeBytes(item.length);
    return hashOf(this.#layout, item);
  }

  /** Searches the newest subfilter first, because it holds the most items. */
  #contains(hash: ItemHash): boolean {
    const found = this.#layout.subfilters.findLast((subfilter) => {
      for (let index = 0; index < subfilter.hashes; index++)
        if (!this.bits.has(bitOf(subfilter, hash, index))) return false;
      return true;
    });
    return found !== undefined;
  }
}
