import {
  BUFFER_BYTES,
  type BufferSource,
  newBuffer,
  type PageBuffer,
  roomFor,
  SIZE_STEP,
} from "./buffer-pool.ts";
import type { DecodedCollection } from "./decoded-collection.ts";
import { type Page, ROOT } from "./tree/page.ts";

/** The objects of a draft, and its place in its group's map. */
const DRAFT_BYTES = 320;
const REMOVED_PAGES_MAX = 192;
const SPARE_BUFFERS_PER_SIZE = 32;

/**
 * The pages of the drafts of all groups on a node, within one limit on their memory
 * (`docs/internals/decisions/storage.md#drafts`). A draft is a collection that a leader keeps decoded between
 * commands. It lasts as long as its root is in this cache.
 *
 * Eviction uses the clock algorithm: a hand goes around the pages, and evicts the first one that was not used
 * since the hand last passed it.
 */
export class DraftCache implements BufferSource {
  readonly #bytesMax: number;
  #bytes = 0;
  readonly #pages: Page[] = [];
  #hand = 0;
  /** Pages whose buffers wait for `recycle`. The current command may still use them, or add them again. */
  readonly #removed: Page[] = [];
  /** By size, in steps of `SIZE_STEP`. */
  readonly #spare: PageBuffer[][] = Array.from({ length: BUFFER_BYTES / SIZE_STEP + 1 }, () => []);

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns a buffer for a page of `size` bytes. The caller owns the buffer. */
  take(size: number): PageBuffer {
    const bytes = roomFor(size);
    return this.#spareOf(bytes)?.pop() ?? newBuffer(bytes);
  }

  /** Adds a page of `draft`, or charges the page's new size. May evict any page, including this one. */
  add(page: Page, draft: DecodedCollection): void {
    if (page.owner === undefined) page.place = this.#pages.push(page) - 1;
    page.owner = draft;
    const bytes = page.memoryBytes + (page.number === ROOT ? DRAFT_BYTES + draft.name.length : 0);
    this.#bytes += bytes - page.chargedBytes;
    page.chargedBytes = bytes;
    while (this.#bytes > this.#bytesMax) {
      if (++this.#hand >= this.#pages.length) this.#hand = 0;
      const next = this.#pages[this.#hand]!;
      if (next.isUsed) next.isUsed = false;
      else if (next === draftOf(next).root) this.drop(draftOf(next));
      else this.remove(next);
    }
  }

  /** Removes a draft from its group, and frees all its pages. */
  drop(draft: DecodedCollection): void {
    draft.keeper?.lose(draft);
    this.remove(draft.root);
    if (draft.pages !== undefined) for (const page of draft.pages.values()) this.remove(page);
  }

  /** Removes a page from the cache and from its draft, if it is in the cache. */
  remove(page: Page): void {
    if (page.owner === undefined) return;
    draftOf(page).forget(page);
    const last = this.#pages.pop()!;
    if (last !== page) this.#pages[page.place] = last;
    last.place = page.place;
    this.#bytes -= page.chargedBytes;
    page.chargedBytes = 0;
    page.owner = undefined;
    if (this.#removed.length < REMOVED_PAGES_MAX) this.#removed.push(page);
  }

  /** Makes the buffers of removed pages available for reuse. Call it only between commands. */
  recycle(): void {
    while (this.#removed.length > 0) {
      const page = this.#removed.pop()!;
      const buffer = page.owner === undefined ? page.release() : undefined;
      const spare = buffer && this.#spareOf(buffer.bytes.length);
      if (spare !== undefined && spare.length < SPARE_BUFFERS_PER_SIZE) spare.push(buffer!);
    }
  }

  #spareOf(bytes: number): PageBuffer[] | undefined {
    return bytes % SIZE_STEP === 0 && bytes <= BUFFER_BYTES ? this.#spare[bytes / SIZE_STEP] : undefined;
  }
}

/** A page does not know the type of its draft, which is built from pages. */
function draftOf(page: Page): DecodedCollection {
  return page.owner as DecodedCollection;
}
