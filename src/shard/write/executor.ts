/**
 * Executes the writes of a group on its leader, and adds their effects to the next log entry.
 *
 * Each write is a transaction over the overlay of pending writes. The executor makes every decision: whether the write is a retry, whether
 * its keyspace exists, what it changes and what it returns. Replicas only apply the result, so a command may use time and randomness.
 *
 * For example, two clients send `INCR n` in one turn, and the applied value of `n` is 4:
 *
 * 1. The first transaction finds no pending write of `n`, and reads 4 from the engine. It adds the mutation `put n 5` to the overlay.
 * 2. The second one reads 5 from the overlay, and adds `put n 6`.
 * 3. Each becomes a record of the entry, with a revision of its own. The replies wait in `proposals.ts` until the entry is applied.
 *
 * The overlay and the kept collections are valid only if they hold all unapplied writes of the log. `write-queue.ts` guarantees that: it resets the executor with each
 * term, and first waits until the entries of earlier leaders are applied.
 */

import { RESTORING } from "../../../protocol/client/restore-messages.ts";
import type { LogIndex, ShardId } from "../../../protocol/ids.ts";
import { CALL_BYTES_MAX } from "../../../protocol/limits.ts";
import type { WriteResponse } from "../../../protocol/log/effects.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import {
  type Call,
  NO_SESSION,
  type RestoreData,
  type SessionStamp,
  type WriteRequest,
} from "../../../protocol/messages.ts";
import type { CommandRunner } from "../../data/command-runner.ts";
import { transactionTooLarge } from "../../data/errors.ts";
import { type DataWrite, executeWrite } from "../../data/requests.ts";
import { copiedValue, TRUE } from "../../data/responses.ts";
import type { Log } from "../../env/env.ts";
import { failureResponse } from "../../net/request-failure.ts";
import type { KeyLayout } from "../group-scope.ts";
import type { CommandBatch } from "../state/command-batch.ts";
import type { DueKeys } from "../state/expiry-index.ts";
import { FIRST_REVISION } from "../state/group-data.ts";
import type { KeyValueMachine } from "../state/key-value-machine.ts";
import type { ClusterRestore } from "../state/restore-state.ts";
import type { TurnBudget } from "../turn-budget.ts";
import { Overlay } from "./overlay.ts";
import { PendingCompletions } from "./pending-completions.ts";
import { RestoreSteps } from "./restore-steps.ts";
import { WriteTransaction } from "./write-transaction.ts";

export interface ExecutorDependencies {
  readonly machine: Pick<
    KeyValueMachine,
    "data" | "sessions" | "gate" | "isPinned" | "pinCommand" | "activeRestore"
  >;
  /** The latest restore in the cluster metadata. */
  readonly restore: () => ClusterRestore | undefined;
  readonly runner: CommandRunner;
  readonly layout: KeyLayout;
  readonly budget: TurnBudget;
  readonly log: Pick<Log, "error">;
}

/** Turns writes into the next log entry. */
export interface EntryBuilder {
  /** Whether further writes must wait until pending ones are applied. */
  readonly isFull: boolean;
  /** Starts an entry at the log time `nowMs`. `false`: pending entries must be applied first. */
  beginEntry(nowMs: number, wallMs: number): boolean;
  /**
   * Executes a write under the request id `stamp` of the shard `home`. The response, even an error, may depend on pending writes, so it
   * must not be sent before the entry is committed. `undefined`: the state machine will compute the response.
   */
  execute(
    home: ShardId,
    request: WriteRequest,
    stamp: SessionStamp,
    batch: CommandBatch,
  ): WriteResponse | undefined;
  /** The entry was proposed at `index`. */
  endEntry(index: LogIndex): void;
}

/** An entry that is being built, or is proposed and not yet applied. */
interface PendingEntry {
  index: number;
  /** The memory that its writes take. */
  bytes: number;
  completions: number;
}

/** Further writes wait while the pending ones take this much memory. */
export const PENDING_BYTES_MAX = 64 * 1024 * 1024;

export class Executor implements EntryBuilder {
  readonly #deps: ExecutorDependencies;
  readonly #overlay: Overlay;
  readonly #transaction: WriteTransaction;
  readonly #restore: RestoreSteps;
  readonly #completions = new PendingCompletions();
  readonly #entries: PendingEntry[] = [];
  #pendingBytes = 0;
  /** The mutations of the last logged write, until the waiters have seen them. */
  #unannounced: readonly Mutation[] | undefined;
  /** The revision of the last executed write. */
  #revision = FIRST_REVISION;

  constructor(deps: ExecutorDependencies) {
    this.#deps = deps;
    this.#overlay = new Overlay(deps.machine.data);
    this.#transaction = new WriteTransaction(deps.machine.data, this.#overlay, deps.budget.work);
    this.#restore = new RestoreSteps(deps.machine, this.#overlay, deps.restore);
  }

  get isFull(): boolean {
    return this.#pendingBytes >= PENDING_BYTES_MAX;
  }

  /** Whether an entry is not applied yet. */
  get hasPending(): boolean {
    return this.#entries.length > 0;
  }

  beginEntry(nowMs: number, wallMs: number): boolean {
    if (this.isFull) return false;
    if (!this.hasPending) {
      this.#revision = Math.max(FIRST_REVISION, this.#deps.machine.data.revision);
      this.#restore.current = this.#deps.machine.activeRestore;
    }
    this.#entries.push({ index: Number.POSITIVE_INFINITY, bytes: 0, completions: 0 });
    this.#transaction.setTime(nowMs, wallMs);
    return true;
  }

  execute(
    home: ShardId,
    request: WriteRequest,
    stamp: SessionStamp,
    batch: CommandBatch,
  ): WriteResponse | undefined {
    if (request.kind === "openSession") {
      batch.add(request);
      return undefined;
    }
    const before = batch.byteLength;
    const transaction = this.#transaction;
    transaction.beginRequest(home, request, this.#revision + 1, this.#deps.layout);
    let response: WriteResponse;
    try {
      response =
        request.kind === "restoreData"
          ? this.#executeRestore(request, stamp, batch)
          : this.#execute(request, stamp, batch);
    } catch (error) {
      transaction.abort();
      response = failureResponse(error, this.#deps.log);
      this.#log(stamp, response, batch);
    }
    const replyBytes = response.kind === "value" ? (response.value?.length ?? 0) : 0;
    this.#count(batch.byteLength - before + transaction.editedBytes + replyBytes);
    this.#announce();
    return response;
  }

  /** The expiry index has no key with an earlier deadline whose deletion is not pending. */
  get nextDeadline(): number {
    const { activeRestore, data } = this.#deps.machine;
    return activeRestore === undefined ? data.expiry.nextDeadline : Number.POSITIVE_INFINITY;
  }

  /** Some of the keys that have expired at `nowMs`. The caller must pass them to `expire`. */
  takeDueKeys(nowMs: number): readonly DueKeys[] {
    const { activeRestore, data } = this.#deps.machine;
    return activeRestore === undefined ? data.expiry.takeDue(nowMs) : [];
  }

  /** Adds the deletion of expired keys to the current entry. */
  expire({ shard, keyspace, keys }: DueKeys, batch: CommandBatch): void {
    this.#transaction.begin(shard, keyspace, this.#revision + 1, undefined, Number.POSITIVE_INFINITY);
    for (const key of keys) this.#transaction.deleteIfExpired(key);
    this.#log(NO_SESSION, TRUE, batch);
    this.#announce();
  }

  endEntry(index: LogIndex): void {
    this.#entries.at(-1)!.index = index;
  }

  /** Forgets the pending writes of the entries up to `index`, which the state machine has applied. */
  applied(index: number): void {
    const entries = this.#entries;
    let completions = 0;
    while (entries.length > 0 && entries[0]!.index <= index) {
      const entry = entries.shift()!;
      this.#pendingBytes -= entry.bytes;
      completions += entry.completions;
    }
    this.#completions.discard(completions);
    this.#overlay.discardApplied();
  }

  /** Forgets all pending writes, because another leader may replace their entries. */
  reset(): void {
    this.#transaction.forgetCollections();
    this.#overlay.truncate(0);
    this.applied(Number.POSITIVE_INFINITY);
    const { expiry, withDependents, latestDeadlineMs } = this.#deps.machine.data;
    expiry.rewind(latestDeadlineMs > 0 ? withDependents : []);
  }

  #execute(request: DataWrite | Call, stamp: SessionStamp, batch: CommandBatch): WriteResponse {
    const { machine } = this.#deps;
    const { scope } = this.#transaction;
    // A retry gets its response even if a split has separated its keys since.
    const remembered = this.#remembered(stamp);
    if (remembered !== undefined) return remembered;
    if (this.#restore.current !== undefined) return RESTORING;
    const response = machine.gate.validate(request.keyspace) ?? this.#run(request);
    if (scope.needsPin && !machine.isPinned) batch.add(machine.pinCommand);
    this.#log(stamp, response, batch);
    return response;
  }

  #executeRestore(request: RestoreData, stamp: SessionStamp, batch: CommandBatch): WriteResponse {
    const known = this.#remembered(stamp) ?? this.#restore.refusalOf(request);
    if (known !== undefined) return known;
    // A restore writes to the overlay directly.
    this.#transaction.forgetCollections();
    const step = this.#restore.execute(request, this.#revision, this.#transaction.nowMs, batch);
    this.#log(stamp, step.response, batch, step.revision);
    // Waiters would read collections that lack pages. A flush makes them repeat their commands, which the group now refuses.
    this.#unannounced =
      request.step === "begin" ? [{ kind: "clear", shard: request.shard, keyspace: undefined }] : undefined;
    this.#count(step.editedBytes);
    return step.response;
  }

  #count(bytes: number): void {
    this.#entries.at(-1)!.bytes += bytes;
    this.#pendingBytes += bytes;
  }

  #remembered(stamp: SessionStamp): WriteResponse | undefined {
    if (stamp.session === 0) return undefined;
    const { home } = this.#transaction.scope;
    return this.#completions.lookup(home, stamp) ?? this.#deps.machine.sessions.of(home).lookup(stamp);
  }

  /** A request with a session is logged even if it changed nothing. Otherwise its retry could see later writes. */
  #log(stamp: SessionStamp, response: WriteResponse, batch: CommandBatch, restoredRevision?: number): void {
    const transaction = this.#transaction;
    const mutations = transaction.mutations();
    const completion = stamp.session === 0 ? undefined : { shard: transaction.scope.home, stamp, response };
    const revision =
      restoredRevision ?? (mutations.length === 0 ? this.#revision : transaction.finalRevision);
    const isLogged = mutations.length > 0 || completion !== undefined;
    if (isLogged && !batch.add({ kind: "effects", revision, completion, mutations }))
      throw transactionTooLarge(CALL_BYTES_MAX);
    this.#revision = revision;
    if (completion !== undefined) {
      this.#completions.add(completion);
      this.#entries.at(-1)!.completions++;
    }
    this.#unannounced = mutations;
  }

  /** Separate from `#log`, because an exception here must not undo a write that is in the batch. */
  #announce(): void {
    const mutations = this.#unannounced;
    this.#unannounced = undefined;
    if (mutations !== undefined) this.#deps.runner.waiters.executed(this.#transaction, mutations);
  }

  #run(request: DataWrite | Call): WriteResponse {
    // These can read many large values. The other native writes use one key.
    if (request.kind === "transaction" || request.kind === "batch")
      return this.#deps.budget.work.measure(() => executeWrite(this.#transaction, request));
    if (request.kind !== "call") return executeWrite(this.#transaction, request);
    const reply = this.#deps.budget.run(this.#deps.runner, request, this.#transaction);
    if (reply instanceof Uint8Array) return copiedValue(reply);
    this.#transaction.abort();
    return reply;
  }
}
