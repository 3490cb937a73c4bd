/**
 * Replays the log commands of feature levels 1 and 2, where every replica executes a write and detects
 * retries by itself. The results must equal those of versions 0.1.0 and 0.2.0, which apply the same entries
 * during a rolling upgrade.
 */

import { errorResponse } from "../../../protocol/errors.ts";
import type { WriteResponse } from "../../../protocol/log/effects.ts";
import type { LegacyEffects } from "../../../protocol/log/legacy-effects.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import { type DataWrite, executeWrite } from "../../data/requests.ts";
import { NO_EVENT } from "../../data/transaction.ts";
import type { GroupData } from "../state/group-data.ts";
import type { KeyspaceGate } from "../state/keyspace-gate.ts";
import type { SessionTable } from "../state/sessions.ts";
import { Overlay } from "../write/overlay.ts";
import { UNLIMITED, WriteTransaction } from "../write/write-transaction.ts";

interface Outcome {
  readonly response: WriteResponse;
  readonly mutations: readonly Mutation[];
}

/** Below feature level 3, sessions keep no longer values. */
const REPLY_BYTES_MAX = 16 * 1024;
const REPLY_LOST = errorResponse(
  "INTERNAL",
  "the write was done, but its reply was lost, and is too long to be kept for a retry",
);
const STALE_EFFECTS = errorResponse(
  "UNAVAILABLE",
  "an earlier write turned out differently than the leader had expected; nothing was done, try again",
);

/** Turns the legacy commands of one entry into mutations. */
export class LegacyReplay {
  readonly #data: GroupData;
  readonly #sessions: SessionTable;
  readonly #gate: KeyspaceGate;
  readonly #overlay: Overlay;
  readonly #transaction: WriteTransaction;
  /** See `LegacyEffects.skipped`. */
  #skipped = 0;

  constructor(data: GroupData, sessions: SessionTable, gate: KeyspaceGate, timeMs: number) {
    this.#data = data;
    this.#sessions = sessions;
    this.#gate = gate;
    this.#overlay = new Overlay(data);
    this.#transaction = new WriteTransaction(data, this.#overlay);
    // The leader has converted the deadlines to log time.
    this.#transaction.setTime(timeMs, timeMs);
  }

  /** The caller must apply the mutations before it replays the next command. */
  replay(command: DataWrite | LegacyEffects): Outcome {
    if (command.kind === "legacyEffects" && command.skipped !== this.#skipped) {
      return { response: STALE_EFFECTS, mutations: [] };
    }
    const remembered = this.#sessions.lookup(command.stamp);
    const known = remembered ?? this.#gate.validate(command.keyspace);
    if (known !== undefined) this.#skipped++;
    const outcome = known === undefined ? this.#execute(command) : { response: known, mutations: [] };
    if (remembered === undefined) {
      const { response } = outcome;
      const isLong = response.kind === "value" && (response.value?.length ?? 0) > REPLY_BYTES_MAX;
      this.#sessions.remember(
        command.stamp,
        this.#transaction.nowMs,
        isLong ? REPLY_LOST : response,
        REPLY_BYTES_MAX,
      );
    }
    return outcome;
  }

  #execute(command: DataWrite | LegacyEffects): Outcome {
    if (command.kind === "legacyEffects") {
      return {
        response: { kind: "value", value: command.reply, ageMs: 0 },
        mutations: this.#mutationsOf(command),
      };
    }
    const transaction = this.#transaction;
    this.#overlay.truncate(0);
    transaction.begin(this.#data.shards.first, command.keyspace, 0, undefined, UNLIMITED);
    return { response: executeWrite(transaction, command), mutations: transaction.mutations() };
  }

  #mutationsOf({ keyspace, clears, changes, events }: LegacyEffects): Mutation[] {
    const shard = this.#data.shards.first;
    const mutations: Mutation[] = clears ? [{ kind: "clear", shard, keyspace }] : [];
    for (const { key, value, deadline } of changes) {
      const target = { shard, keyspace, key, event: NO_EVENT, indexedDeadline: 0 };
      mutations.push(
        value === undefined
          ? { kind: "delete", ...target }
          : { kind: "put", ...target, value, deadline, isCollection: false },
      );
    }
    for (const { key, event } of events) mutations.push({ kind: "notify", shard, keyspace, key, event });
    return mutations;
  }
}
