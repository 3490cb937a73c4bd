/** Bugs of backups and restores. */
import { type Mutant, mutant } from "./mutant.ts";

export const BACKUP_MUTANTS: readonly Mutant[] = [
  mutant(
    "restore-uses-collection-ids-again",
    "src/replica/write/restore-executor.ts",
    "Math.max(revision + 1, position + 1, revisionAt(nowMs))",
    "revision + 1",
  ),
  mutant(
    "restore-leaves-out-writes-at-its-time",
    "src/backup/restore/moment.ts",
    "change.timeMs > lastMs",
    "change.timeMs >= lastMs",
  ),
  mutant(
    "archive-claims-times-that-a-group-has-not-reached",
    "src/backup/take/pending-changes.ts",
    "return Math.min(...[...this.#groups.values()]",
    "return Math.max(...[...this.#groups.values()]",
  ),
  mutant(
    "archive-uses-the-time-of-the-entry",
    "src/backup/take/pending-changes.ts",
    "timeMs: record.commitMs ?? timeMs",
    "timeMs",
  ),
  mutant(
    "archive-ignores-locks",
    "src/replica/feed/change-feed.ts",
    "locks.held?.sinceMs ?? Number.POSITIVE_INFINITY",
    "Number.POSITIVE_INFINITY",
  ),
  mutant(
    "lagging-archive-ignores-released-locks",
    "src/replica/feed/change-feed.ts",
    "(locksChangedMs ?? -1) >= page.timeMs",
    "false",
  ),
  mutant(
    "commit-ignores-the-times-of-locks",
    "src/coordinator/fetcher.ts",
    "this.timeMs = Math.max(this.timeMs, response.uint());",
    "response.uint();",
  ),
  mutant("finish-keeps-the-log-time", "src/replica/write/group-write.ts", "? write.commitMs :", "? 0 :"),
  mutant(
    "backup-does-not-wait-for-its-archive",
    "src/backup/take/target.ts",
    "if (data.groups.length > 1) await archiver.reach(earliestTimeOf(data));",
    "",
  ),
];
