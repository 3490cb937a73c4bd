/**
 * Scans as generators: they yield a request and resume with its page, so one implementation serves
 * connections and transactions.
 */
import type { Count } from "../../../protocol/client/count-messages.ts";
import type { ShardId } from "../../../protocol/ids.ts";
import { type KeyRange, keyAfter, legalRange } from "../../../protocol/key-after.ts";
import { SCAN_ENTRIES_MAX } from "../../../protocol/limits.ts";
import type { KeyValue, Scan } from "../../../protocol/messages.ts";
import { PAGE_ENTRIES_MAX } from "../../data/scan-pages.ts";
import type { ScanPage } from "../../data/transaction.ts";
import type { RequestSeries, Scope } from "../translation.ts";
import { type HashedPosition, isKeyOf, type ScanPosition, type ScanStop } from "./scan-cursors.ts";

export type Scanning<Result> = Generator<Scan, Result, ScanPage>;
/** Copies borrowed bytes for the reply, and counts them against its size limit. */
export type Keep = (bytes: Uint8Array) => Uint8Array;

export const ALL_KEYS: KeyRange = { start: new Uint8Array(0), end: undefined };
/**
 * The maximum number of shards that one SCAN reads. If they have no matching keys, it returns only a cursor.
 */
const SCANNED_SHARDS_MAX = 64;

/** The requests of a generator that returns the reply. */
export function scanSeries(
  start: (keep: Keep) => Generator<Scan | Count, RequestSeries["reply"], never>,
  advice = "ask for less with SCAN",
): RequestSeries {
  let keptBytes = 0;
  const scanning = start((bytes) => {
    keptBytes += bytes.length;
    return new Uint8Array(bytes);
  });
  let state = scanning.next();
  let isInFlight = false;
  return {
    advice,
    next: () => {
      if (state.done || isInFlight) return undefined;
      isInFlight = true;
      return state.value;
    },
    collect: (_index, response) => {
      keptBytes = 0;
      isInFlight = false;
      state = scanning.next(response as never);
      return keptBytes;
    },
    get reply() {
      return state.value as RequestSeries["reply"];
    },
  };
}

interface RangeOptions extends KeyRange {
  /** `undefined`: all shards, merged. */
  readonly shard: ShardId | undefined;
  readonly limit?: number;
  /** Visits only strings, with their values. */
  readonly withValues?: true;
}

/**
 * Visits borrowed entries in key order, up to the limit or until `visit` returns "stop". Returns the last
 * visited key, or `undefined` at the end of the range.
 */
export function* scanRange(
  options: RangeOptions,
  visit: (entry: KeyValue) => "stop" | undefined,
): Scanning<Uint8Array | undefined> {
  const { shard, withValues } = options;
  const range = legalRange(options);
  let left = options.limit ?? Number.POSITIVE_INFINITY;
  for (let start: Uint8Array | undefined = range.start; start !== undefined; ) {
    const limit = Math.min(left, SCAN_ENTRIES_MAX);
    const page: ScanPage = yield {
      kind: "scan",
      start,
      end: range.end,
      limit,
      keysOnly: !withValues,
      withTypes: withValues ? undefined : true,
      consistency: "linearizable",
      shard,
    };
    for (const entry of page.entries) if (visit(entry) === "stop") return new Uint8Array(entry.key);
    const last = page.more ? page.entries.at(-1)?.key : undefined;
    left -= page.entries.length;
    if (last !== undefined && left <= 0) return new Uint8Array(last);
    start = last && keyAfter(last);
  }
  return undefined;
}

/**
 * Visits the keys of the listed shards. Only the first page is merged: that saves round trips, but costs more
 * CPU time per key.
 */
export function* scanListed(
  scope: Scope,
  range: KeyRange,
  visit: (entry: KeyValue) => undefined,
): Scanning<void> {
  let start: Uint8Array | undefined = range.start;
  if (scope.prefersMergedScans()) {
    const last = yield* scanRange({ ...range, shard: undefined, limit: PAGE_ENTRIES_MAX }, visit);
    start = last && keyAfter(last);
  }
  if (start === undefined) return;
  for (const shard of scope.listedShards()) yield* scanRange({ start, end: range.end, shard }, visit);
}

/**
 * Visits up to `limit` keys from a cursor's position, shard by shard. Returns the next position, or
 * `undefined` at the end.
 */
export function* scanFrom(
  position: ScanPosition | HashedPosition,
  scope: Scope,
  range: KeyRange,
  limit: number,
  visit: (entry: KeyValue) => void,
): Scanning<ScanStop | undefined> {
  const listed = scope.listedShards();
  let shard: ShardId | undefined;
  /** `undefined`: the shard has no further key. */
  let start: Uint8Array | undefined = range.start;
  if ("hash" in position) ({ shard, start } = yield* findPosition(position, scope.shards(), range));
  else if (position.start !== undefined) {
    // A shard that was begun is finished, even if its leader has changed.
    const shards = scope.shards();
    shard = shards.find((id) => id === position.shard) ?? shards[0];
    start = position.start;
  } else {
    if (position.shard === 0 && scope.prefersMergedScans() && (yield* scanAtOnce(range, limit, visit)))
      return undefined;
    shard = listed.find((id) => id >= position.shard);
  }
  let left = limit;
  const count = (entry: KeyValue): "stop" | undefined => {
    if (left === 0) return "stop";
    left--;
    return void visit(entry);
  };
  for (let scanned = 0; shard !== undefined && left > 0 && scanned < SCANNED_SHARDS_MAX; scanned++) {
    const next = start && (yield* scanRange({ start, end: range.end, shard, limit: left + 1 }, count));
    if (next !== undefined) return { shard, next };
    shard = listed.find((id) => id > shard!);
    start = range.start;
  }
  return shard === undefined ? undefined : { shard };
}

/**
 * Searches for the key of a cursor that this node does not remember, and returns where the scan starts. If
 * the key was deleted, the scan repeats the shard.
 */
function* findPosition(
  position: HashedPosition,
  shards: readonly ShardId[],
  range: KeyRange,
): Scanning<{ readonly shard: ShardId | undefined; readonly start: Uint8Array | undefined }> {
  const shard = shards.find((id) => id === position.shard);
  if (shard === undefined) return { shard: shards[0], start: range.start };
  const found = yield* scanRange({ ...range, shard }, ({ key }) =>
    isKeyOf(position, key) ? "stop" : undefined,
  );
  return { shard, start: found ?? range.start };
}

/**
 * Visits the keys of all shards if there are at most `limit`. Otherwise visits none, because a cursor is a
 * position within one shard.
 */
function* scanAtOnce(range: KeyRange, limit: number, visit: (entry: KeyValue) => void): Scanning<boolean> {
  const entries: KeyValue[] = [];
  const options = { ...range, shard: undefined, limit: Math.min(limit, PAGE_ENTRIES_MAX) };
  const last = yield* scanRange(
    options,
    (entry) => void entries.push({ ...entry, key: new Uint8Array(entry.key) }),
  );
  if (last === undefined) entries.forEach(visit);
  return last === undefined;
}
