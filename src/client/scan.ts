/**
 * Scans of all shards. The next key may be in any shard, since shards divide the keys by hash. So the client
 * reads each group in key order from its leader, and merges the results. It fetches each entry once, and only
 * when the caller gets near it.
 */

import { keyAfter } from "../../protocol/key-after.ts";
import type { Consistency, KeyValue } from "../../protocol/messages.ts";
import { type ShardRange, shardRange, shardsIn, widthOf } from "../../protocol/shard-range.ts";
import { compareBytes, prefixEnd } from "../lib/bytes.ts";
import { Heap } from "../lib/heap.ts";
import { type Bytes, toBytes } from "./bytes.ts";
import type { FlotillaError } from "./errors.ts";
import type { KeyRunner } from "./keyspace-runner.ts";
import { type PageRequest, ShardScan, type SnapshotRequest } from "./shard-scan.ts";

/**
 * The keys to scan: those with `prefix`, and from `start` (included) to `end` (excluded). Default: all keys.
 */
export interface ScanOptions {
  readonly prefix?: Bytes;
  readonly start?: Bytes;
  readonly end?: Bytes;
  /**
   * Only keys after this one. To continue a scan later or after an error, pass the last key that it returned.
   */
  readonly after?: Bytes;
  /** The maximum number of entries to return. Default: all. */
  readonly limit?: number;
  /** Return empty values. */
  readonly keysOnly?: boolean;
  /**
   * Whether to return the keys that are not strings, such as hashes. Their entries have a `type` and an empty
   * value. Default true.
   */
  readonly withTypes?: boolean;
  readonly consistency?: Consistency;
  /**
   * Read each shard from a snapshot of the time when the scan began; the snapshots of different shards may
   * differ by a moment. The shard's leader keeps the snapshot. If that node stops, the scan fails with
   * SNAPSHOT_GONE. Default false.
   */
  readonly snapshot?: boolean | SnapshotOptions;
}

export interface SnapshotOptions {
  /**
   * How long nodes keep a snapshot between two requests of the scan. Default 30,000 ms, at most ten minutes.
   */
  readonly leaseMs?: number;
  /**
   * If a shard's snapshot is lost, call this with the shard and continue with its current data, instead of
   * failing.
   */
  readonly fallback?: (shard: number) => void;
}

const SNAPSHOT_LEASE_MS = 30_000;

/** The first pages have this many entries together, but each at least `FIRST_PAGE_MIN`. */
const FIRST_ENTRIES = 1000;
const FIRST_PAGE_MIN = 16;

/** The entries in key order. Pages are fetched when the caller gets near them. */
export async function* scanShards(runner: KeyRunner, options: ScanOptions): AsyncGenerator<KeyValue, void> {
  const range = rangeOf(options);
  const left = options.limit ?? Number.POSITIVE_INFINITY;
  if (range === undefined || left === 0) return;
  const request = {
    end: range.end,
    keysOnly: options.keysOnly ?? false,
    withTypes: (options.withTypes ?? true) || undefined,
    consistency: options.consistency ?? "linearizable",
    snapshot: snapshotRequest(options.snapshot),
  };
  const position: Position = { start: range.start, last: undefined, left };
  const ranges = runner.scanRanges;
  // A snapshot belongs to one shard.
  if (request.snapshot === undefined && ranges.some((shards) => widthOf(shards) > 1)) {
    try {
      if (yield* merged(runner, ranges, position, request)) return;
    } catch (error) {
      // CROSS_SHARD: a group has split. Single shards are valid whatever the groups are.
      if ((error as FlotillaError).code !== "CROSS_SHARD") throw error;
    }
  }
  yield* merged(
    runner,
    ranges.flatMap(shardsIn).map((shard) => shardRange(shard)),
    position,
    request,
  );
}

interface Position {
  readonly start: Uint8Array;
  /** A copy of the key at which a page last ran out. Only there can a merge stop early. */
  last: Uint8Array | undefined;
  /** How many more entries the caller wants. */
  left: number;
}

/**
 * The entries of `ranges` in order, from `position` on. Returns `false` if the rest should be read shard by
 * shard.
 */
async function* merged(
  runner: KeyRunner,
  ranges: readonly ShardRange[],
  position: Position,
  request: PageRequest,
): AsyncGenerator<KeyValue, boolean> {
  const start = position.last === undefined ? position.start : keyAfter(position.last);
  if (start === undefined) return true;
  const share = Math.ceil(FIRST_ENTRIES / ranges.length);
  const pageEntries = Math.min(position.left, Math.max(FIRST_PAGE_MIN, share));
  const all = ranges.map(
    (shards) => new ShardScan(runner, shards, start, pageEntries, position.left, request),
  );
  for (const pages of all) pages.begin();
  try {
    const heads = new Heap<ShardScan>((a, b) => compareBytes(a.current!.key, b.current!.key));
    for (const pages of all) if (await pages.ready()) heads.add(pages);
    for (let pages = heads.top; pages !== undefined; pages = heads.top) {
      const entry = pages.current!;
      // This comes before `yield`, so that the next page is fetched while the caller handles the entry.
      if (--position.left > 0) pages.advance();
      if (pages.current === undefined) position.last = new Uint8Array(entry.key);
      yield entry;
      if (position.left <= 0) break;
      if (pages.shouldDivide) return false;
      if (pages.current !== undefined || (await pages.ready())) heads.topChanged();
      else heads.takeTop();
    }
    return true;
  } finally {
    for (const pages of all) pages.close();
  }
}

function snapshotRequest(wanted: ScanOptions["snapshot"]): SnapshotRequest | undefined {
  if (wanted === undefined || wanted === false) return undefined;
  const { leaseMs, fallback } = wanted === true ? {} : wanted;
  return { leaseMs: leaseMs ?? SNAPSHOT_LEASE_MS, fallback };
}

function rangeOf(
  options: ScanOptions,
): { readonly start: Uint8Array; readonly end: Uint8Array | undefined } | undefined {
  let start = toBytes(options.start ?? "");
  let end = options.end === undefined ? undefined : toBytes(options.end);
  if (options.prefix !== undefined) {
    const prefix = toBytes(options.prefix);
    const afterPrefix = prefixEnd(prefix);
    if (compareBytes(prefix, start) > 0) start = prefix;
    if (end === undefined || (afterPrefix !== undefined && compareBytes(afterPrefix, end) < 0))
      end = afterPrefix;
  }
  if (options.after !== undefined) {
    const next = keyAfter(toBytes(options.after));
    if (next === undefined) return undefined;
    if (compareBytes(next, start) > 0) start = next;
  }
  return end !== undefined && compareBytes(start, end) >= 0 ? undefined : { start, end };
}
