import { type DirectQuery, isDirect } from "../../../protocol/client/direct-query.ts";
import { RESTORING } from "../../../protocol/client/restore-messages.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { ShardId } from "../../../protocol/ids.ts";
import type { ClientResponse, Explain, Query, ReadRequest } from "../../../protocol/messages.ts";
import { hasShard, shardRange, shardsIn } from "../../../protocol/shard-range.ts";
import { storedBytesOf, typeOf } from "../../data/collection-header.ts";
import type { CommandRunner } from "../../data/command-runner.ts";
import { deadlineOnWall, hasExpired } from "../../data/deadlines.ts";
import { DataError } from "../../data/errors.ts";
import { endOf } from "../../data/field-expiry.ts";
import { executeRead } from "../../data/requests.ts";
import type { WorkMeter } from "../../data/work-meter.ts";
import { UNMETERED } from "../../data/work-meter.ts";
import { ON_DISK } from "../disk/parked.ts";
import { prefetchKeys, prefetchNeeds } from "../disk/prefetch.ts";
import type { FeedSizes } from "../feed/feed-sizes.ts";
import { startWatch } from "../feed/key-listing.ts";
import type { KeyLayout } from "../group-scope.ts";
import { SHARD_MOVED } from "../group-scope.ts";
import { LOCKED, type LockTable } from "../locks/lock-table.ts";
import { readUnlocked } from "../locks/unlocked-read.ts";
import type { Searches } from "../search/searches.ts";
import type { KeyValueMachine } from "../state/key-value-machine.ts";
import type { AppliedDrafts } from "../write/drafts.ts";
import { Overlay } from "../write/overlay.ts";
import { countedShards, countKeys, scansKeys } from "./count-keys.ts";
import { MergedScans } from "./merged-scans.ts";
import { type ReadTime, ReadTransaction } from "./read-transaction.ts";
import type { ScanSnapshots } from "./scan-snapshots.ts";

export interface GroupReaderDependencies {
  readonly machine: Pick<KeyValueMachine, "data" | "activeRestore" | "locks">;
  readonly snapshots: Pick<ScanSnapshots, "open" | "renew" | "shortenLease">;
  readonly history: () => string;
  readonly feedSizes: FeedSizes;
  readonly runner: CommandRunner;
  readonly layout: KeyLayout;
  readonly work: WorkMeter;
  readonly drafts: AppliedDrafts;
  readonly searches: Pick<Searches, "read" | "isOpen">;
}

const SORTED_ENTRIES_PER_SLICE = 4096;

const SEVERAL_GROUPS = errorResponse(
  "CROSS_SHARD",
  "the shards of the scan belong to several groups; scan them separately",
);

/** The result of a `DirectQuery` whose reply is long or an error. The caller must send an ordinary query. */
export const NOT_DIRECT = errorResponse("TOO_LARGE", "the command cannot be answered on the fast path");

export class GroupReader {
  readonly #deps: GroupReaderDependencies;
  readonly #transaction: ReadTransaction;
  /** Created on demand, because only a group of several shards merges scans. */
  #mergedScans: MergedScans | undefined;

  constructor(deps: GroupReaderDependencies) {
    this.#deps = deps;
    this.#transaction = new ReadTransaction(deps.machine.data, deps.work, deps.drafts);
  }

  /**
   * Executes a read. The bytes of the response may be borrowed from the engine. A scan may end its page after
   * skipping `deletedKeysMax` deleted keys. Four results mean that the caller must run the read again later:
   *
   * - `undefined`: the leader must first commit an entry that advances the log time.
   * - `LOCKED`: a key is locked by a transaction across groups. A stale read ignores locks.
   * - `ON_DISK`: data must first be fetched from the disk. This result occurs only if `mayMiss` is set.
   * - `UNFINISHED`: a search has used its slice of time.
   */
  read(
    home: ShardId,
    request: ReadRequest,
    ageMs: number,
    time: Readonly<ReadTime>,
    deletedKeysMax = Number.POSITIVE_INFINITY,
    mayMiss = false,
  ): ClientResponse | undefined {
    const { machine, snapshots } = this.#deps;
    if (!hasShard(machine.data.shards, home)) return SHARD_MOVED;
    if (machine.activeRestore !== undefined) return RESTORING;
    if (request.kind === "readKeys") {
      if (mayMiss) prefetchNeeds(machine.data, new Overlay(machine.data), request.needs);
      return machine.data.disk?.hasMissed ? ON_DISK : readUnlocked(machine, request, time);
    }
    const locks = machine.locks.isEmpty || isStale(request) ? undefined : machine.locks;
    if (
      locks !== undefined &&
      this.#shardsListedBy(home, request).some((shard) => locks.hasAnyKey(shard, request.keyspace))
    )
      return LOCKED;
    if (request.kind === "scan" && request.shardEnd !== undefined) {
      if (request.shardEnd > machine.data.shards.end) return SEVERAL_GROUPS;
      this.#mergedScans ??= new MergedScans(machine.data);
      return this.#mergedScans.read(request, { first: home, end: request.shardEnd }, time, deletedKeysMax);
    }
    const transaction = this.#transaction;
    let response: ClientResponse;
    switch (request.kind) {
      case "count":
        return countKeys(machine.data, request, time);
      case "search":
        return this.#deps.searches.read(machine.data, request, time);
      case "explain":
        return this.#explain(home, request, time);
      case "watchStart":
        return startWatch({ ...this.#deps, data: machine.data }, request, time);
      case "openSnapshot":
        // A snapshot must not contain expired keys, but the log time may lag behind the clock. Returning
        // `undefined` makes the leader advance the log time with a new entry, and then repeat this read.
        return time.checksClockExpiry
          ? undefined
          : snapshots.open(home, request.keyspace, request.leaseMs, time.logMs);
      case "query":
        if (isDirect(request)) return this.#runDirect(home, request, time, locks, mayMiss);
        response = this.#runCommands(home, request, ageMs, time, locks, mayMiss);
        if (response === LOCKED || response === ON_DISK) return response;
        if (transaction.metOverdueKey) this.#deps.runner.discardResult?.();
        break;
      default:
        transaction.begin(home, request.keyspace, time, undefined, deletedKeysMax);
        transaction.scope.respect(locks);
        transaction.scope.isNoTouch = request.isNoTouch === true;
        transaction.scope.mayMiss = mayMiss;
        transaction.scope.allowMisses(true);
        try {
          response = executeRead(transaction, request, ageMs);
        } catch (error) {
          if (!(error instanceof DataError)) throw error;
          response = transaction.scope.takeObstacle() ?? error.response;
        } finally {
          transaction.scope.allowMisses(false);
        }
    }
    return transaction.metOverdueKey ? undefined : response;
  }

  /**
   * Sorts a portion of the engine's recent writes, because a scan needs them in key order. Call this method
   * repeatedly until it returns `true`, which means that the scan can start.
   */
  prepareScan(request: ReadRequest): boolean {
    const { data } = this.#deps.machine;
    if (request.kind === "search" || (request.kind === "count" && !scansKeys(data, request))) return true;
    return data.prepareScan(SORTED_ENTRIES_PER_SLICE);
  }

  /**
   * Returns the shards whose keys the request lists or counts without a transaction. The request must wait
   * while any key of those shards is locked. For a watch, only the first page counts, because the later pages
   * come from a snapshot.
   */
  #shardsListedBy(home: ShardId, request: ReadRequest): readonly ShardId[] {
    if (request.kind === "scan" && request.shardEnd !== undefined)
      return shardsIn(shardRange(home, request.shardEnd));
    if (request.kind === "count") return countedShards(this.#deps.machine.data, request);
    if (request.kind === "search")
      return this.#deps.searches.isOpen(request) ? [] : countedShards(this.#deps.machine.data, request);
    if (request.kind === "watchStart" && !request.cursor?.length)
      return shardsIn(this.#deps.machine.data.shards);
    return request.kind === "openSnapshot" ? [home] : [];
  }

  #runCommands(
    home: ShardId,
    request: Query,
    ageMs: number,
    time: Readonly<ReadTime>,
    locks: LockTable | undefined,
    mayMiss: boolean,
  ): ClientResponse {
    const { runner, layout, work, machine } = this.#deps;
    const { scope } = this.#transaction;
    this.#transaction.begin(home, request.keyspace, time, layout, Number.POSITIVE_INFINITY);
    scope.respect(locks);
    scope.mayMiss = mayMiss;
    const reply = runner.run(request, this.#transaction, work);
    if (scope.hasMissed)
      prefetchKeys(machine.data, scope, request.keyspace, runner.declaredKeys(request, UNMETERED));
    return reply instanceof Uint8Array ? { kind: "value", value: reply, ageMs } : reply;
  }

  #runDirect(
    home: ShardId,
    request: DirectQuery,
    time: Readonly<ReadTime>,
    locks: LockTable | undefined,
    mayMiss: boolean,
  ): ClientResponse | undefined {
    const transaction = this.#transaction;
    const { scope } = transaction;
    transaction.begin(home, request.keyspace, time, undefined, Number.POSITIVE_INFINITY);
    scope.respect(locks);
    scope.mayMiss = mayMiss;
    scope.allowMisses(true);
    try {
      const value = this.#deps.runner.runDirect?.(request, transaction, this.#deps.work);
      const obstacle = scope.takeObstacle();
      if (obstacle !== undefined || transaction.metOverdueKey) return obstacle;
      return value === undefined ? NOT_DIRECT : { kind: "value", value, ageMs: 0 };
    } finally {
      scope.allowMisses(false);
    }
  }

  #explain(shard: ShardId, { key, keyspace }: Explain, time: Readonly<ReadTime>): ClientResponse {
    const { data } = this.#deps.machine;
    const { steps, valueBytes, expiresAt } = data.trace(shard, keyspace, key, time.logMs);
    // The engine keeps an expired value until the leader logs its deletion, so check the deadline here.
    const stored = data.get(shard, keyspace, key);
    const isExpired = hasExpired(stored === undefined ? expiresAt : endOf(stored), time.logMs);
    const entry = isExpired ? undefined : stored;
    return {
      kind: "explanation",
      explanation: {
        steps: steps.map(({ place, level, table, verdict }) => ({
          place,
          verdict: isExpired && verdict === "value" ? "expired" : verdict,
          level: level ?? null,
          table: table ?? null,
        })),
        valueBytes: isExpired ? null : (valueBytes ?? null),
        ...(entry?.lacksValue && { valueBytes: storedBytesOf(entry) }),
        ...(entry?.isCollection && { type: typeOf(entry), valueBytes: storedBytesOf(entry) }),
        expiresAtMs:
          expiresAt === 0 || isExpired ? null : deadlineOnWall(expiresAt, time.clockMs, time.wallMs),
      },
    };
  }
}

function isStale(request: ReadRequest): boolean {
  return "consistency" in request && request.consistency === "stale";
}
