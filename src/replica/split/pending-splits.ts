import {
  type GroupId,
  groupOfShard,
  indexPlus,
  type LogIndex,
  type ShardId,
  type Term,
} from "../../../protocol/ids.ts";
import type { Entry, GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import type { RaftCore } from "../../raft/types.ts";
import type { GroupLog } from "../log/group-log.ts";
import { SPLIT_ENTRY_BYTES_MAX, splitIn } from "../state/entry-codec.ts";

/** A message for a group that does not exist on this node yet. */
export interface EarlyMessage {
  readonly message: GroupMessage;
  readonly sentMs: number;
}

interface PendingSplit {
  readonly index: LogIndex;
  readonly term: Term;
  readonly at: ShardId;
  /**
   * Whether the split was found in the log at startup, already committed. The previous process may have
   * applied it.
   */
  readonly isReplayed: boolean;
  readonly messages: EarlyMessage[];
}

const EARLY_MESSAGES_MAX = 8;

/**
 * The splits that a replica has received but not applied. Another leader may still overwrite their entries.
 */
export class PendingSplits {
  readonly #log: GroupLog;
  readonly #core: Pick<RaftCore, "commitIndex" | "membership">;
  #splits: PendingSplit[] = [];

  constructor(log: GroupLog, core: Pick<RaftCore, "commitIndex" | "membership">) {
    this.#log = log;
    this.#core = core;
  }

  /** After a restart, finds the splits in the log after the index `applied`. */
  recover(applied: LogIndex): void {
    const log = this.#log;
    for (const { index, bytes } of log.describe(indexPlus(applied, 1), indexPlus(log.lastIndex, 1))) {
      if (bytes > SPLIT_ENTRY_BYTES_MAX) continue;
      this.#add(log.entries(index, indexPlus(index, 1), bytes)[0]!, index <= this.#core.commitIndex);
    }
  }

  /** Notes the splits among entries that are on their way into the log. */
  received(entries: readonly Entry[], applied: LogIndex): void {
    for (const entry of entries) if (entry.index > applied) this.#add(entry, false);
  }

  /**
   * Whether the log has a split that was committed before this node's restart, and has not been applied
   * since. While this is true, the replica must not install a snapshot or be removed. Either would drop the
   * log entries from which the child group's data must be rebuilt.
   */
  get isReplaying(): boolean {
    return this.#splits.some(({ isReplayed }) => isReplayed);
  }

  /** Whether the log has a split that is not applied yet. */
  get isInLog(): boolean {
    return this.#splits.some(({ index, term }) => this.#log.term(index) === term);
  }

  /**
   * Whether an unapplied split moves `shard` to a child group that may have other members than this group.
   * That happens if a membership change follows the split in the log, because the child keeps the old
   * members. It is also assumed for a split that is replayed after a restart.
   *
   * Leaderless keyspaces find their replicas through a group's members, so this group must then stop serving
   * `shard`.
   */
  separates(shard: ShardId): boolean {
    for (const { at, index, isReplayed } of this.#splits) {
      if (at <= shard && (isReplayed || index < this.#core.membership.index)) return true;
    }
    return false;
  }

  /**
   * Buffers the first messages for a child group that does not exist on this node yet. They arrive early
   * because the leader applies a split one round trip before its followers.
   */
  hold(child: GroupId, early: EarlyMessage): void {
    const messages = this.#splits.findLast(({ at }) => groupOfShard(at) === child)?.messages;
    if (messages !== undefined && messages.length < EARLY_MESSAGES_MAX) messages.push(early);
  }

  /** The held messages for the child that begins at the shard `at`. */
  messagesFor(at: ShardId): readonly EarlyMessage[] {
    return this.#splits.flatMap((split) => (split.at === at ? split.messages : []));
  }

  applied(index: LogIndex): void {
    if (this.#splits.length > 0) this.#splits = this.#splits.filter((split) => split.index > index);
  }

  #add(entry: Entry, isReplayed: boolean): void {
    const split = splitIn(entry);
    if (split === undefined) return;
    const { index, term } = entry;
    if (this.#splits.some((known) => known.index === index && known.term === term)) return;
    this.#splits.push({ index, term, at: split.at, isReplayed, messages: [] });
  }
}
