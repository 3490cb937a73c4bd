import type { LogIndex, Term } from "../../protocol/ids.ts";
import type { LogCommand } from "../../protocol/log/log-command.ts";
import { decodeConfiguration } from "../../protocol/peer/configuration-codec.ts";
import type { Entry } from "../../protocol/peer/peer-messages.ts";
import { broken } from "../lib/assert.ts";
import type { Membership } from "../raft/configuration.ts";
import { encodeMeta, type GroupMeta } from "./group-meta.ts";
import type { ReplicaDependencies } from "./replica-dependencies.ts";
import type { SnapshotHead } from "./snapshot/snapshot-format.ts";
import type { Proposal } from "./write/proposals.ts";

type Dependencies = Pick<ReplicaDependencies, "group" | "buffers" | "machine" | "space">;

/**
 * The state of a replica after the entries that it has applied: its state machine, its members, and the log
 * time.
 */
export class AppliedState {
  readonly #deps: Dependencies;
  #index: LogIndex;
  #logTimeMs: number;
  #replicatedIndex: LogIndex;
  #membership: Membership;
  /** The index and term at which the last installed snapshot ended. */
  #base: GroupMeta["base"];
  #lostAfter: LogIndex | undefined;

  /** Restores the state machine from `meta`, the group's metadata as stored in the engine. */
  constructor(deps: Dependencies, meta: GroupMeta) {
    this.#deps = deps;
    this.#index = meta.applied;
    this.#logTimeMs = meta.logTimeMs;
    this.#replicatedIndex = meta.replicatedIndex;
    this.#membership = meta.membership;
    this.#base = meta.base;
    this.#lostAfter = meta.lostAfter;
    if (meta.dump !== null) deps.machine.restore(meta.dump);
  }

  get index(): LogIndex {
    return this.#index;
  }

  /** See `GroupMeta.lostAfter`. */
  get lostAfter(): LogIndex | undefined {
    return this.#lostAfter;
  }

  get hasData(): boolean {
    return this.#lostAfter === undefined;
  }

  /**
   * From now until the next `install`, `apply` skips the commands of entries, and the log time stands still.
   */
  loseData(): void {
    this.#lostAfter ??= this.#index;
  }

  /** The latest time of an applied entry, in milliseconds since the Unix epoch. */
  get logTimeMs(): number {
    return this.#logTimeMs;
  }

  /**
   * Whether a key may still expire as the log time advances. If not, reads need not check the clock for
   * expiry.
   */
  get mayExpire(): boolean {
    return this.#deps.machine.latestDeadlineMs > this.#logTimeMs;
  }

  /**
   * The highest log index that every member is known to have stored. The leader announces this index in its
   * entries.
   */
  get replicatedIndex(): LogIndex {
    return this.#replicatedIndex;
  }

  /** The group's members according to the last applied configuration entry. */
  get membership(): Membership {
    return this.#membership;
  }

  /**
   * Applies the next entry. If this node proposed it, `proposal` holds the requests that wait for their
   * responses. `commands` are the entry's commands, if the caller has already decoded them.
   */
  apply(entry: Entry, proposal: Proposal | undefined, nowMs: number, commands?: readonly LogCommand[]): void {
    const { group, buffers, machine } = this.#deps;
    if (entry.index !== this.#index + 1) {
      broken(`group ${group}: cannot apply entry ${entry.index} after entry ${this.#index}`);
    }
    if (entry.kind === "commands") {
      const { reader } = buffers;
      reader.open(entry.data, commands);
      if (reader.replicatedIndex > this.#replicatedIndex) this.#replicatedIndex = reader.replicatedIndex;
      if (this.hasData) {
        // Log time must never go back. An entry's timestamp can: a new leader whose clock is behind may
        // create entries before it has applied, and so seen the time of, its predecessor's last entries.
        this.#logTimeMs = Math.max(this.#logTimeMs, reader.timeMs);
        reader.timeMs = this.#logTimeMs;
        machine.apply(reader, proposal);
      }
    } else if (entry.kind === "config") {
      this.#membership = { index: entry.index, configuration: decodeConfiguration(entry.data) };
    }
    this.#index = entry.index;
    proposal?.respond(nowMs);
  }

  /** Adopts the state of a received snapshot. The snapshot's data must already be in the engine. */
  install(head: SnapshotHead): void {
    this.#index = head.index;
    this.#logTimeMs = Math.max(this.#logTimeMs, head.logTimeMs);
    this.#replicatedIndex = head.replicatedIndex;
    this.#membership = head.membership;
    this.#base = { index: head.index, term: head.term };
    this.#lostAfter = undefined;
    this.#deps.machine.restore(head.dump);
  }

  snapshotHead(term: Term): SnapshotHead {
    return {
      index: this.#index,
      term,
      membership: this.#membership,
      logTimeMs: this.#logTimeMs,
      replicatedIndex: this.#replicatedIndex,
      dump: this.#deps.machine.dump(),
    };
  }

  /**
   * Encodes the `GroupMeta` that the engine must store with the data. The bytes are valid until the next
   * call of `encodeObject`.
   */
  meta(): Uint8Array {
    return encodeMeta({
      applied: this.#index,
      logTimeMs: this.#logTimeMs,
      replicatedIndex: this.#replicatedIndex,
      dump: this.#deps.machine.dump(),
      bank: this.#deps.space?.bank ?? 0,
      membership: this.#membership,
      base: this.#base,
      lostAfter: this.#lostAfter,
    });
  }
}
