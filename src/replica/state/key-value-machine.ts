/**
 * The state machine of a group: what the committed entries of its Raft log do to keys and values.
 *
 * An entry holds a list of records (`entry-codec.ts`) and its log time. The leader has executed the commands
 * already (`write/executor.ts`), so a record holds their effects: mutations of keys, and the response for the
 * client's session. The machine stores both and decides nothing. A stored log may also hold old commands,
 * which `../old-formats` turns into the same mutations.
 *
 * For example, the record of an `HSET` on a large hash has an `editPage` for a leaf and a `splice` for the
 * root. The machine edits both in place in the engine's memtable.
 *
 * Keys, pages, the expiry index and long replies live in the storage engine (`engine-keys.ts`). Sessions, the
 * revision, the latest deadline, the known keyspaces, the receipts and the locks (`../locks`) live
 * in memory. `dump` writes them beside the data and into snapshots, and `restore` reads them back.
 *
 * The machine does not serve reads (`read/`), does not decide what is committed (`src/raft`), and does not
 * decide when a key has expired: the leader logs its deletion.
 */

import { COORDINATOR_SHARD } from "../../../protocol/client/coordinated.ts";
import { ProtocolError } from "../../../protocol/errors.ts";
import type { ShardId } from "../../../protocol/ids.ts";
import { keyspaceId, shardId } from "../../../protocol/ids.ts";
import { KEYSPACE_ID_MAX } from "../../../protocol/limits.ts";
import type { BatchCommand } from "../../../protocol/log/batch-commands.ts";
import type { Effects } from "../../../protocol/log/effects.ts";
import type { Digest, KeepKeyspaces, RestoreMark } from "../../../protocol/log/log-command.ts";
import { isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { formatRange, hasShard, type ShardRange, shardsIn, widthOf } from "../../../protocol/shard-range.ts";
import type { WriteListener } from "../../data/command-runner.ts";
import { broken } from "../../lib/assert.ts";
import type { Charge } from "../../time/time-budget.ts";
import type { EffectsReader } from "../feed/effects-reader.ts";
import type { RecentReads } from "../limits/recent-reads.ts";
import { CommitRecords } from "../locks/commit-records.ts";
import { LockTable } from "../locks/lock-table.ts";
import { type LocksDump, NO_LOCKS } from "../locks/locks-dump.ts";
import { replayOldCommands } from "../old-formats/old-formats.ts";
import type { ApplyBuffer } from "./apply-buffer.ts";
import type { EngineKeys } from "./engine-keys.ts";
import type { EntryReader } from "./entry-codec.ts";
import { GroupData } from "./group-data.ts";
import { GroupSessions } from "./group-sessions.ts";
import { holdsReceipts } from "./hidden-keyspaces.ts";
import { KeyspaceGate } from "./keyspace-gate.ts";
import { type KeyspaceMetadata, keepCommand } from "./keyspaces.ts";
import { decodeDump, encodeDump } from "./machine-dump.ts";
import type { GroupRestore } from "./restore-state.ts";
import { DEFAULT_SESSION_LIMITS, type SessionLimits, SessionTable } from "./sessions.ts";
import type { ResponseReceiver, StateMachine } from "./state-machine.ts";
import { StoredReplies } from "./stored-replies.ts";

export interface MachineOptions {
  readonly sessionLimits?: SessionLimits;
  readonly replicaId?: string;
  readonly effectsReader?: EffectsReader;
  readonly waiters?: WriteListener;
  readonly reads?: RecentReads;
  /** Gets the cost of applying, so that heartbeats continue during a large entry. */
  readonly charge?: Charge;
  readonly onDigest?: (command: Digest, data: GroupData) => void;
}

const MUTATION_US = 0.25;

export class KeyValueMachine implements StateMachine {
  readonly data: GroupData;
  readonly sessions: GroupSessions;
  readonly gate = new KeyspaceGate();
  readonly locks = new LockTable();
  readonly commits = new CommitRecords();
  /**
   * The restore in progress, if any. During a restore, the group serves no clients, does not split, and keeps
   * expired keys.
   */
  activeRestore: GroupRestore | undefined;
  readonly #options: MachineOptions;

  private constructor(data: GroupData, sessions: GroupSessions, options: MachineOptions) {
    this.data = data;
    this.sessions = sessions;
    this.#options = options;
    data.reads = options.reads;
  }

  static create(
    shards: ShardRange,
    buffer: ApplyBuffer,
    keys: EngineKeys,
    options: MachineOptions = {},
  ): KeyValueMachine {
    const { sessionLimits = DEFAULT_SESSION_LIMITS, replicaId = "" } = options;
    const tables = shardsIn(shards).map(
      (shard) => new SessionTable(new StoredReplies(shard, keys, buffer), sessionLimits),
    );
    const sessions = new GroupSessions(shards.first, tables, sessionLimits);
    return new KeyValueMachine(new GroupData(shards, keys, buffer, replicaId), sessions, options);
  }

  get latestDeadlineMs(): number {
    return this.data.latestDeadlineMs;
  }

  /**
   * Applies one committed entry. `receiver` is set only on the node that proposed the entry, where clients
   * wait for responses.
   */
  apply(commands: EntryReader, receiver: ResponseReceiver | undefined): void {
    const { timeMs } = commands;
    const { data } = this;
    const isOwn = receiver !== undefined;
    data.beginEntry(timeMs);
    for (let command = commands.next(); command !== undefined; command = commands.next()) {
      if (command.kind === "effects") this.#applyEffects(command, timeMs, isOwn);
      else if (command.kind === "keepKeyspaces") {
        for (const [first, last] of this.gate.keep(command)) {
          for (const shard of shardsIn(data.shards)) data.deleteKeyspaces(shard, first, last);
        }
      } else if (command.kind === "pin") {
        // Only logs from below feature level 10 have pins. They change no data.
      } else if (command.kind === "split") {
        // Nothing to do here. `Splitter` calls `splitOff` itself, because a split also affects the group's
        // log and members.
      } else if (command.kind === "digest") {
        // A split may have taken the shard since the leader proposed the command.
        if (hasShard(data.shards, command.shard)) this.#options.onDigest?.(command, data);
      } else if (command.kind === "restore") {
        this.#applyRestore(command);
      } else if (command.kind === "batchCommand") {
        this.#applyBatchCommand(command.command, timeMs);
      } else if (command.kind === "openSession") {
        const session = this.sessions.open(command.shard, timeMs);
        receiver?.resolve({ kind: "integer", value: BigInt(session) });
      } else {
        replayOldCommands(command.bytes, this, timeMs, (changes) =>
          this.#applyMutations(changes, 0, timeMs, false),
        );
      }
    }
  }

  /**
   * Returns the command that tells this group about newly dropped keyspaces, or `undefined` if the group
   * knows of all drops.
   */
  keyspaceCommand(keyspaces: KeyspaceMetadata): KeepKeyspaces | undefined {
    return keyspaces.drops > this.gate.drops ? keepCommand(keyspaces) : undefined;
  }

  /** Removes the shards from `at` on, and returns a new state machine for them. */
  splitOff(at: ShardId): KeyValueMachine {
    const child = new KeyValueMachine(this.data.splitOff(at), this.sessions.splitOff(at), this.#options);
    child.gate.restore(this.gate.dump());
    child.locks.restore(this.locks.splitOff(at));
    return child;
  }

  beforeSeal(): void {
    this.data.beforeSeal();
  }

  dump(): unknown {
    const { latestDeadlineMs, revision, withDependents } = this.data;
    const locks: LocksDump = [this.locks.dump(), this.commits.dump(), true];
    return encodeDump({
      locks: locks[0].length > 0 || this.commits.generation > 0 ? locks : undefined,
      sessions: this.sessions.dump(),
      latestDeadlineMs,
      keyspaces: this.gate.dump(),
      revision,
      withDependents: [...withDependents],
      activeRestore: this.activeRestore,
      counters: this.data.counters.dump(),
      receipts: this.data.receipts.dump(),
      withChunks: [...this.data.withChunks],
    });
  }

  /**
   * Throws if the dump is invalid, or has more shards than this replica. A dump with more shards predates a
   * split. Loading it would overwrite shards that may now belong to another replica on this node.
   */
  checkDump(dump: unknown): void {
    const { sessions, keyspaces } = decodeDump(dump);
    const { shards } = this.data;
    if (sessions.length > widthOf(shards)) {
      throw new ProtocolError(
        "BAD_REQUEST",
        `the snapshot has ${sessions.length} shards, but the group serves only ${formatRange(shards)}`,
      );
    }
    for (const table of sessions) this.sessions.of(shards.first).checkDump(table);
    this.gate.checkDump(keyspaces);
  }

  /**
   * Loads the state that `dump` has saved. A leader's snapshot from after a split has fewer shards than a
   * replica that has not applied the split. The replica then deletes its extra shards.
   */
  restore(dump: unknown): void {
    const {
      sessions,
      latestDeadlineMs,
      keyspaces,
      revision,
      withDependents,
      activeRestore,
      locks = NO_LOCKS,
      counters,
      receipts = [],
      withChunks,
    } = decodeDump(dump);
    const { data } = this;
    data.restored(counters, withChunks);
    const end = shardId(data.shards.first + sessions.length);
    if (end < data.shards.end) data.splitOff(end).deleteAll();
    data.receipts.restore(receipts);
    this.sessions.restore(sessions);
    this.gate.restore(keyspaces);
    this.locks.restore(locks[0]);
    this.commits.restore(locks[1]);
    this.activeRestore = activeRestore;
    data.latestDeadlineMs = latestDeadlineMs;
    data.revision = revision;
    data.withDependents = new Set(withDependents);
    for (const shard of shardsIn(data.shards)) data.watched(shard).forget(revision);
  }

  #applyBatchCommand(command: BatchCommand, timeMs: number): void {
    const { data, locks } = this;
    const { releases } = locks;
    locks.apply(command, timeMs);
    if (locks.releases !== releases) data.expiry.retrySkipped();
    if (data.shards.first === COORDINATOR_SHARD) this.commits.apply(command, timeMs, data.revision);
  }

  #applyRestore({ step, epoch }: RestoreMark): void {
    const { data } = this;
    if (step !== "begin" && epoch !== this.activeRestore?.epoch) return;
    this.activeRestore = step === "begin" ? { epoch, baseRevision: data.revision } : undefined;
    if (step === "finish") return;
    for (const shard of shardsIn(data.shards))
      data.deleteKeyspaces(shard, undefined, keyspaceId(KEYSPACE_ID_MAX));
  }

  #applyEffects({ revision, completion, mutations }: Effects, timeMs: number, isOwn: boolean): void {
    const { data } = this;
    if (revision > data.revision) this.#applyMutations(mutations, revision, timeMs, isOwn);
    else if (mutations.length > 0)
      broken(`${formatRange(data.shards)}: cannot apply revision ${revision} after ${data.revision}`);
    if (completion !== undefined) this.sessions.remember(completion, timeMs);
  }

  #applyMutations(mutations: readonly Mutation[], revision: number, timeMs: number, isOwn: boolean): void {
    this.#options.effectsReader?.(mutations, this.data, revision, timeMs, isOwn);
    this.data.revision = revision;
    for (const mutation of mutations) {
      if (holdsReceipts(mutation.keyspace) && isKeyMutation(mutation))
        this.data.receipts.apply(mutation, revision, timeMs);
      else this.data.apply(mutation, this.#chargeMutations);
      this.#chargeMutations();
    }
    this.#options.waiters?.committed(mutations, this.data);
  }

  readonly #chargeMutations = (mutations = 1): void => this.#options.charge?.(mutations * MUTATION_US);
}
