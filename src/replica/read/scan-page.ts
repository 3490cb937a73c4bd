import { keyAfter } from "../../../protocol/key-after.ts";
import type { KeyValue } from "../../../protocol/messages.ts";
import { hasExpired } from "../../data/deadlines.ts";
import { endOf } from "../../data/field-expiry.ts";
import { collectionEntry, PAGE_BYTES_MAX, PAGE_ENTRIES_MAX } from "../../data/scan-pages.ts";
import type { KeyRange, ScanPage } from "../../data/transaction.ts";
import { concatBytes } from "../../lib/bytes.ts";
import type { Engine, EngineIterator, Snapshot } from "../../storage/engine.ts";

const NOTHING = new Uint8Array(0);
/** Skipping this many bytes of a value takes about as long as skipping a deleted key. */
const SKIPPED_BYTES_PER_KEY = 256;

/** How many keys a scan may skip before it lets the node do other work. */
export const SKIPPED_KEYS_PER_STEP = 10_000;

/**
 * Reads one page of a scan in a shard. `gte` and `lt` bound the keyspace in the engine; keys are returned
 * without the prefix `gte`. Returns `undefined` if `isOverdue` is true for the deadline of a key: the page
 * may neither hold the key nor leave it out. With `deletedKeysMax`, which also limits the skipped collections
 * and expired values, the page may be unfinished: see `continuationOf`.
 */
export function readScanPage(
  engine: Pick<Engine, "iterate">,
  gte: Uint8Array,
  lt: Uint8Array,
  range: KeyRange,
  as: {
    readonly snapshot?: Snapshot | undefined;
    readonly now: number;
    readonly deletedKeysMax?: number;
  },
  isOverdue: (deadline: number) => boolean,
): ScanPage | undefined {
  const { start, end } = range;
  const page = new PageBuilder(range, gte.length, as.now, as.deletedKeysMax);
  using iterator = engine.iterate({
    gte: start.length === 0 ? gte : concatBytes([gte, start]),
    lt: end === undefined ? lt : concatBytes([gte, end]),
    ...as,
  });
  while (iterator.next()) {
    if (page.skips(iterator)) {
      if (page.isExhausted(iterator)) return page.finish(true);
      continue;
    }
    if (page.isFull(iterator)) return page.finish(true);
    if (isOverdue(endOf(iterator))) return undefined;
    page.add(iterator);
  }
  return page.finish(iterator.isInterrupted);
}

/**
 * The scan to run in a later turn if `page` is empty but unfinished; `undefined`: `page` is the response.
 * Clients continue after the last key of a page, so they would take an empty one for the end.
 */
export function continuationOf<Range extends KeyRange>(scan: Range, page: ScanPage): Range | undefined {
  if (!page.more || page.entries.length > 0) return undefined;
  return page.resumeAt === undefined ? scan : { ...scan, start: page.resumeAt };
}

/** Copies entries out of the engine, without the first `prefixBytes` of their keys. */
export class PageBuilder {
  readonly #entries: KeyValue[] = [];
  readonly #entriesMax: number;
  readonly #range: KeyRange;
  readonly #prefixBytes: number;
  readonly #logMs: number;
  #bytes = 0;
  #skipsLeft: number;
  #lastSkipped: Uint8Array | undefined;

  constructor(range: KeyRange, prefixBytes: number, logMs: number, skipsMax = Number.POSITIVE_INFINITY) {
    this.#entriesMax = Math.min(range.limit, PAGE_ENTRIES_MAX);
    this.#range = range;
    this.#prefixBytes = prefixBytes;
    this.#logMs = logMs;
    this.#skipsLeft = skipsMax;
  }

  isFull(source: EngineIterator): boolean {
    const { length } = this.#entries;
    return (
      length === this.#entriesMax || this.#bytes >= PAGE_BYTES_MAX || (length > 0 && this.#yields(source))
    );
  }

  /** Whether the page has skipped as much as it may. */
  isExhausted(source: EngineIterator): boolean {
    return this.#skipsLeft <= 0 || this.#yields(source);
  }

  /**
   * A scan within a transaction has no limit of skips. It cannot continue in a later turn, so a short page
   * would gain nothing.
   */
  #yields(source: EngineIterator): boolean {
    return source.shouldYield === true && this.#skipsLeft !== Number.POSITIVE_INFINITY;
  }

  /**
   * Whether the scan leaves the entry out. The engine keeps an expired value with a revision until the leader
   * has logged its deletion.
   */
  skips(entry: EngineIterator): boolean {
    const isWanted = !entry.isCollection || this.#range.withTypes === true;
    if (isWanted && !hasExpired(endOf(entry), this.#logMs)) return false;
    this.#skipsLeft -= 1 + (entry.valueEnd - entry.valueStart) / SKIPPED_BYTES_PER_KEY;
    if (this.#entries.length === 0) this.#lastSkipped = this.#keyOf(entry);
    return true;
  }

  add(entry: EngineIterator): void {
    const key = this.#keyOf(entry);
    this.#bytes += key.length;
    if (entry.isCollection) {
      this.#entries.push(collectionEntry(key, entry));
      return;
    }
    const value = this.#range.keysOnly ? NOTHING : entry.valueBytes.slice(entry.valueStart, entry.valueEnd);
    this.#bytes += value.length;
    this.#entries.push({ key, value });
  }

  finish(more: boolean): ScanPage {
    const entries = this.#entries;
    if (!more || entries.length > 0 || this.#lastSkipped === undefined)
      return { kind: "entries", entries, more };
    const resumeAt = keyAfter(this.#lastSkipped);
    return { kind: "entries", entries, more: resumeAt !== undefined, resumeAt };
  }

  #keyOf(entry: EngineIterator): Uint8Array {
    return entry.keyBytes.slice(entry.keyStart + this.#prefixBytes, entry.keyEnd);
  }
}
