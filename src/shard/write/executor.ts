/**
 * Executes the writes of a group on its leader, and adds their effects to the next log entry.
 *
 * Each write is a transaction over the overlay of pending writes. The executor makes every decision: whether the write is a retry, whether
 * its keyspace exists, what it changes and what it returns. Replicas only apply the result, so a command may use time and randomness.
 *
 * The overlay is valid only if it holds all unapplied writes of the log. `write-queue.ts` guarantees that: it resets the executor with each
 * term, and first waits until the entries of earlier leaders are applied.
 *
 * Below feature level 3 the log must hold commands that earlier versions understand (`legacy-encoding.ts`), and replicas may still reject
 * those. The overlay then lasts for one entry, and an entry with Redis commands waits until the one before it is applied.
 */

import { featureOf } from "../../../protocol/client/request-kinds.ts";
import { RESTORING } from "../../../protocol/client/restore-messages.ts";
import type { Features } from "../../../protocol/features.ts";
import type { LogIndex, ShardId } from "../../../protocol/ids.ts";
import { CALL_BYTES_MAX } from "../../../protocol/limits.ts";
import type { Effects, WriteResponse } from "../../../protocol/log/effects.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import {
  type Call,
  type ErrorResponse,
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
import { legacyEffects, legacyWrite } from "../legacy/legacy-encoding.ts";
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
  readonly features: Features;
  readonly log: Pick<Log, "error">;
}

/**
 * What an entry holds. `effects`: the records of feature level 3. `legacyWrites`: native writes that the leader has not executed.
 * `legacyMixed`: the results of Redis commands, and native writes that the leader has executed so that those commands see them.
 */
type EntryFormat = "effects" | "legacyWrites" | "legacyMixed";

/** An entry that is being built, or is proposed and not yet applied. */
interface PendingEntry {
  index: number;
  readonly format: EntryFormat;
  /** The memory that its writes take. */
  bytes: number;
  completions: number;
}

/** Further writes wait while the pending ones take this much memory. */
const PENDING_BYTES_MAX = 64 * 1024 * 1024;
const FIRST_RECORD: Effects = {
  kind: "effects",
  revision: FIRST_REVISION,
  completion: undefined,
  mutations: [],
};

export class Executor {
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

  /** Whether further writes must wait until pending ones are applied. */
  get isFull(): boolean {
    return this.#pendingBytes >= PENDING_BYTES_MAX;
  }

  /** The record that gives revisions to the keys of a group without writes, once the cluster is at feature level 3. */
  get upgradeRecord(): Effects | undefined {
    const { machine, features } = this.#deps;
    return machine.data.revision === 0 && features.isActive("effects") ? FIRST_RECORD : undefined;
  }

  get hasRevisions(): boolean {
    return this.#deps.machine.data.revision > 0 || this.#deps.features.isActive("effects");
  }

  /** Starts an entry for the first of the `queued` writes, at the log time `nowMs`. `false`: pending entries must be applied first. */
  beginEntry(queued: readonly { readonly request: WriteRequest }[], nowMs: number, wallMs: number): boolean {
    const previous = this.#entries.at(-1)?.format;
    const format = previous === "effects" ? previous : this.#formatFor(queued);
    const isOverlayComplete = previous === undefined || previous === "effects";
    if (this.isFull || (format !== "legacyWrites" && !isOverlayComplete)) return false;
    if (previous === undefined) {
      this.#revision = Math.max(FIRST_REVISION, this.#deps.machine.data.revision);
      this.#restore.current = this.#deps.machine.activeRestore;
    }
    this.#entries.push({ index: Number.POSITIVE_INFINITY, format, bytes: 0, completions: 0 });
    this.#transaction.setTime(nowMs, wallMs);
    this.#transaction.allowsCollections = format === "effects";
    return true;
  }

  /**
   * Executes a write under the request id `stamp` of the shard `home`. The response, even an error, may depend on pending writes, so it must not be sent before
   * the entry is committed. `undefined`: the state machine will compute the response.
   */
  execute(
    home: ShardId,
    request: WriteRequest,
    stamp: SessionStamp,
    batch: CommandBatch,
  ): WriteResponse | undefined {
    const entry = this.#entries.at(-1)!;
    const before = batch.byteLength;
    const transaction = this.#transaction;
    const keyspace = request.kind === "openSession" ? undefined : request.keyspace;
    // The frame size limits the other requests.
    const isLimited = request.kind === "call" || request.kind === "transaction";
    const bytesMax = isLimited ? CALL_BYTES_MAX : Number.POSITIVE_INFINITY;
    const layout = isLimited || request.kind === "batch" ? this.#deps.layout : undefined;
    transaction.begin(home, keyspace, this.#revision + 1, layout, bytesMax);
    let response: WriteResponse | undefined;
    try {
      if (request.kind === "openSession") batch.add(request);
      else if (request.kind === "restoreData") response = this.#executeRestore(request, stamp, batch);
      else if (entry.format === "effects") response = this.#execute(request, stamp, batch);
      else response = this.#executeLegacy(request, stamp, batch, entry.format);
    } catch (error) {
      transaction.abort();
      response = failureResponse(error, this.#deps.log);
      if (entry.format === "effects") this.#log(stamp, response, batch);
    }
    const bytes =
      batch.byteLength -
      before +
      transaction.editedBytes +
      (response?.kind === "value" ? (response.value?.length ?? 0) : 0);
    entry.bytes += bytes;
    this.#pendingBytes += bytes;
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

  /** The current entry was proposed at `index`. */
  endEntry(index: LogIndex): void {
    const entry = this.#entries.at(-1)!;
    entry.index = index;
    if (entry.format !== "effects") this.#overlay.truncate(0);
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
    this.#overlay.truncate(0);
    this.applied(Number.POSITIVE_INFINITY);
    const { expiry, withDependents, latestDeadlineMs } = this.#deps.machine.data;
    expiry.rewind(latestDeadlineMs > 0 ? withDependents : []);
  }

  /** A group never returns to legacy commands. Its log or a peer's request may prove level 3 before this node has learned of it. */
  #formatFor(queued: readonly { readonly request: WriteRequest }[]): EntryFormat {
    if (this.hasRevisions) return "effects";
    if (queued.some(({ request }) => featureOf(request) === "effects" || request.kind === "restoreData"))
      return "effects";
    return queued.some(({ request }) => request.kind === "call") ? "legacyMixed" : "legacyWrites";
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
    const step = this.#restore.execute(request, this.#revision, this.#transaction.nowMs, batch);
    this.#log(stamp, step.response, batch, step.revision);
    // Waiters would read collections that lack pages. A flush makes them repeat their commands, which the group now refuses.
    this.#unannounced =
      request.step === "begin" ? [{ kind: "clear", shard: request.shard, keyspace: undefined }] : undefined;
    this.#entries.at(-1)!.bytes += step.editedBytes;
    this.#pendingBytes += step.editedBytes;
    return step.response;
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

  #executeLegacy(
    request: DataWrite | Call,
    stamp: SessionStamp,
    batch: CommandBatch,
    format: EntryFormat,
  ): WriteResponse | undefined {
    const { sessions, gate } = this.#deps.machine;
    const transaction = this.#transaction;
    const known =
      format === "legacyMixed"
        ? (sessions.of(transaction.scope.home).lookup(stamp) ?? gate.validate(request.keyspace))
        : undefined;
    if (known !== undefined) return known;
    this.#revision++;
    if (request.kind === "call") {
      const reply = this.#runCommands(request);
      if (!(reply instanceof Uint8Array)) return reply;
      if (!batch.add(legacyEffects(transaction, stamp, reply))) throw transactionTooLarge(CALL_BYTES_MAX);
    } else {
      if (format === "legacyMixed") executeWrite(transaction, request);
      if (!batch.add(legacyWrite(request, stamp, transaction))) throw transactionTooLarge(CALL_BYTES_MAX);
    }
    return undefined;
  }

  #run(request: DataWrite | Call): WriteResponse {
    // These can read many large values. The other native writes use one key.
    if (request.kind === "transaction" || request.kind === "batch")
      return this.#deps.budget.work.measure(() => executeWrite(this.#transaction, request));
    if (request.kind !== "call") return executeWrite(this.#transaction, request);
    const reply = this.#runCommands(request);
    return reply instanceof Uint8Array ? copiedValue(reply) : reply;
  }

  #runCommands(request: Call): Uint8Array | ErrorResponse {
    const reply = this.#deps.budget.run(this.#deps.runner, request, this.#transaction);
    if (!(reply instanceof Uint8Array)) this.#transaction.abort();
    return reply;
  }
}
