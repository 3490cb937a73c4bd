import { type BufferSource, newBuffer } from "../buffer-pool.ts";
import { overflowBytesOf, overflowPageOf } from "./fields.ts";
import { Page } from "./page.ts";

/** A page that another one refers to. */
export interface PageReference {
  readonly page: number;
  /** The length of an overflow page. `undefined`: it is a page of the tree. */
  readonly overflowBytes: number | undefined;
}

const NEW_BUFFERS: BufferSource = { take: (size) => newBuffer(size + 1) };

/**
 * The children and overflow pages of the tree page that is stored from `start` on, in the order of its items.
 */
export function referencesIn(stored: Uint8Array, start = 0): PageReference[] {
  const page = Page.load(NEW_BUFFERS, 0, stored, start);
  const references: PageReference[] = [];
  const addOverflow = (at: number): void => {
    if (page.isOverflow(at))
      references.push({ page: overflowPageOf(page, at), overflowBytes: overflowBytesOf(page, at) });
  };
  for (let index = 0; index < page.length; index++) {
    addOverflow(page.keyAt(index));
    if (page.height === 0) addOverflow(page.valueAt(index));
    else references.push({ page: page.childNumber(index), overflowBytes: undefined });
  }
  return references;
}
