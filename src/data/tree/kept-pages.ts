import { BUFFER_BYTES, type BufferSource, newBuffer, type PageBuffer, SPARE_BYTES } from "../buffer-pool.ts";
import type { Page, PageOwner } from "./page.ts";

/** What a kept page takes: its buffer, the offsets of its items, and its share of its collection. */
const KEPT_PAGE_BYTES = BUFFER_BYTES + 1024;
const SMALL_PAGE_BYTES = 1024;
const SPARE_BUFFERS_MAX = 192;

/**
 * Bounds the decoded pages that the leaders on a node keep between commands, with the clock algorithm: a hand
 * goes around the pages, and evicts the first one that was not used since the hand last passed it.
 *
 * Nothing else removes a page. One that was deleted, or whose collection was forgotten, is never used again
 * and so leaves by itself.
 */
export class KeptPages implements BufferSource {
  readonly #pages: Page[] = [];
  readonly #pagesMax: number;
  #hand = 0;
  /** The current command may still use these, or even keep them again. */
  readonly #evicted: Page[] = [];
  readonly #spare: PageBuffer[] = [];

  constructor(bytesMax: number) {
    this.#pagesMax = Math.ceil(bytesMax / KEPT_PAGE_BYTES);
  }

  /** The caller owns the buffer. */
  take(size: number): PageBuffer {
    if (size >= BUFFER_BYTES) return newBuffer(size + 1);
    // One command may hold very many small collections open.
    return this.#spare.pop() ?? newBuffer(size < SMALL_PAGE_BYTES ? size + SPARE_BYTES : BUFFER_BYTES);
  }

  /** Keeps a page, unless it is kept already. May evict any other page. */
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

  /** Reuses the buffers of evicted pages. Only between commands. */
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
