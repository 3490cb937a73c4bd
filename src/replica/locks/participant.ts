/**
 * A group's part in transactions across groups. `src/coordinator` drives them, and
 * `docs/internals/decisions/transactions.md#the-coordinator` explains the protocol. For example, a batch
 * renames `a` in this group to `b` in another one:
 *
 * 1. `lockKeys` logs a lock on `a`. Once the entry is applied, the coordinator gets the value. From now on
 *    the group can no longer refuse.
 * 2. Other requests for `a` wait (`lock-waits.ts`), and expiry skips it.
 * 3. `finishBatch` logs the deletion of `a` as a plain record of effects, and releases the lock in the same
 *    entry.
 *
 * Both requests may arrive late or several times. The id of the batch decides whether a shard still accepts
 * them (`lock-table.ts`).
 */

import { PIECES_RUN } from "../../../protocol/client/bundles.ts";
import {
  type FinishBatch,
  type Found,
  isKeyNeed,
  type KeyNeed,
  type LockAndRun,
  type LockKeys,
  type Need,
  NO_ROOM_YET,
  type Room,
} from "../../../protocol/client/participant-requests.ts";
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import {
  type BatchCommand,
  type BatchId,
  compareBatchIds,
  lockHashOf,
  SHARD_LIST,
} from "../../../protocol/log/batch-commands.ts";
import type { WriteResponse } from "../../../protocol/log/effects.ts";
import { decodeMutations, isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { hasShard, shardsIn } from "../../../protocol/shard-range.ts";
import { hasExpired } from "../../data/deadlines.ts";
import { endOf, firstDeadlineOf } from "../../data/field-expiry.ts";
import { type RemovalBudget, removalBudget } from "../../data/hash.ts";
import { type KeyEntry, NO_EVENT } from "../../data/transaction.ts";
import { loadedValueOf } from "../../data/value-parts.ts";
import type { Log } from "../../env/env.ts";
import { ON_DISK } from "../disk/parked.ts";
import { prefetch } from "../disk/prefetch.ts";
import { SHARD_MOVED } from "../group-scope.ts";
import { FIRST_REVISION } from "../state/group-data.ts";
import { holdsReceipts, ownerOf } from "../state/hidden-keyspaces.ts";
import { hasImportMark, MARK_KEYSPACE } from "../state/import-mark.ts";
import type { KeyValueMachine } from "../state/key-value-machine.ts";
import { keyspaceShardOf } from "../state/keyspace-shards.ts";
import type { WriteTransaction } from "../write/write-transaction.ts";
import { LockTable } from "./lock-table.ts";
import { foundKey, readPage, readScan } from "./locked-data.ts";
import { respond, responseOf } from "./participant-responses.ts";
import { type PieceDependencies, PieceRuns } from "./piece-runs.ts";

export interface ParticipantDependencies extends PieceDependencies {
  readonly machine: Pick<KeyValueMachine, "data" | "gate" | "locks">;
  readonly log: Pick<Log, "error">;
}

/** By `keyspaceShardOf`: the locks that a request takes. */
type NewLocks = Map<
  number,
  { shard: ShardId; keyspace: KeyspaceId | undefined; hashes: number[] | undefined }
>;

/** The log entry that the executor is building. */
export interface OpenEntry {
  readonly timeMs: number;
  add(command: BatchCommand): void;
  /** Runs `work` in a transaction that ignores locks, and logs its mutations. */
  write(
    shard: ShardId,
    keyspace: KeyspaceId | undefined,
    work: (transaction: WriteTransaction) => void,
  ): void;
}

/**
 * Serves the coordinator's requests on a group's leader. The constructor copies the applied lock table, so
 * create a `Participant` only when no pending entry changes locks.
 */
export class Participant {
  /** The lock table as it will be once the pending entries are applied. */
  readonly locks = new LockTable();
  readonly #deps: ParticipantDependencies;
  /** What the pieces of the latest `lockAndRun` will tell the statistics if their batch commits. */
  #unreported: { readonly id: BatchId; readonly reports: readonly (() => void)[] } | undefined;

  constructor(deps: ParticipantDependencies) {
    this.#deps = deps;
    this.locks.restore(deps.machine.locks.dump());
  }

  /**
   * Locks the keys in `needs` by adding a log command to `entry`, and returns the keys' values. Send the
   * response only after the entry is committed. Before that, a failover could lose the locks, and the values
   * may come from uncommitted writes.
   */
  lock(request: LockKeys, entry: OpenEntry): WriteResponse {
    const { id, needs } = request;
    // If the previous batch still holds locks here, this request has arrived before that batch's
    // `finishBatch`. That batch may be committed, so its locks must stay. Return no results, and the
    // coordinator will retry.
    if (this.locks.isHeldByOther(id)) return respond([], [entry.timeMs], () => undefined);
    const locks: NewLocks = new Map();
    const budget = removalBudget();
    const response = respond(
      needs,
      [entry.timeMs],
      (need) => {
        const { shard, keyspace } = need;
        if (!this.#serves(shard) || !this.locks.accepts(shard, id)) return undefined;
        const keyspaceShard = keyspaceShardOf(shard, keyspace);
        if (need.kind === "shard") {
          locks.set(keyspaceShard, { shard, keyspace, hashes: undefined });
          return { kind: "shard" };
        }
        if (isKeyNeed(need)) {
          addLock(locks, need);
          return this.#readKey(need, entry, budget, !request.isNoTouch);
        }
        const locksAll = locks.has(keyspaceShard) && locks.get(keyspaceShard)!.hashes === undefined;
        return need.kind === "scan" && locksAll
          ? readScan(this.#deps.overlay, need, entry.timeMs)
          : this.#readLocked(id, need, entry.timeMs);
      },
      (need) => this.#roomFor(need),
    );
    if (locks.size > 0) this.#log({ kind: "lock", id, locks: [...locks.values()] }, entry);
    return response;
  }

  /**
   * Like `lock`, but runs the pieces of a batch of bundles, and returns their replies and mutations. With
   * `mayMiss`, the result may be `ON_DISK`, in which case nothing was logged.
   */
  lockAndRun(request: LockAndRun, entry: OpenEntry, mayMiss: boolean): WriteResponse {
    const { machine, overlay } = this.#deps;
    const { data } = machine;
    const { id, shard, end, nowMs } = request;
    if (shard !== data.shards.first || end !== data.shards.end) return SHARD_MOVED;
    const isAccepted = shardsIn(data.shards).every((own) => this.locks.accepts(own, id));
    if (!isAccepted || this.locks.isHeldByOther(id)) return respond([], [entry.timeMs], () => undefined);
    const runs = new PieceRuns(this.#deps, request);
    if (mayMiss)
      prefetch(data, runs.needs, (need) => loadedValueOf(overlay.get(need.shard, need.keyspace, need.key)));
    if (data.disk?.hasMissed) return ON_DISK;
    const locks: NewLocks = new Map();
    const budget = removalBudget();
    const logged = overlay.mutations.length;
    let expiryMs: number | undefined;
    for (const need of runs.needs) {
      addLock(locks, need);
      const found = this.#entryToLock(need, entry, budget);
      const deadline = found === undefined || hasExpired(endOf(found), nowMs) ? 0 : firstDeadlineOf(found);
      if (deadline !== 0) expiryMs = Math.min(deadline, expiryMs ?? deadline);
    }
    // A request that has added to the entry cannot be parked.
    const run = runs.run(mayMiss && overlay.mutations.length === logged);
    if (data.disk?.hasMissed) return ON_DISK;
    if (locks.size > 0) this.#log({ kind: "lock", id, locks: [...locks.values()] }, entry);
    this.#unreported = { id, reports: runs.reports };
    return responseOf((writer) => PIECES_RUN.encode(writer, { ...run, logMs: entry.timeMs, expiryMs }));
  }

  /**
   * Reads pages or scans keys that the batch has already locked. This needs no log entry.
   *
   * The read is served only if this replica has applied the locks, and with them all earlier writes. Without
   * that check, a deposed leader could return stale data.
   */
  read({ id, needs }: LockKeys, logMs: number): WriteResponse {
    const applied = this.#deps.machine.locks;
    return respond(needs, [logMs], (need) =>
      covers(applied, id, need) ? this.#readLocked(id, need, logMs) : undefined,
    );
  }

  /**
   * Logs the batch's writes and the release of its locks in one entry, so that no request sees a key unlocked
   * with its old value. A repeated request is acknowledged again, but changes nothing.
   */
  finish({ id, shards, commitMs, mutations, waits }: FinishBatch, entry: OpenEntry): WriteResponse {
    const served = shards.filter((shard) => this.#serves(shard));
    const due = new Set(served.filter((shard) => this.locks.accepts(shard, id)));
    const own = this.#withoutLostLocks(
      id,
      decodeMutations(mutations).filter(({ shard }) => due.has(shard)),
    );
    if (due.size > 0) this.#log({ kind: "unlock", id, shards: [...due] }, entry);
    const marked = new Set(
      own.filter(({ keyspace }) => keyspace === MARK_KEYSPACE).map(({ shard }) => shard),
    );
    const ownWaits = waits.filter(({ shard }) => due.has(shard));
    // Receipts stay among the mutations of their keyspace, because a `clear` deletes only the earlier ones.
    const firsts = new Map([...ownWaits, ...own].map((part) => [ownerOf(part.keyspace), part]));
    for (const [keyspace, first] of firsts) {
      if (this.#deps.machine.gate.validate(keyspace) !== undefined) continue;
      const changes = own.filter((mutation) => ownerOf(mutation.keyspace) === keyspace);
      if (changes.length > 0) entry.add({ kind: "commitTime", timeMs: commitMs, isStrict: true });
      entry.write(first.shard, keyspace, (transaction) => {
        for (const wait of ownWaits) if (wait.keyspace === keyspace) this.#deps.runner.waiters.follow(wait);
        for (const mutation of changes) {
          transaction.work.chargeBytes();
          transaction.add(mutation);
        }
        for (const { kind, shard } of changes)
          if (kind === "clear" && keyspace === undefined && !marked.has(shard)) transaction.endImport(shard);
      });
    }
    if (this.#unreported !== undefined && compareBatchIds(this.#unreported.id, id) <= 0) {
      if (commitMs > 0 && compareBatchIds(this.#unreported.id, id) === 0)
        for (const report of this.#unreported.reports) report();
      this.#unreported = undefined;
    }
    return responseOf((writer) => SHARD_LIST.encode(writer, served));
  }

  #roomFor(need: Need): Room | undefined {
    const { limits } = this.#deps;
    const limited = isKeyNeed(need) ? limits?.of(need.keyspace) : undefined;
    if (limited === undefined) return undefined;
    if (limited.isFull) {
      const bytes = Math.floor(limited.overdraftBytes());
      return bytes > NO_ROOM_YET ? { kind: "overdraft", bytes } : { kind: "room", bytes: 0 };
    }
    const bytes = Math.max(NO_ROOM_YET, Math.floor(limited.coordinatorRoomBytes));
    return Number.isFinite(bytes) ? { kind: "room", bytes } : undefined;
  }

  #serves(shard: ShardId): boolean {
    return hasShard(this.#deps.machine.data.shards, shard);
  }

  #log(command: BatchCommand, entry: OpenEntry): void {
    entry.add(command);
    this.locks.apply(command, entry.timeMs);
  }

  #readKey(need: KeyNeed, entry: OpenEntry, budget: RemovalBudget, touches: boolean): Found {
    const { overlay } = this.#deps;
    const { shard, keyspace, key, tokens } = need;
    let unchanged: boolean[] = [];
    if (tokens.length > 0) {
      entry.write(shard, keyspace, (transaction) => {
        unchanged = tokens.map((token) => transaction.isUnchanged(key, token));
      });
    }
    const found = this.#entryToLock(need, entry, budget);
    if (found !== undefined && touches) this.#deps.machine.data.touch(shard, keyspace, key);
    return foundKey(overlay, need, found, unchanged);
  }

  /** Returns the key's entry, after logging what its deadline requires before a lock. */
  #entryToLock(
    { shard, keyspace, key }: KeyNeed,
    entry: OpenEntry,
    budget: RemovalBudget,
  ): KeyEntry | undefined {
    const { overlay } = this.#deps;
    let found = overlay.get(shard, keyspace, key);
    if (found !== undefined && firstDeadlineOf(found) !== 0) {
      const { expiresAt, revision } = found;
      const isExpired = hasExpired(firstDeadlineOf(found), entry.timeMs);
      // Delete an expired key before locking it. Background expiry skips locked keys, and so might never
      // delete a popular key. But do not delete a key that is already locked, because the batch may have read
      // its value before the deadline.
      if (isExpired && !this.locks.hasKey(shard, keyspace, key) && !hasImportMark(overlay, shard))
        entry.write(shard, keyspace, (transaction) => transaction.removeExpired(key, budget));
      // A value with the first revision may come from an old command. The engine drops such a
      // value at the deadline even if the key is locked. Setting the same deadline again converts the value
      // to the current format, which only the leader deletes.
      else if (!isExpired && revision <= FIRST_REVISION)
        entry.write(shard, keyspace, (transaction) => transaction.setDeadline(key, expiresAt, NO_EVENT));
      found = overlay.get(shard, keyspace, key);
    }
    return found;
  }

  #readLocked(id: BatchId, need: Need, logMs: number): Found | undefined {
    const { overlay } = this.#deps;
    if (!this.#serves(need.shard) || !covers(this.locks, id, need)) return undefined;
    if (need.kind === "page") return readPage(overlay, need);
    return need.kind === "scan" ? readScan(overlay, need, logMs) : undefined;
  }

  /**
   * Filters out the mutations of each shard that has lost the batch's locks. That happens only when a group
   * is recovered from an outdated replica. Such a replica may also lack the values that the mutations edit,
   * so the mutations cannot be applied safely.
   */
  #withoutLostLocks(id: BatchId, mutations: readonly Mutation[]): readonly Mutation[] {
    const { locks } = this;
    const isLocked = (mutation: Mutation): boolean => {
      const { kind, shard, keyspace } = mutation;
      if (!locks.isHeldBy(shard, id)) return false;
      if (isKeyMutation(mutation))
        return holdsReceipts(keyspace) || locks.hasKey(shard, keyspace, mutation.key);
      return kind !== "clear" || locks.hasAllKeys(shard, keyspace);
    };
    const lost = new Set(mutations.filter((mutation) => !isLocked(mutation)).map(({ shard }) => shard));
    if (lost.size === 0) return mutations;
    this.#deps.log.error(
      "dropped a part of a transaction across groups, because a recovery has lost its locks",
      {
        shards: [...lost].join(),
      },
    );
    return mutations.filter(({ shard }) => !lost.has(shard));
  }
}

function addLock(locks: NewLocks, { shard, keyspace, key }: KeyNeed): void {
  const keyspaceShard = keyspaceShardOf(shard, keyspace);
  if (!locks.has(keyspaceShard)) locks.set(keyspaceShard, { shard, keyspace, hashes: [] });
  locks.get(keyspaceShard)!.hashes?.push(lockHashOf(key));
}

/** Whether the batch has locked the data that `need` reads. */
function covers(locks: LockTable, id: BatchId, need: Need): boolean {
  const { shard, keyspace } = need;
  if (!locks.isHeldBy(shard, id)) return false;
  return need.kind === "page"
    ? locks.hasHash(shard, keyspace, need.lockHash)
    : locks.hasAllKeys(shard, keyspace);
}
