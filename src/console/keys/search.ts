/**
 * A search reads keys or elements in pages, and filters them in the browser. Each request is therefore short,
 * and a search can report its progress and stop after any page, however few matches there are.
 */
import { escapeGlob, globMatches } from "../../lib/glob.ts";
import { hasCode } from "../api.ts";

export const PAGE_ITEMS = 100;
const PAGE_ITEMS_MAX = 3200;
const STAR = 0x2a;

export interface ItemPage<Item, Cursor> {
  /** The items that match. */
  readonly items: readonly Item[];
  /** How many items were read, including those that do not match. */
  readonly searched: number;
  /** `undefined`: the end was reached. */
  readonly next: Cursor | undefined;
}

/** Reads about `count` items from a cursor, or from the beginning. */
export type Source<Item, Cursor> = (
  cursor: Cursor | undefined,
  count: number,
) => Promise<ItemPage<Item, Cursor>>;

/** Adds pages to `begun` until they fill a page or the source ends, and yields the page after each page. */
export async function* fillPage<Item, Cursor>(
  source: Source<Item, Cursor>,
  begun: ItemPage<Item, Cursor>,
): AsyncGenerator<ItemPage<Item, Cursor>> {
  let page = begun;
  let count = PAGE_ITEMS;
  let countMax = PAGE_ITEMS_MAX;
  for (;;) {
    const itemPage = await source(page.next, count).catch((error) => {
      if (count === 1 || !hasCode(error, "TOO_LARGE")) throw error;
    });
    // A page has a cursor only for its end. If it is too large for a reply or a page, a smaller one is read
    // instead.
    if (itemPage === undefined || (count > PAGE_ITEMS && itemPage.items.length > PAGE_ITEMS)) {
      count = countMax = Math.ceil(count / 2);
      continue;
    }
    const { items, searched, next } = itemPage;
    page = { items: [...page.items, ...items], searched: page.searched + searched, next };
    yield page;
    if (isComplete(page)) return;
    if (items.length < PAGE_ITEMS / 2) count = Math.min(2 * count, countMax);
  }
}

export function isComplete({ items, next }: ItemPage<unknown, unknown>): boolean {
  return next === undefined || items.length >= PAGE_ITEMS;
}

export function hasWildcards(text: string): boolean {
  return /[*?[]/.test(text);
}

/** Accepts the bytes that contain `text`, and those that match it as a pattern. */
export function matcherOf(text: Uint8Array): (bytes: Uint8Array) => boolean {
  const containing = Uint8Array.from([STAR, ...escapeGlob(text), STAR]);
  return (bytes) => globMatches(containing, bytes) || globMatches(text, bytes);
}
