/**
 * The state machine of a shard: what the committed entries of its Raft log do to keys and values.
 *
 * An entry holds a batch of records (`command-batch.ts`) and its log time. The leader has executed the commands already
 * (`write/executor.ts`), so a record holds their effects: mutations of keys, and the response for the client's session. The machine stores
 * both and decides nothing. Entries from below feature level 3 hold commands, which `legacy-replay.ts` turns into the same mutations.
 *
 * Keys, values and long replies live in the storage engine (`engine-keys.ts`). Sessions, the revision, the latest deadline and the known
 * keyspaces live in memory. `dump` writes them beside the data and into snapshots, and `restore` reads them back.
 *
 * The machine does not serve reads (`read/`), does not decide what is committed (`src/raft`), and does not delete expired keys: reads ignore
 * them, and the engine drops them during compaction.
 */
import type { Effects, Mutation } from "../../../protocol/effects.ts";
import { ProtocolError } from "../../../protocol/errors.ts";
import type { ShardId } from "../../../protocol/ids.ts";
import type { KeepKeyspaces } from "../../../protocol/log-command.ts";
import { whole } from "../../../protocol/schema.ts";
import { broken } from "../../lib/assert.ts";
import type { EffectsReader } from "../feed/effects-reader.ts";
import type { ApplyBuffer } from "./apply-buffer.ts";
import type { CommandBatchReader } from "./command-batch.ts";
import type { EngineKeys } from "./engine-keys.ts";
import { FIRST_REVISION, GroupData } from "./group-data.ts";
import { KeyspaceGate } from "./keyspace-gate.ts";
import { type KeyspaceMetadata, keepCommand } from "./keyspaces.ts";
import { LegacyReplay } from "./legacy-replay.ts";
import { type SessionLimits, SessionTable } from "./sessions.ts";
import type { ResponseReceiver, StateMachine } from "./state-machine.ts";
import { StoredReplies } from "./stored-replies.ts";

/** The state outside of the engine. The revision is omitted below feature level 3, because earlier versions expect three items. */
type Dump = readonly [sessions: unknown, latestDeadlineMs: number, keyspaces: unknown, revision?: number];

export interface MachineOptions {
  readonly sessionLimits?: SessionLimits;
  /** See `GroupData`. */
  readonly replicaId?: string;
  readonly effectsReader?: EffectsReader;
}

export class KeyValueMachine implements StateMachine {
  readonly data: GroupData;
  readonly sessions: SessionTable;
  readonly gate = new KeyspaceGate();
  readonly #effectsReader: EffectsReader | undefined;

  constructor(shard: ShardId, buffer: ApplyBuffer, keys: EngineKeys, options: MachineOptions = {}) {
    this.data = new GroupData(shard, keys, buffer, options.replicaId ?? "");
    this.sessions = new SessionTable(new StoredReplies(shard, keys, buffer), options.sessionLimits);
    this.#effectsReader = options.effectsReader;
  }

  get latestDeadlineMs(): number {
    return this.data.latestDeadlineMs;
  }

  get rewrittenBytes(): number {
    return this.data.rewrittenBytes;
  }

  apply(commands: CommandBatchReader, receiver: ResponseReceiver | undefined): void {
    const { timeMs } = commands;
    const { data } = this;
    const isOwn = receiver !== undefined;
    let legacy: LegacyReplay | undefined;
    for (let command = commands.next(); command !== undefined; command = commands.next()) {
      if (command.kind === "effects") this.#applyEffects(command, timeMs, isOwn);
      else if (command.kind === "keepKeyspaces") {
        for (const [first, last] of this.gate.keep(command)) data.deleteKeyspaces(first, last);
      } else if (command.kind === "openSession") {
        const session = this.sessions.open(timeMs);
        receiver?.resolve({ kind: "integer", value: BigInt(session) });
      } else {
        if (data.revision > 0)
          broken(`shard ${data.shard}: the legacy command ${command.kind} follows a record of effects`);
        legacy ??= new LegacyReplay(data, this.sessions, this.gate, timeMs);
        const { response, mutations } = legacy.replay(command);
        this.#applyMutations(mutations, isOwn);
        data.flushEdits();
        receiver?.resolve(response);
      }
    }
    data.flushEdits();
  }

  /** The command that tells this shard about keyspaces dropped since its last such command; `undefined`: there are none. */
  keyspaceCommand(keyspaces: KeyspaceMetadata): KeepKeyspaces | undefined {
    return keyspaces.drops > this.gate.drops ? keepCommand(keyspaces) : undefined;
  }

  dump(): unknown {
    const { latestDeadlineMs, revision } = this.data;
    const dump = [this.sessions.dump(), latestDeadlineMs, this.gate.dump()] as const;
    return (revision === 0 ? dump : [...dump, revision]) satisfies Dump;
  }

  checkDump(dump: unknown): void {
    if (!Array.isArray(dump) || dump.length < 3 || dump.length > 4)
      throw new ProtocolError("BAD_REQUEST", "malformed dump");
    this.sessions.checkDump(dump[0]);
    whole(0, Number.MAX_SAFE_INTEGER)(dump[1], "the latest deadline");
    this.gate.checkDump(dump[2]);
    if (dump.length === 4) whole(FIRST_REVISION, Number.MAX_SAFE_INTEGER)(dump[3], "the revision");
  }

  restore(dump: unknown): void {
    const [sessions, latestDeadlineMs, keyspaces, revision = 0] = dump as Dump;
    this.sessions.restore(sessions);
    this.gate.restore(keyspaces);
    this.data.latestDeadlineMs = latestDeadlineMs;
    this.data.revision = revision;
    this.data.watched.forget();
  }

  #applyEffects({ revision, completion, mutations }: Effects, timeMs: number, isOwn: boolean): void {
    const { data } = this;
    if (revision > data.revision) data.revision = revision;
    else if (mutations.length > 0)
      broken(`shard ${data.shard}: cannot apply revision ${revision} after ${data.revision}`);
    this.#applyMutations(mutations, isOwn);
    if (completion !== undefined) this.sessions.remember(completion.stamp, timeMs, completion.response);
  }

  #applyMutations(mutations: readonly Mutation[], isOwn: boolean): void {
    for (const mutation of mutations) this.data.apply(mutation);
    if (isOwn) this.#effectsReader?.(mutations);
  }
}
