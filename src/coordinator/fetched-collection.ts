import type { KeyNeed, Need } from "../../protocol/client/participant-requests.ts";
import { lockHashOf } from "../../protocol/log/batch-commands.ts";
import { headerBytesOf, pageBytesOf, usageOf } from "../data/collection-header.ts";
import { TREE_PAGE_BYTES } from "../data/tree/balance.ts";
import { type PageReference, referencesIn } from "../data/tree/references.ts";

type PageNeed = Extract<Need, { kind: "page" }>;

/** The read-ahead of the second round with a miss. It grows by `GROWTH` with each further one. */
const READ_AHEAD_BYTES = 16 * 1024;
const GROWTH = 4;
const READ_AHEAD_BYTES_MAX = 8 * 1024 * 1024;
/** The read-ahead for whole collections in the third round with a miss. It grows in the same way. */
const WHOLE_BYTES = 256 * 1024;

/**
 * The pages of a collection that a batch has fetched, and the read-ahead for the others. A command ends at
 * the first page that it misses, so without read-ahead, a read of n pages would take n round trips.
 */
export class FetchedCollection {
  readonly pages = new Map<number, Uint8Array>();
  /**
   * The pages that the root and fetched pages refer to, in the order of the tree. Some may have been fetched
   * since.
   */
  #frontier: readonly PageReference[] | undefined;
  /** The estimated size of all its pages. */
  readonly bytes: number;
  readonly #place: Omit<PageNeed, "page">;
  readonly #metadata: Uint8Array;
  #rounds = 0;

  constructor({ shard, keyspace, key }: KeyNeed, metadata: Uint8Array) {
    const usage = usageOf(metadata);
    this.bytes = pageBytesOf(usage);
    this.#place = { kind: "page", shard, keyspace, lockHash: lockHashOf(key), id: usage.id };
    this.#metadata = metadata;
  }

  needOf(page: number): PageNeed {
    return { ...this.#place, page };
  }

  /** All unfetched pages whose numbers are known. */
  remaining(): PageNeed[] {
    return this.#updateFrontier().map(({ page }) => this.needOf(page));
  }

  /**
   * The neighbors of the pages that a round has missed, on both sides. To be called once for each such round.
   */
  readAhead(missed: ReadonlySet<number>): PageNeed[] {
    const round = this.#rounds++;
    if (round === 0) return [];
    const bytesMax =
      Math.min(READ_AHEAD_BYTES * GROWTH ** (round - 1), READ_AHEAD_BYTES_MAX) / (2 * missed.size);
    const frontier = this.#updateFrontier();
    const neighbors: PageNeed[] = [];
    for (const [index, { page }] of frontier.entries()) {
      if (!missed.has(page)) continue;
      for (const step of [1, -1]) {
        for (let at = index + step, bytes = 0; frontier[at] !== undefined; at += step) {
          bytes += frontier[at]!.overflowBytes ?? TREE_PAGE_BYTES;
          if (bytes > bytesMax) break;
          neighbors.push(this.needOf(frontier[at]!.page));
        }
      }
    }
    return neighbors;
  }

  #updateFrontier(): readonly PageReference[] {
    this.#frontier = this.#unfetched(
      this.#frontier ?? referencesIn(this.#metadata, headerBytesOf(this.#metadata)),
    );
    return this.#frontier;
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

/**
 * The read-ahead for collections that no run may have reached yet. A command such as SUNION reads its keys
 * one after another, and would otherwise need several round trips for each. `earlierRounds`: how many rounds
 * of the batch have missed pages before this one.
 */
export function readWhole(collections: Iterable<FetchedCollection>, earlierRounds: number): PageNeed[] {
  if (earlierRounds < 2) return [];
  let bytesLeft = Math.min(WHOLE_BYTES * GROWTH ** (earlierRounds - 2), READ_AHEAD_BYTES_MAX);
  return [...collections].flatMap((collection) => {
    const needs = collection.bytes <= bytesLeft ? collection.remaining() : [];
    if (needs.length > 0) bytesLeft -= collection.bytes;
    return needs;
  });
}
