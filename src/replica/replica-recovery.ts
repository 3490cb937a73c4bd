import type { GroupMeta } from "./group-meta.ts";
import type { GroupLog } from "./log/group-log.ts";
import { LogDamageError } from "./log/log-errors.ts";
import type { ReplicaDependencies } from "./replica-dependencies.ts";

/**
 * Makes a replica's Raft log, vote and data agree after a restart. `meta` is what the engine holds of the
 * group. Throws `LogDamageError` if entries between the data and the log are missing.
 */
export function recoverLog(
  { group, logStore, space }: Pick<ReplicaDependencies, "group" | "logStore" | "space">,
  { applied, base, bank, dump }: GroupMeta,
): GroupLog {
  const log = logStore.group(group);
  // The group is new, or the node stopped after the engine had installed a snapshot and before the log was
  // restarted behind it.
  if (base.index > log.compacted.index && log.term(base.index) !== base.term) {
    logStore.restart(group, base.index, base.term);
  }
  // The snapshot's term may not be on disk yet either. A vote in that term cannot have left this node: votes
  // are synced first.
  if (base.term > log.hardState.term) {
    logStore.append(group, { term: base.term, votedFor: undefined, commit: base.index }, []);
  }
  if (applied > log.lastIndex || applied < log.compacted.index) {
    throw new LogDamageError(
      `cannot start group ${group}: its data includes entries up to ${applied}, but the Raft log holds entries ${log.firstIndex} to ${log.lastIndex}; a part of the log is missing`,
    );
  }
  space?.use(bank);
  // Only a stored replica can have leftovers of a snapshot.
  if (dump !== null) space?.clearInactive();
  return log;
}
