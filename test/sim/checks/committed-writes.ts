/**
 * Collects the records that replicas have applied, straight from their Raft logs. Watchers and restored
 * clusters are compared with these, so this file uses no code of the change feed or of backups.
 */
import type { Mutation } from "../../../protocol/log/mutations.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { AppliedLogs, type EntryPlace } from "./applied-logs.ts";

export interface CommittedWrite extends Readonly<EntryPlace> {
  /** The place among all writes. It rises along each group's log, and from a parent to its child. */
  readonly number: number;
  /**
   * When the write was decided: the log time of the commit for a part of a transaction across groups, and
   * otherwise `timeMs`.
   */
  readonly commitMs: number;
  readonly revision: number;
  readonly mutations: readonly Mutation[];
}

export class CommittedWrites {
  readonly #writes: CommittedWrite[] = [];
  readonly #logs: AppliedLogs;

  /** `groups`: the number of initial groups. */
  constructor(shards: number, groups: number) {
    let batchMs: number | undefined;
    this.#logs = new AppliedLogs(shards, groups, (command, place) => {
      if (command.kind === "effects" && command.mutations.length > 0) {
        const { revision, mutations } = command;
        const commitMs = batchMs ?? place.timeMs;
        this.#writes.push({ ...place, number: this.#writes.length, commitMs, revision, mutations });
      }
      batchMs =
        command.kind === "batchCommand" && command.command.kind === "commitTime"
          ? command.command.timeMs
          : undefined;
    });
  }

  get all(): readonly CommittedWrite[] {
    return this.#writes;
  }

  /** See `AppliedLogs.observe`. */
  observe(machine: SimulatedMachine): void {
    this.#logs.observe(machine);
  }
}
