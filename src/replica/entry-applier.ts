import type { LogCommand } from "../../protocol/log/log-command.ts";
import type { Entry } from "../../protocol/peer/peer-messages.ts";
import { isMember } from "../raft/configuration.ts";
import { damageOf } from "../storage/storage-error.ts";
import { WORK } from "../time/kinds.ts";
import type { AppliedState } from "./applied-state.ts";
import { ApplyLookAhead } from "./disk/apply-look-ahead.ts";
import type { ReplicaDependencies } from "./replica-dependencies.ts";
import type { Splitter } from "./split/splitter.ts";
import type { KeyValueMachine } from "./state/key-value-machine.ts";
import { LEADERSHIP_LOST, type WriteQueue } from "./write/write-queue.ts";

type Dependencies = Pick<ReplicaDependencies, "self" | "space" | "buffers" | "time">;

interface Parts {
  readonly state: Pick<AppliedState, "apply" | "membership" | "hasData">;
  readonly writes: Pick<WriteQueue, "commandsOf" | "proposalOf" | "leadershipLost">;
  readonly splits: Pick<Splitter, "apply">;
  readonly wake: () => void;
  /** Gives up the replica's data. Returns `false` if the node must stop instead. */
  readonly loseData: () => boolean;
}

const NO_ENTRIES: readonly Entry[] = [];
/**
 * A follower stops acknowledging new entries while more than this many bytes of committed entries wait for
 * the time budget or the disk. An entry waits for the disk if it edits a value that is still being read.
 */
const UNAPPLIED_BYTES_MAX = 1024 * 1024;

/**
 * Applies committed entries in order. An entry waits for a later turn if it needs values from the disk, or if
 * this turn has done enough.
 */
export class EntryApplier {
  readonly #deps: Dependencies;
  readonly #parts: Parts;
  /**
   * Loads the values that an entry edits before the entry is applied. Is `undefined` for the system group.
   */
  readonly #lookAhead: ApplyLookAhead | undefined;
  /** Committed entries that wait for `apply`. */
  #unapplied = NO_ENTRIES;
  #hasBacklog = false;

  /** `machine` is `undefined` for the system group. */
  constructor(deps: Dependencies, machine: KeyValueMachine | undefined, parts: Parts) {
    this.#deps = deps;
    this.#parts = parts;
    this.#lookAhead = machine && new ApplyLookAhead(machine.data, deps.buffers.reader, parts.wake);
  }

  get hasEntries(): boolean {
    return this.#unapplied.length > 0;
  }

  /** Whether the last turn left committed entries unapplied because it had no time left. */
  get hasBacklog(): boolean {
    return this.#hasBacklog;
  }

  /** Whether so many entries wait that a follower must acknowledge no new ones. */
  get isBehind(): boolean {
    if (!this.#hasBacklog && !this.#lookAhead?.isWaiting) return false;
    return this.#unapplied.reduce((bytes, { data }) => bytes + data.length, 0) > UNAPPLIED_BYTES_MAX;
  }

  add(committed: readonly Entry[]): void {
    this.#unapplied = this.#unapplied.length === 0 ? committed : this.#unapplied.concat(committed);
  }

  /** Drops the waiting entries, because a snapshot replaces them. */
  clear(): void {
    this.#unapplied = NO_ENTRIES;
  }

  /**
   * Applies as many entries as this turn allows. Returns `false` if there are none, or if an earlier wait has
   * not ended.
   */
  apply(nowMs: number): boolean {
    const committed = this.#unapplied;
    if (committed.length === 0 || this.#lookAhead?.isWaiting) return false;
    const { space, time } = this.#deps;
    const { state } = this.#parts;
    if (this.#hasBacklog && space?.isFull === true && state.hasData) return false;
    let count = 0;
    for (; count < committed.length && (count === 0 || time.hasTime(WORK.applying)); count++) {
      const entry = committed[count]!;
      time.pauses.expect(entry.data.length);
      const proposed = this.#parts.writes.commandsOf(entry.index, entry.term);
      if (state.hasData && this.#lookAhead?.isReady(committed, count, proposed) === false) break;
      this.#apply(entry, nowMs, this.#lookAhead?.takeCommands());
    }
    this.#hasBacklog = count < committed.length && !this.#lookAhead?.isWaiting;
    this.#unapplied = count < committed.length ? committed.slice(count) : NO_ENTRIES;
    return true;
  }

  #apply(entry: Entry, nowMs: number, commands: readonly LogCommand[] | undefined): void {
    const { state, writes, splits, loseData } = this.#parts;
    const proposal = writes.proposalOf(entry.index, entry.term);
    try {
      state.apply(entry, proposal, nowMs, commands);
    } catch (error) {
      if (damageOf(error) === undefined || !loseData()) throw error;
      proposal?.fail(LEADERSHIP_LOST);
      state.apply(entry, undefined, nowMs);
    }
    // This node has been removed, and gets no further entries. It will never learn whether its later
    // proposals were committed, so fail those writes now.
    if (entry.kind === "config" && !isMember(state.membership.configuration, this.#deps.self)) {
      writes.leadershipLost();
    }
    splits.apply(entry);
  }
}
