import { term } from "../../../protocol/ids.ts";
import type { Entry } from "../../../protocol/peer/peer-messages.ts";
import type { ShardRange } from "../../../protocol/shard-range.ts";
import type { LogFloor } from "../../raft/types.ts";
import type { GroupMeta } from "../../replica/group-meta.ts";
import type { SalvagedGroup } from "./salvage-raft-log.ts";

/** The entries of a group in a repaired log. They follow `start`, the last entry that the tables have. */
export interface KeptLog {
  readonly start: LogFloor;
  entries: Entry[];
}

export interface GroupPlan {
  /** As they are before the kept entries. */
  readonly shards: ShardRange;
  readonly kept: KeptLog;
  /** Replaces the stored meta. A group that has never been flushed has none. */
  readonly meta: GroupMeta | undefined;
  /** The revision of the rows in the tables. */
  readonly revision: number;
}

/** The entries of a group that can follow the state in `meta`. */
export function keptLogOf(
  log: SalvagedGroup,
  { applied, base }: Pick<GroupMeta, "applied" | "base">,
): KeptLog {
  // A node may have stopped between the installation of a snapshot and the restart of its log.
  const isObsolete = applied === base.index && (log.entries.get(applied)?.term ?? base.term) !== base.term;
  const entries = isObsolete ? [] : log.after(applied);
  if (applied === base.index) return { start: base, entries };
  const known = applied === log.compacted.index ? log.compacted : log.entries.get(applied);
  // If the entry is lost, any term that keeps the terms of the log in order will do.
  const guess = entries[0]?.term ?? term(Math.max(log.last.term, log.hardState.term, base.term, 1));
  return { start: { index: applied, term: known?.term ?? guess }, entries };
}

export function lastOf({ start, entries }: KeptLog): LogFloor {
  return entries.at(-1) ?? start;
}

/** Whether the old log continues behind an entry that is lost. Entries of an earlier term are obsolete. */
export function hasGap(old: SalvagedGroup, kept: KeptLog): boolean {
  return old.last.index > lastOf(kept).index && old.last.term >= kept.start.term;
}

/** Why a node cannot continue from the state in `meta` with the old log, or `undefined` if it can. */
export function faultOfLog(
  old: SalvagedGroup,
  kept: KeptLog,
  meta: GroupMeta | undefined,
): string | undefined {
  if (hasGap(old, kept)) return `entry ${lastOf(kept).index + 1} is neither in the tables nor in the log`;
  const { index } = kept.start;
  const fits =
    index >= old.compacted.index && (index <= old.last.index || !meta || index === meta.base.index);
  return fits
    ? undefined
    : `the tables have the entries up to ${index}, but the log has those from ${old.compacted.index + 1} to ${old.last.index}`;
}
