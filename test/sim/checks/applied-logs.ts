/**
 * Reads each applied entry of the data groups once, straight from the Raft log of any replica, and follows
 * splits.
 */
import { type GroupId, groupOfShard, logIndex, shardId } from "../../../protocol/ids.ts";
import type { LogCommand } from "../../../protocol/log/log-command.ts";
import type { Entry } from "../../../protocol/peer/peer-messages.ts";
import { type ShardRange, shardRange } from "../../../protocol/shard-range.ts";
import { EntryReader } from "../../../src/replica/state/entry-codec.ts";
import type { SimulatedMachine } from "../world/machine.ts";

export interface EntryPlace {
  /** The shards of the group at that time. */
  shards: ShardRange;
  index: number;
  /** The log time, which never falls. */
  timeMs: number;
}

/** Gets the commands of each shard in their order. The order of different groups means nothing. */
export type CommandVisitor = (command: LogCommand, place: Readonly<EntryPlace>) => void;

export class AppliedLogs {
  readonly #visit: CommandVisitor;
  readonly #logs = new Map<GroupId, EntryPlace>();
  readonly #reader = new EntryReader();

  /** `groups`: the number of initial groups. */
  constructor(shards: number, groups: number, visit: CommandVisitor) {
    this.#visit = visit;
    const width = shards / groups;
    // The log of a new group with several shards begins after entry 1.
    const index = width > 1 ? 1 : 0;
    for (let first = 0; first < shards; first += width)
      this.#logs.set(groupOfShard(shardId(first)), {
        shards: shardRange(first, first + width),
        index,
        timeMs: 0,
      });
  }

  /**
   * To be called after each turn of a node and before it sends anything, so that no client learns of a write
   * first.
   */
  observe(machine: SimulatedMachine): void {
    const { components } = machine;
    if (components === undefined) return;
    for (const [group, known] of this.#logs) {
      const applied = components.host.group(group)?.appliedIndex ?? 0;
      if (applied <= known.index) continue;
      const log = components.logStore.group(group);
      if (log.firstIndex > known.index + 1 || log.lastIndex < applied) continue;
      let entries: readonly Entry[] = [];
      try {
        entries = log.entries(logIndex(known.index + 1), logIndex(applied + 1), Number.POSITIVE_INFINITY);
      } catch (error) {
        if (!machine.hasBadDisk) throw error;
      }
      for (const entry of entries) this.#add(known, entry);
    }
  }

  #add(known: EntryPlace, { kind, index, data }: Entry): void {
    known.index = index;
    if (kind !== "commands") return;
    const reader = this.#reader;
    reader.open(new Uint8Array(data));
    known.timeMs = Math.max(known.timeMs, reader.timeMs);
    for (let command = reader.next(); command !== undefined; command = reader.next()) {
      if (command.kind === "split") {
        const { first, end } = known.shards;
        this.#logs.set(groupOfShard(command.at), { ...known, shards: shardRange(command.at, end) });
        known.shards = shardRange(first, command.at);
      } else this.#visit(command, known);
    }
  }
}
