import { BUFFER_BYTES, type BufferSource, newBuffer, type PageBuffer, SPARE_BYTES } from "../buffer-pool.ts";
import type { Page, PageOwner } from "./page.ts";

/** The estimated memory of one cached page: its buffer, plus 1 KiB for bookkeeping. */
const KEPT_PAGE_BYTES = BUFFER_BYTES + 1024;
const SMALL_PAGE_BYTES = 1024;
const SPARE_BUFFERS_MAX = 192;

/**
 * Limits the number of decoded pages that the leaders on a node cache between commands. It uses the clock
 * algorithm: a hand goes around the pages, and evicts the first one that was not used since the hand last
 * passed it.
 *
 * There is no method to remove a page. A deleted page is never used again, so the hand eventually evicts it.
 */
export class KeptPages implements BufferSource {
  readonly #pages: Page[] = [];
  readonly #pagesMax: number;
  #hand = 0;
  /**
   * Evicted pages whose buffers wait for `recycle`. The current command may still use these pages, or even
   * add them again.
   */
  readonly #evicted: Page[] = [];
  readonly #spare: PageBuffer[] = [];

  constructor(bytesMax: number) {
    this.#pagesMax = Math.ceil(bytesMax / KEPT_PAGE_BYTES);
  }

  /** Returns a buffer for a page of `size` bytes. The caller owns the buffer. */
  take(size: number): PageBuffer {
    if (size >= BUFFER_BYTES) return newBuffer(size + 1);
    // A small page gets a small buffer, because one command may open very many small collections.
    return this.#spare.pop() ?? newBuffer(size < SMALL_PAGE_BYTES ? size + SPARE_BYTES : BUFFER_BYTES);
  }

  /** Adds a page to the cache, unless it is there already. May evict any other page. */
  add(page: Page, owner: PageOwner): void {
    if (page.owner !== undefined) return;
    let victim = this.#pages[this.#hand];
    for (; victim?.isUsed; victim = this.#pages[this.#hand]) {
      victim.isUsed = false;
      this.#advance();
    }
    if (victim !== undefined) {
      victim.owner!.evict(victim);
      victim.owner = undefined;
      if (this.#evicted.length < SPARE_BUFFERS_MAX) this.#evicted.push(victim);
    }
    page.owner = owner;
    this.#pages[this.#hand] = page;
    this.#advance();
  }

  /** Makes the buffers of evicted pages available for reuse. Call it only between commands. */
  recycle(): void {
    while (this.#evicted.length > 0) {
      const page = this.#evicted.pop()!;
      const buffer = page.owner === undefined ? page.release() : undefined;
      if (buffer?.bytes.length === BUFFER_BYTES && this.#spare.length < SPARE_BUFFERS_MAX)
        this.#spare.push(buffer);
    }
  }

  #advance(): void {
    this.#hand = (this.#hand + 1) % this.#pagesMax;
  }
}
