import type { KeyValue } from "../../../protocol/messages.ts";
import { hasExpired } from "../../data/deadlines.ts";
import { PAGE_BYTES_MAX, PAGE_ENTRIES_MAX } from "../../data/scan-pages.ts";
import type { KeyRange, ScanPage } from "../../data/transaction.ts";
import { concatBytes } from "../../lib/bytes.ts";
import type { Engine, EngineIterator, Snapshot } from "../../storage/engine.ts";

const NOTHING = new Uint8Array(0);

/**
 * Reads one page of a scan in a shard. `gte` and `lt` bound the keyspace in the engine; keys are returned without the
 * prefix `gte`. Returns `undefined` if `isOverdue` is true for the deadline of a key: the page may
 * neither hold the key nor leave it out. With `deletedKeysMax`, the page may be empty although there is more: the same
 * request gets further next time.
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
  const page = new PageBuilder(range, gte.length);
  using iterator = engine.iterate({
    gte: start.length === 0 ? gte : concatBytes([gte, start]),
    lt: end === undefined ? lt : concatBytes([gte, end]),
    ...as,
  });
  while (iterator.next()) {
    // The engine keeps a value with a revision until the leader has logged its deletion.
    if (hasExpired(iterator.expiresAt, as.now)) continue;
    if (page.isFull) return page.finish(true);
    if (isOverdue(iterator.expiresAt)) return undefined;
    page.add(iterator);
  }
  return page.finish(iterator.isInterrupted);
}

/** Copies entries out of the engine, without the first `prefixBytes` of their keys. */
export class PageBuilder {
  readonly #entries: KeyValue[] = [];
  readonly #entriesMax: number;
  readonly #keysOnly: boolean;
  readonly #prefixBytes: number;
  #bytes = 0;

  constructor({ limit, keysOnly }: KeyRange, prefixBytes: number) {
    this.#entriesMax = Math.min(limit, PAGE_ENTRIES_MAX);
    this.#keysOnly = keysOnly;
    this.#prefixBytes = prefixBytes;
  }

  get isFull(): boolean {
    return this.#entries.length === this.#entriesMax || this.#bytes >= PAGE_BYTES_MAX;
  }

  add(entry: EngineIterator): void {
    const key = entry.keyBytes.slice(entry.keyStart + this.#prefixBytes, entry.keyEnd);
    const value = this.#keysOnly ? NOTHING : entry.valueBytes.slice(entry.valueStart, entry.valueEnd);
    this.#bytes += key.length + value.length;
    this.#entries.push({ key, value });
  }

  finish(more: boolean): ScanPage {
    return { kind: "entries", entries: this.#entries, more };
  }
}
