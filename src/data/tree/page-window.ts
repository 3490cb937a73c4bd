import type { ShardId } from "../../../protocol/ids.ts";
import type { PageStore } from "../transaction.ts";

/** Page numbers are divided into blocks of this many. The window holds the pages of one block. */
const BLOCK_PAGES = 1024;
/** The window moves to a block once this many more lookups have gone to that block than to others. */
const LOOKUPS_MIN = 48;
const WINDOW_BYTES = 2304 * BLOCK_PAGES;

/**
 * Reads ahead for a write that passes over many pages of one collection. A list or a stream gets its page
 * numbers in the order of its items, or in the reverse order. One scan of such neighboring pages costs a
 * fraction of their lookups, and does not fill the engine's caches.
 *
 * The window holds copies, so it must be dropped when the transaction writes pages of the collection.
 */
export class PageWindow {
  readonly #store: PageStore;
  readonly #shard: ShardId;
  readonly #id: number;
  /** The block that most of the recent lookups went to, and by how many lookups it leads. */
  #candidate = 0;
  #lead = 0;
  #block: number | undefined;
  #buffer: Uint8Array | undefined;
  /** Pages of `#block`, as views of `#buffer`. */
  readonly #pages = new Map<number, Uint8Array>();

  constructor(store: PageStore, shard: ShardId, id: number) {
    this.#store = store;
    this.#shard = shard;
    this.#id = id;
  }

  /**
   * Returns a page, which is borrowed until the next call. If the result is `undefined`, the caller must look
   * the page up.
   */
  find(number: number): Uint8Array | undefined {
    const page = this.#pages.get(number);
    if (page !== undefined) {
      this.#store.work.chargeBytes(page.length);
      return page;
    }
    const block = Math.floor(number / BLOCK_PAGES);
    if (block === this.#block) return undefined;
    if (this.#lead === 0) this.#candidate = block;
    this.#lead += block === this.#candidate ? 1 : -1;
    if (this.#lead === LOOKUPS_MIN) this.#moveTo(block);
    return undefined;
  }

  #moveTo(block: number): void {
    this.#block = block;
    this.#lead = 0;
    this.#buffer ??= new Uint8Array(WINDOW_BYTES);
    this.#pages.clear();
    const first = block * BLOCK_PAGES;
    let at = 0;
    for (const [number, page] of this.#store.scanPages!(this.#shard, this.#id, first, first + BLOCK_PAGES)) {
      if (at + page.length > WINDOW_BYTES) break;
      this.#buffer.set(page, at);
      this.#pages.set(number, this.#buffer.subarray(at, at + page.length));
      at += page.length;
    }
  }
}
