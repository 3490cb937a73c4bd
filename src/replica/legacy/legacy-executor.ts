/**
 * Builds the log entries of a group below feature level 3, where the log must hold commands that versions
 * 0.1.0 and 0.2.0 understand.
 *
 * Every replica executes such a command itself (`legacy-replay.ts`), and may still reject it. So the leader
 * cannot rely on its pending writes: its overlay lasts for one entry, and an entry with Redis commands waits
 * until the entry before it is applied.
 *
 * A group that has logged effects never returns to these formats. The rest of the write path knows only
 * `write/executor.ts`.
 */

import type { Features } from "../../../protocol/features.ts";
import type { LogIndex, ShardId } from "../../../protocol/ids.ts";
import type { Effects, WriteResponse } from "../../../protocol/log/effects.ts";
import type { Call, SessionStamp, WriteRequest } from "../../../protocol/messages.ts";
import { LOWEST_LIMITS } from "../../../protocol/step-limits.ts";
import { DataError, NEEDS_COLLECTIONS, transactionTooLarge } from "../../data/errors.ts";
import { type DataWrite, executeWrite } from "../../data/requests.ts";
import { broken } from "../../lib/assert.ts";
import { failureResponse } from "../../net/request-failure.ts";
import type { EntryEncoder } from "../state/entry-codec.ts";
import { FIRST_REVISION } from "../state/group-data.ts";
import type { EntryBuilder, ExecutorDependencies } from "../write/executor.ts";
import { type GroupWrite, isCrossGroupWrite } from "../write/group-write.ts";
import { Overlay } from "../write/overlay.ts";
import { WriteTransaction } from "../write/write-transaction.ts";
import { legacyEffects, legacyWrite } from "./legacy-encoding.ts";

/**
 * What the next entry holds. `writes`: native writes that the leader has not executed. `mixed`: the results
 * of Redis commands, and native writes that the leader has executed so that those commands see them.
 */
type EntryFormat = "writes" | "mixed" | "effects";

const FIRST_RECORD: Effects = {
  kind: "effects",
  revision: FIRST_REVISION,
  completion: undefined,
  mutations: [],
};

class StringTransaction extends WriteTransaction {
  override putCollection(): never {
    return this.newCollectionId();
  }

  override newCollectionId(): never {
    throw new DataError("UNAVAILABLE", NEEDS_COLLECTIONS);
  }
}

export class LegacyExecutor implements EntryBuilder {
  readonly #deps: ExecutorDependencies;
  readonly #features: Features;
  /** Exists, with its overlay, while an entry is being built. */
  #transaction: WriteTransaction | undefined;
  #format: EntryFormat = "writes";
  /** The last entry that this executor has built, until it is applied. */
  #pendingIndex: LogIndex | undefined;
  #pendingBytes = 0;
  /** Orders the writes of one entry. Replicas store no revisions. */
  #revision = FIRST_REVISION;

  constructor(deps: ExecutorDependencies, features: Features) {
    this.#deps = deps;
    this.#features = features;
  }

  get isFull(): boolean {
    return this.#pendingBytes >= this.#deps.pendingBytesMax;
  }

  /** Whether the group and the cluster are below feature level 3. */
  get isRequired(): boolean {
    return this.#deps.machine.data.revision === 0 && !this.#features.isActive("effects");
  }

  /**
   * The record that gives revisions to the keys of a group without writes, once the cluster is at feature
   * level 3.
   */
  get upgradeRecord(): Effects | undefined {
    return this.#deps.machine.data.revision === 0 && !this.isRequired ? FIRST_RECORD : undefined;
  }

  /**
   * Whether the entry for the `queued` writes needs a legacy format, or must wait until an entry in such a
   * format is applied.
   */
  takes(queued: readonly { readonly request: GroupWrite }[]): boolean {
    // A peer's request may prove level 3 before this node has learned of it.
    if (!this.isRequired || queued.some(({ request }) => needsEffects(request))) this.#format = "effects";
    else this.#format = queued.some(({ request }) => request.kind === "call") ? "mixed" : "writes";
    return this.#format !== "effects" || this.#pendingIndex !== undefined;
  }

  beginEntry(nowMs: number, wallMs: number): boolean {
    const mayFollow = this.#format === "writes" && !this.isFull;
    if (this.#pendingIndex !== undefined && !mayFollow) return false;
    const { machine, work } = this.#deps;
    this.#revision = FIRST_REVISION;
    this.#transaction = new StringTransaction(machine.data, new Overlay(machine.data), work);
    this.#transaction.setTime(nowMs, wallMs);
    return true;
  }

  execute(
    home: ShardId,
    request: WriteRequest,
    stamp: SessionStamp,
    encoder: EntryEncoder,
  ): WriteResponse | undefined {
    if (request.kind === "restoreData") broken("a restore was given to the legacy executor");
    const before = encoder.byteLength;
    try {
      if (request.kind !== "openSession") return this.#execute(home, request, stamp, encoder);
      encoder.add(request);
      return undefined;
    } catch (error) {
      this.#transaction!.abort();
      return failureResponse(error, this.#deps.log);
    } finally {
      this.#pendingBytes += encoder.byteLength - before + this.#transaction!.editedBytes;
    }
  }

  endEntry(index: LogIndex | undefined): void {
    this.#pendingIndex = index;
    this.#transaction = undefined;
  }

  /** The entries up to `index` are applied, or no longer this leader's. */
  applied(index: number): void {
    if (this.#pendingIndex !== undefined && index < this.#pendingIndex) return;
    this.#pendingIndex = undefined;
    this.#pendingBytes = 0;
  }

  #execute(
    home: ShardId,
    request: DataWrite | Call,
    stamp: SessionStamp,
    encoder: EntryEncoder,
  ): WriteResponse | undefined {
    const { machine, work, runner, layout } = this.#deps;
    const transaction = this.#transaction!;
    const isMixed = this.#format === "mixed";
    transaction.beginRequest(home, request, ++this.#revision, layout);
    const known = isMixed
      ? (machine.sessions.of(home).lookup(stamp) ?? machine.gate.validate(request.keyspace))
      : undefined;
    if (known !== undefined) return known;
    if (request.kind === "call") {
      const reply = runner.run(request, transaction, work);
      if (!(reply instanceof Uint8Array)) {
        transaction.abort();
        return reply;
      }
      if (!encoder.add(legacyEffects(transaction, stamp, reply))) throw transactionTooLarge(LOWEST_LIMITS);
    } else {
      if (isMixed) executeWrite(transaction, request);
      if (!encoder.add(legacyWrite(request, stamp, transaction))) throw transactionTooLarge(LOWEST_LIMITS);
    }
    return undefined;
  }
}

function needsEffects(request: GroupWrite): boolean {
  return isCrossGroupWrite(request) || request.kind === "transaction" || request.kind === "restoreData";
}
