import { headerBytesOf } from "../data/collection-header.ts";
import { type PageReference, referencesIn } from "../data/tree/references.ts";

const TREE_PAGE_BYTES = 2048;
/** The read-ahead of the second round with a miss. It grows by `GROWTH` with each further one. */
const READ_AHEAD_BYTES = 16 * 1024;
const GROWTH = 4;
const READ_AHEAD_BYTES_MAX = 8 * 1024 * 1024;

/**
 * The pages of a collection that a batch has fetched, and the read-ahead for the others. A command ends at the first page that it
 * misses, so without read-ahead, a read of n pages would take n round trips.
 */
export class FetchedCollection {
  readonly pages = new Map<number, Uint8Array>();
  /** The pages that the root and fetched pages refer to, in the order of the tree. Some may have been fetched since. */
  #frontier: readonly PageReference[] | undefined;
  readonly #metadata: Uint8Array;
  #rounds = 0;

  constructor(metadata: Uint8Array) {
    this.#metadata = metadata;
  }

  /** The neighbors of the pages that a round has missed, on both sides. To be called once for each such round. */
  readAhead(missed: ReadonlySet<number>): number[] {
    const round = this.#rounds++;
    if (round === 0) return [];
    const bytesMax =
      Math.min(READ_AHEAD_BYTES * GROWTH ** (round - 1), READ_AHEAD_BYTES_MAX) / (2 * missed.size);
    const frontier = this.#unfetched(
      this.#frontier ?? referencesIn(this.#metadata, headerBytesOf(this.#metadata)),
    );
    this.#frontier = frontier;
    const neighbors: number[] = [];
    for (const [index, { page }] of frontier.entries()) {
      if (!missed.has(page)) continue;
      for (const step of [1, -1]) {
        for (let at = index + step, bytes = 0; frontier[at] !== undefined; at += step) {
          bytes += frontier[at]!.overflowBytes ?? TREE_PAGE_BYTES;
          if (bytes > bytesMax) break;
          neighbors.push(frontier[at]!.page);
        }
      }
    }
    return neighbors;
  }

  /** Replaces each fetched page with its references. */
  #unfetched(references: readonly PageReference[]): PageReference[] {
    return references.flatMap((reference) => {
      const value = this.pages.get(reference.page);
      if (value === undefined) return reference;
      return reference.overflowBytes === undefined ? this.#unfetched(referencesIn(value)) : [];
    });
  }
}
