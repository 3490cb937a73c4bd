import { shardId } from "../../../protocol/ids.ts";
import type { Scan } from "../../../protocol/messages.ts";
import { type ShardRange, widthOf } from "../../../protocol/shard-range.ts";
import { hasExpired } from "../../data/deadlines.ts";
import { endOf } from "../../data/field-expiry.ts";
import type { ScanPage } from "../../data/transaction.ts";
import { Heap } from "../../lib/heap.ts";
import type { EngineIterator } from "../../storage/engine.ts";
import { compareRanges } from "../../storage/entry.ts";
import { prefixBytesOf } from "../state/engine-keys.ts";
import type { GroupData } from "../state/group-data.ts";
import type { ReadTime } from "./read-transaction.ts";
import { PageBuilder } from "./scan-page.ts";

/** The first key of each shard that was searched before an interruption; `undefined`: the shard has none. */
type FirstKeys = readonly (Uint8Array | undefined)[];

/**
 * Reads pages from several shards of a group in key order. It merges one iterator per shard, and copies only
 * what it returns.
 */
export class MergedScans {
  readonly #data: Pick<GroupData, "iterate">;
  /**
   * The engine remembers too few runs of deleted keys for all shards. Without this, an interrupted scan might
   * never finish.
   */
  readonly #interrupted = new WeakMap<Scan, FirstKeys>();

  constructor(data: Pick<GroupData, "iterate">) {
    this.#data = data;
  }

  /** Like `readScanPage`. The shards share `deletedKeysMax`. */
  read(
    scan: Scan,
    shards: ShardRange,
    time: Readonly<ReadTime>,
    deletedKeysMax: number,
  ): ScanPage | undefined {
    const prefixBytes = prefixBytesOf(scan.keyspace);
    const known = this.#interrupted.get(scan);
    this.#interrupted.delete(scan);
    const iterators: (EngineIterator | undefined)[] = [];
    try {
      for (let offset = 0; offset < widthOf(shards); offset++) {
        const start = known !== undefined && offset < known.length ? known[offset] : scan.start;
        const budget = offset === known?.length ? deletedKeysMax : deletedKeysMax / widthOf(shards);
        const shard = shardId(shards.first + offset);
        const iterator =
          start && this.#data.iterate(shard, scan.keyspace, start, scan.end, time.logMs, budget);
        // An iterator closes itself at its end.
        const hasKey = iterator?.next();
        const { isInterrupted, shouldYield } = iterator ?? {};
        if (!isInterrupted) iterators.push(hasKey ? iterator : undefined);
        // Each attempt finds the first key of at least one more shard, so the scan ends whatever the caches
        // drop.
        const yields = shouldYield && offset >= (known?.length ?? 0) && Number.isFinite(deletedKeysMax);
        if (isInterrupted || yields) {
          this.#interrupted.set(
            scan,
            iterators.map((earlier) => earlier?.key.slice(prefixBytes)),
          );
          return { kind: "entries", entries: [], more: true };
        }
      }
      return merge(iterators, scan, prefixBytes, time, deletedKeysMax);
    } finally {
      for (const iterator of iterators) iterator?.close();
    }
  }
}

function merge(
  iterators: readonly (EngineIterator | undefined)[],
  scan: Scan,
  prefixBytes: number,
  { logMs, clockMs, checksClockExpiry }: Readonly<ReadTime>,
  skipsMax: number,
): ScanPage | undefined {
  const overdueMs = checksClockExpiry ? clockMs : logMs;
  const heap = new Heap<EngineIterator>((a, b) =>
    compareRanges(
      a.keyBytes,
      a.keyStart + prefixBytes,
      a.keyEnd,
      b.keyBytes,
      b.keyStart + prefixBytes,
      b.keyEnd,
    ),
  );
  for (const iterator of iterators) if (iterator !== undefined) heap.add(iterator);
  const page = new PageBuilder(scan, prefixBytes, logMs, skipsMax);
  for (let first = heap.top; first !== undefined; first = heap.top) {
    if (page.skips(first)) {
      if (page.isExhausted(first)) return page.finish(true);
    } else {
      if (page.isFull(first)) return page.finish(true);
      if (hasExpired(endOf(first), overdueMs)) return undefined;
      page.add(first);
    }
    if (first.next()) heap.topChanged();
    else if (first.isInterrupted) return page.finish(true);
    else heap.takeTop();
  }
  return page.finish(false);
}
