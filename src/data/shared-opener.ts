import { nameOfBytes } from "../lib/bytes.ts";
import type { Collection } from "./collection.ts";
import { CLEAN_PAGES_MAX } from "./tree/page-cache.ts";
import type { Work } from "./work-meter.ts";

/** The collections of one command cache this many pages together. */
const SHARED_PAGES_MAX = 4 * CLEAN_PAGES_MAX;
/** Each collection may cache at least the path to one leaf. */
const PATH_PAGES = 4;
const CACHED_PAGE_BYTES = 4096;
/** The objects of an open collection, and those that iterate over it each time that a command names it. */
const COLLECTION_BYTES = 768;
const OCCURRENCE_BYTES = 512;

/**
 * Wraps `open` for a command that keeps up to `count` collections open at once, and accounts for their
 * memory. Each distinct key is opened once, so a key that is named twice is the same object twice.
 */
export function sharedOpener<Opened extends { readonly collection: Collection } | undefined>(
  work: Work,
  count: number,
  open: (key: Uint8Array) => Opened,
): (key: Uint8Array) => Opened {
  const pagesMax = Math.min(CLEAN_PAGES_MAX, Math.max(PATH_PAGES, Math.floor(SHARED_PAGES_MAX / count)));
  const known = new Map<string, Opened>();
  return (key) => {
    const name = nameOfBytes(key);
    work.chargeBytes(key.length);
    let opened = known.get(name);
    if (opened === undefined) {
      opened = open(key);
      if (opened === undefined) return opened;
      known.set(name, opened);
      opened.collection.limitCache(pagesMax);
      work.hold(COLLECTION_BYTES + Math.min(opened.collection.bytes, PATH_PAGES * CACHED_PAGE_BYTES));
    }
    work.hold(OCCURRENCE_BYTES);
    return opened;
  };
}
