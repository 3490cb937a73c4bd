/**
 * Scans a shard: asks as many replicas as the client wants for the next records in order, merges what they
 * send, and leaves out what is deleted. A page of a replica may end early, so a key counts only up to the end
 * of the shortest page: behind it another replica may lack records.
 *
 * A scan of a majority writes back the records on which the replicas differ before it responds, as a read
 * does (`read-coordinator.ts`).
 */

import type { LogIndex, NodeId } from "../../protocol/ids.ts";
import { keyAfter } from "../../protocol/key-after.ts";
import { SCAN_BYTES_MAX, SCAN_ENTRIES_MAX, VALUE_BYTES_MAX } from "../../protocol/limits.ts";
import type { ClientResponse, KeyValue, QuorumLevel, Scan } from "../../protocol/messages.ts";
import { compareBytes, nameOfBytes } from "../lib/bytes.ts";
import { unlessDamaged } from "../storage/storage-error.ts";
import { decodeRecord, hashOfRecord, latestTimestampOf, mergeEncoded } from "./core/record-format.ts";
import type { QuorumSets } from "./core/replica-sets.ts";
import { UNREADABLE } from "./errors.ts";
import type { LeaderlessContext } from "./leaderless-context.ts";
import { liveValueOf } from "./read-results.ts";
import { readPage } from "./replica.ts";
import type { KeyRecord } from "./replica-messages.ts";
import {
  FIRST_PATIENCE_MS,
  longerPatienceMs,
  OUTDATED_MS_MAX,
  type WriteCoordinator,
  type WriteFailure,
} from "./write-coordinator.ts";

/** For a backup: the value of each entry is the whole record, with its siblings or counts. */
export interface RecordScan extends Scan {
  readonly asRecords: true;
}

export interface Page {
  readonly more: boolean;
  readonly records: readonly KeyRecord[];
}

interface MergedRecord extends KeyRecord {
  /** Equals the number of pages only if all of them have this record. */
  readonly copies: number;
}

interface PendingScan {
  readonly id: number;
  readonly scan: Scan;
  readonly sets: QuorumSets;
  readonly level: QuorumLevel;
  readonly startedMs: number;
  /** As in `PendingWrite`. */
  sentMs: number;
  patienceMs: number;
  /** Where the pages begin that are asked for now. */
  start: Uint8Array;
  answered: number;
  failed: number;
  pages: Page[];
  readonly entries: KeyValue[];
  bytes: number;
  /** Whether a replica has refused because it knows newer replicas of the shard. */
  isOutdated: boolean;
  readonly done: (response: ClientResponse | undefined) => void;
}

const NOTHING = new Uint8Array(0);
/**
 * What follows the first page is read in large ones: the keys of the first were deleted, and many more may
 * be.
 */
const NEXT_PAGE_ENTRIES = 1000;

export class ScanCoordinator {
  readonly #context: LeaderlessContext;
  readonly #writes: WriteCoordinator;
  readonly #pending = new Map<number, PendingScan>();
  readonly #takeId: () => number;

  constructor(context: LeaderlessContext, writes: WriteCoordinator, takeId: () => number) {
    this.#context = context;
    this.#writes = writes;
    this.#takeId = takeId;
  }

  /** Calls `done` with the entries, or with `undefined` if not enough replicas have answered. */
  scan(
    scan: Scan,
    sets: QuorumSets,
    level: QuorumLevel,
    done: (response: ClientResponse | undefined) => void,
  ): void {
    const nowMs = this.#context.clock.nowMs();
    this.#ask({
      id: this.#takeId(),
      scan,
      sets,
      level,
      startedMs: nowMs,
      sentMs: nowMs,
      patienceMs: FIRST_PATIENCE_MS,
      start: scan.start,
      answered: 0,
      failed: 0,
      pages: [],
      entries: [],
      bytes: 0,
      isOutdated: false,
      done,
    });
  }

  answered(id: number, node: NodeId, page: Page): void {
    const pending = this.#pending.get(id);
    if (pending === undefined) return;
    const bit = pending.sets.bitOf(node);
    if (((pending.answered | pending.failed) & bit) !== 0) return;
    pending.answered |= bit;
    // The records are parts of a frame, which is gone when the others have answered.
    pending.pages.push({
      more: page.more,
      records: page.records.map(({ key, record }) => ({ key: key.slice(), record: record.slice() })),
    });
    this.#advance(pending);
  }

  refused(id: number, node: NodeId, version: LogIndex): void {
    const pending = this.#pending.get(id);
    if (pending === undefined) return;
    if (version > pending.sets.version) pending.isOutdated = true;
    else this.#fail(pending, node);
  }

  disconnected(node: NodeId): void {
    for (const pending of this.#pending.values()) this.#fail(pending, node);
  }

  expire(startedMs: number): void {
    for (const pending of this.#pending.values()) {
      if (pending.startedMs > startedMs) return;
      for (const node of pending.sets.nodes) this.#fail(pending, node);
    }
  }

  /** Asks again where a message may have been lost. */
  resend(nowMs: number): void {
    for (const pending of this.#pending.values()) {
      if (pending.isOutdated && this.#renew(pending)) continue;
      if (pending.isOutdated && pending.startedMs + OUTDATED_MS_MAX < nowMs) {
        for (const node of pending.sets.nodes) this.#fail(pending, node);
        continue;
      }
      if (pending.sentMs + pending.patienceMs > nowMs) continue;
      pending.patienceMs = longerPatienceMs(pending.patienceMs);
      this.#sendTo(pending, nowMs);
    }
  }

  /** Asks for the same pages anew, from the replicas that the shard has now, if this node knows them. */
  #renew(pending: PendingScan): boolean {
    const sets = this.#context.setsOf(pending.scan.shard!);
    if (sets !== undefined && sets.version <= pending.sets.version) return false;
    this.#pending.delete(pending.id);
    if (sets === undefined) pending.done(undefined);
    else this.#askAnew({ ...pending, sets });
    return true;
  }

  #askAnew(pending: PendingScan): void {
    this.#ask({ ...pending, id: this.#takeId(), isOutdated: false, answered: 0, failed: 0, pages: [] });
  }

  /** Reads this node's page, and asks other replicas for theirs. */
  #ask(pending: PendingScan): void {
    const { isReachable, self, store } = this.#context;
    const { sets } = pending;
    if (sets.bitOf(self) !== 0) {
      const page = unlessDamaged(() => readPage(store, pageOf(pending)));
      if (page !== undefined) {
        pending.answered |= sets.bitOf(self);
        pending.pages.push(page);
      } else if ("asRecords" in pending.scan && sets.canBeEnough(pending.level, sets.bitOf(self))) {
        // Another replica can coordinate a client's scan, but a backup always asks the shard's leader.
        pending.failed |= sets.bitOf(self);
      } else {
        pending.done(UNREADABLE);
        return;
      }
    }
    this.#pending.set(pending.id, pending);
    for (const node of sets.nodes)
      if (node !== self && !isReachable(node)) pending.failed |= sets.bitOf(node);
    if (!sets.isEnough(pending.level, pending.answered)) this.#sendTo(pending, this.#context.clock.nowMs());
    this.#advance(pending);
  }

  #sendTo(pending: PendingScan, nowMs: number): void {
    const { answered, failed, id, sets } = pending;
    pending.sentMs = nowMs;
    for (const node of sets.nodes) {
      if (((answered | failed) & sets.bitOf(node)) !== 0) continue;
      this.#context.send(node, { kind: "scan", id, version: sets.version, ...pageOf(pending) });
    }
  }

  #fail(pending: PendingScan, node: NodeId): void {
    const bit = pending.sets.bitOf(node);
    const isOver = !this.#pending.has(pending.id);
    if (isOver || ((pending.answered | pending.failed) & bit) !== 0) return;
    pending.failed |= bit;
    this.#advance(pending);
  }

  #advance(pending: PendingScan): void {
    const { answered, failed, level, sets } = pending;
    if (sets.isEnough(level, answered)) {
      this.#pending.delete(pending.id);
      this.#reconcile(pending);
    } else if (!sets.canBeEnough(level, failed)) {
      this.#pending.delete(pending.id);
      pending.done(undefined);
    }
  }

  /** Merges the pages, and continues once enough replicas have the merged records. */
  #reconcile(pending: PendingScan): void {
    const { level, pages, scan, sets } = pending;
    const { records, next } = mergePages(pages);
    const differing = records.filter(({ copies }) => copies < pages.length);
    for (const { record } of differing) this.#context.observe(latestTimestampOf(record));
    if (differing.length === 0 || !sets.overlaps(level)) {
      this.#take(pending, records, next);
      return;
    }
    let left = differing.length;
    let hasFailed = false;
    const written = (failure: WriteFailure | undefined): void => {
      hasFailed ||= failure !== undefined;
      if (--left > 0) return;
      if (hasFailed) pending.done(undefined);
      else this.#take(pending, records, next);
    };
    for (const { key, record } of differing) {
      const place = { shard: scan.shard!, keyspace: scan.keyspace!, key };
      this.#writes.writeBack(place, record, sets, level, { written });
    }
  }

  /** Adds the records to the result, and asks for the pages from `next` on or ends. */
  #take(pending: PendingScan, records: readonly KeyRecord[], next: Uint8Array | undefined): void {
    const { entries, scan } = pending;
    const nowMs = this.#context.clock.wallMs();
    for (const { key, record } of records) {
      const live = liveValueOf(decodeRecord(record), nowMs);
      if (live === undefined) continue;
      const value = "asRecords" in scan ? record : live.value;
      // A record with siblings may fill a frame by itself.
      const isTooLong = entries.length > 0 && value.length > VALUE_BYTES_MAX;
      if (entries.length === scan.limit || pending.bytes >= SCAN_BYTES_MAX || isTooLong) {
        pending.done({ kind: "entries", entries, more: true });
        return;
      }
      entries.push({ key, value: scan.keysOnly ? NOTHING : value });
      pending.bytes += key.length + (scan.keysOnly ? 0 : value.length);
    }
    if (next === undefined) {
      pending.done({ kind: "entries", entries, more: false });
      return;
    }
    // In another turn: other requests come first, and this node's own pages come at once, so that the calls
    // would nest.
    this.#context.clock.timer(0, () => this.#askAnew({ ...pending, start: next }));
  }
}

/** What the replicas are asked for: one record more than is needed tells whether there is more. */
function pageOf({ entries, scan, start }: PendingScan): Parameters<typeof readPage>[1] {
  const needed = Math.min(scan.limit - entries.length + 1, SCAN_ENTRIES_MAX);
  const limit = start === scan.start ? needed : Math.max(needed, NEXT_PAGE_ENTRIES);
  return { shard: scan.shard!, keyspace: scan.keyspace!, start, end: scan.end, limit };
}

/**
 * The merged records up to the end of the shortest page. `next`: where the next pages begin, if there may be
 * more.
 */
function mergePages(pages: readonly Page[]): {
  readonly records: readonly MergedRecord[];
  readonly next: Uint8Array | undefined;
} {
  let end: Uint8Array | undefined;
  for (const { more, records } of pages) {
    const last = records.at(-1)?.key;
    if (more && last !== undefined && (end === undefined || compareBytes(last, end) < 0)) end = last;
  }
  const merged = new Map<string, MergedRecord>();
  for (const { records } of pages) {
    for (const { key, record } of records) {
      if (end !== undefined && compareBytes(key, end) > 0) break;
      const name = nameOfBytes(key);
      const known = merged.get(name);
      if (known === undefined) merged.set(name, { key, record, copies: 1 });
      else if (hashOfRecord(known.record) === hashOfRecord(record))
        merged.set(name, { key, record, copies: known.copies + 1 });
      else merged.set(name, { key, record: mergeEncoded(known.record, record), copies: 0 });
    }
  }
  const records = [...merged.values()].sort((a, b) => compareBytes(a.key, b.key));
  return { records, next: end === undefined ? undefined : keyAfter(end) };
}
