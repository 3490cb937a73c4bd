/**
 * The state machine of a shard: what the committed entries of its Raft log do to keys and values.
 *
 * Each entry holds a batch of commands (`command-batch.ts`) and the log time that the leader gave it. Every replica
 * applies the same entries in the same order, and everything here depends on them alone: no clock, no randomness. So
 * all replicas hold the same data at the same index.
 *
 * The machine decides whether a command is executed. A command of a client session is executed once: a retry gets the
 * reply that was remembered (`sessions.ts`). A command for a dropped keyspace is refused (`keyspace-gate.ts`). What a
 * command does to keys is in `commands/`, one file per family. There is the place for new commands and data types.
 *
 * Keys and values live in the storage engine, under the layout of `engine-keys.ts`. The sessions, the latest deadline
 * and the known keyspaces live in memory. `dump` writes them beside the data and into snapshots, and `restore` reads
 * them back.
 *
 * The machine does not serve reads (`shard-reader.ts`), does not decide what is committed (`src/raft`), and does not
 * delete expired keys: a read ignores them, and the engine drops them when it compacts its tables.
 */
import { ByteWriter } from "../../../protocol/cbor.ts";
import { errorResponse, ProtocolError } from "../../../protocol/errors.ts";
import type { KeyspaceId, ShardId } from "../../../protocol/ids.ts";
import { encodeLogCommand, type KeepKeyspaces } from "../../../protocol/log-command.ts";
import type { ClientResponse, SessionStamp } from "../../../protocol/messages.ts";
import { whole } from "../../../protocol/schema.ts";
import type { ApplyBuffer } from "./apply-buffer.ts";
import type { CommandBatchReader } from "./command-batch.ts";
import { applyCommand, type KeyCommand } from "./commands/commands.ts";
import type { CommandReply } from "./commands/replies.ts";
import { DraftData } from "./draft-data.ts";
import type { EngineKeys } from "./engine-keys.ts";
import { type KeyObserver, ObservedData } from "./key-events.ts";
import { KeyspaceGate } from "./keyspace-gate.ts";
import { type KeyspaceFacts, keepCommand } from "./keyspaces.ts";
import {
  DEFAULT_SESSION_LIMITS,
  type RememberedResponse,
  type SessionLimits,
  SessionTable,
} from "./sessions.ts";
import { ShardData } from "./shard-data.ts";
import type { AnswerReceiver, StateMachine } from "./state-machine.ts";
import { KeyMarks } from "./watched-keys.ts";

const NO_KEYSPACE: RememberedResponse = {
  kind: "error",
  error: "NO_KEYSPACE",
  message: "the keyspace was dropped",
  leader: undefined,
};
const SESSION_EXPIRED: ClientResponse = {
  kind: "error",
  error: "SESSION_EXPIRED",
  message: "the session has expired: an earlier attempt of this write may or may not have been applied",
  leader: undefined,
};

const WRONG_FORECAST = errorResponse(
  "UNAVAILABLE",
  "an earlier write turned out differently than the leader had expected; nothing was done, try again",
);

/** The state outside of the engine. */
type Dump = readonly [sessions: unknown, latestDeadlineMs: number, keyspaces: unknown];

export class KeyValueMachine implements StateMachine {
  readonly #data: ShardData;
  readonly #sessions: SessionTable;
  readonly #gate = new KeyspaceGate();
  /** Commands of the entry that is being applied which were not executed. */
  #skipped = 0;
  readonly #draft: (nowMs: number) => DraftData;
  /** The keys that clients of this node watch. They are no part of the state. */
  readonly marks: KeyMarks;

  readonly #observer: KeyObserver | undefined;

  /** `markId`: see `KeyMarks`. `observer` hears of the changes that clients of this node have asked for. */
  constructor(
    shard: ShardId,
    buffer: ApplyBuffer,
    keys: EngineKeys,
    limits: SessionLimits = DEFAULT_SESSION_LIMITS,
    markId = "",
    observer?: KeyObserver,
  ) {
    this.#observer = observer;
    this.marks = new KeyMarks(markId);
    this.#data = new ShardData(shard, keys, buffer, this.marks);
    this.#draft = (nowMs) => new DraftData(shard, keys, buffer, nowMs);
    this.#sessions = new SessionTable(limits);
  }

  get latestDeadlineMs(): number {
    return this.#data.latestDeadlineMs;
  }

  apply(commands: CommandBatchReader, receiver: AnswerReceiver | undefined): void {
    const { timeMs } = commands;
    this.#data.nowMs = timeMs;
    this.#skipped = 0;
    for (let command = commands.next(); command !== undefined; command = commands.next()) {
      // The leader adds this one itself: no client waits for a reply.
      if (command.kind === "keepKeyspaces") {
        this.#keepKeyspaces(command);
        continue;
      }
      const response =
        command.kind === "openSession"
          ? ({ kind: "integer", value: BigInt(this.#sessions.open(timeMs)) } as const)
          : this.#executeOnce(command, command.stamp, timeMs, receiver !== undefined);
      receiver?.answer(response);
    }
  }

  /** A draft of the data after everything that is applied. `nowMs`: the log time of the next entry. */
  draft(nowMs: number): DraftData {
    return this.#draft(nowMs);
  }

  /** The response to a command that would not be executed if it came next; `undefined`: it would be. */
  refusalOf({ stamp, keyspace }: Pick<KeyCommand, "stamp" | "keyspace">): ClientResponse | undefined {
    const lookup = this.#sessions.lookup(stamp);
    if (lookup.kind === "done") return lookup.response;
    if (lookup.kind === "expired") return SESSION_EXPIRED;
    return this.#admits(keyspace) ? undefined : NO_KEYSPACE;
  }

  /**
   * The command that tells this shard about keyspaces dropped since its last such command; `undefined`: there are
   * none. Borrowed until the next call.
   */
  keyspaceCommand(facts: KeyspaceFacts): Uint8Array | undefined {
    if (facts.drops <= this.#gate.drops) return undefined;
    const writer = new ByteWriter();
    encodeLogCommand(writer, keepCommand(facts));
    return writer.view();
  }

  dump(): unknown {
    return [this.#sessions.dump(), this.#data.latestDeadlineMs, this.#gate.dump()] satisfies Dump;
  }

  checkDump(dump: unknown): void {
    if (!Array.isArray(dump) || dump.length !== 3) throw new ProtocolError("BAD_REQUEST", "malformed dump");
    this.#sessions.checkDump(dump[0]);
    whole(0, Number.MAX_SAFE_INTEGER)(dump[1], "the latest deadline");
    this.#gate.checkDump(dump[2]);
  }

  restore(dump: unknown): void {
    const [sessions, latestDeadlineMs, keyspaces] = dump as Dump;
    this.#sessions.restore(sessions);
    this.#data.latestDeadlineMs = latestDeadlineMs;
    this.#gate.restore(keyspaces);
    this.marks.forget();
  }

  #executeOnce(command: KeyCommand, stamp: SessionStamp, timeMs: number, isOwn: boolean): ClientResponse {
    if (command.kind === "effects" && command.skipped !== this.#skipped) return WRONG_FORECAST;
    const lookup = this.#sessions.lookup(stamp);
    if (lookup.kind !== "new") {
      this.#skipped++;
      return lookup.kind === "done" ? lookup.response : SESSION_EXPIRED;
    }
    const isAdmitted = this.#admits(command.keyspace);
    if (!isAdmitted) this.#skipped++;
    const response = !isAdmitted
      ? NO_KEYSPACE
      : isOwn && this.#observer?.isWatching === true
        ? this.#applyObserved(command, this.#observer)
        : applyCommand(command, this.#data);
    if (stamp.session !== 0) this.#sessions.remember(stamp, timeMs, response);
    return response;
  }

  #applyObserved(command: KeyCommand, observer: KeyObserver): CommandReply {
    if (command.kind !== "effects") {
      return applyCommand(command, new ObservedData(this.#data, command, observer));
    }
    const { keyspace, changes, events } = command;
    const response = applyCommand(command, this.#data);
    for (const { key, deadline } of changes) {
      observer.changedDeadline(this.#data.locate(keyspace, key), deadline);
    }
    for (const { key, event } of events) observer.happened(keyspace, key, event);
    return response;
  }

  #admits(keyspace: KeyspaceId | undefined): boolean {
    return keyspace === undefined || this.#gate.admits(keyspace);
  }

  #keepKeyspaces(command: KeepKeyspaces): void {
    for (const [first, last] of this.#gate.keep(command)) this.#data.deleteKeyspaces(first, last);
  }
}
