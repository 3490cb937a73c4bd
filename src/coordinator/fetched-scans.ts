import type { Found } from "../../protocol/client/participant-requests.ts";
import { keyAfter } from "../../protocol/key-after.ts";
import { PAGE_ENTRIES_MAX } from "../data/scan-pages.ts";
import type { KeyRange, ScanPage } from "../data/transaction.ts";
import { compareBytes } from "../lib/bytes.ts";

type Segment = Extract<Found, { kind: "scan" }> & { readonly start: Uint8Array };

const LIMIT_MAX = 64 * PAGE_ENTRIES_MAX;

/** The ranges of the keys of one keyspace in one shard that a batch has fetched. */
export class FetchedScans {
  readonly #segments: Segment[] = [];

  /**
   * How many keys to fetch next. It doubles, because each further fetch makes the step run again from its
   * start.
   */
  get limit(): number {
    return Math.min(PAGE_ENTRIES_MAX * 2 ** this.#segments.length, LIMIT_MAX);
  }

  add(start: Uint8Array, found: Extract<Found, { kind: "scan" }>): void {
    this.#segments.push({ ...found, start });
  }

  /**
   * Where a scan that has visited the fetched ranges continues. `undefined`: it has reached the end. `start`:
   * for the first range.
   */
  nextStart(start: Uint8Array): Uint8Array | undefined {
    const last = this.#segments.at(-1);
    if (last === undefined) return start;
    return last.more ? keyAfter(last.entries.at(-1)!.key) : undefined;
  }

  has(start: Uint8Array): boolean {
    return this.#segmentOf(start) !== undefined;
  }

  /**
   * `missing`: the keys from there on must be fetched first. A page is never empty unless it is the last one.
   */
  read({ start, end, limit, withTypes }: KeyRange): ScanPage | { readonly missing: Uint8Array } {
    const segment = this.#segmentOf(start);
    if (segment === undefined) return { missing: start };
    const all = segment.entries;
    const entries: ScanPage["entries"][number][] = [];
    for (let at = lowerBound(all, start); at < all.length; at++) {
      const { key, value, type } = all[at]!;
      if (end !== undefined && compareBytes(key, end) >= 0) return { kind: "entries", entries, more: false };
      if (entries.length >= Math.min(limit, PAGE_ENTRIES_MAX))
        return { kind: "entries", entries, more: true };
      if (type === "string") entries.push({ key, value });
      else if (withTypes) entries.push({ key, value, type });
    }
    const next = segment.more && entries.length === 0 ? keyAfter(all.at(-1)!.key) : undefined;
    if (next !== undefined) return this.read({ start: next, end, limit, withTypes, keysOnly: false });
    return { kind: "entries", entries, more: segment.more && entries.length > 0 };
  }

  #segmentOf(start: Uint8Array): Segment | undefined {
    return this.#segments.find(
      (segment) =>
        compareBytes(segment.start, start) <= 0 &&
        (!segment.more || compareBytes(start, segment.entries.at(-1)!.key) <= 0),
    );
  }
}

function lowerBound(entries: Segment["entries"], key: Uint8Array): number {
  let low = 0;
  for (let high = entries.length; low < high; ) {
    const middle = (low + high) >>> 1;
    if (compareBytes(entries[middle]!.key, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
