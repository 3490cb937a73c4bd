/** Bugs of backups and restores. */
import { type Mutant, mutant } from "./mutant.ts";

export const BACKUP_MUTANTS: readonly Mutant[] = [
  mutant(
    "restore-uses-collection-ids-again",
    "src/shard/write/restore-steps.ts",
    "Math.max(revision + 1, position + 1, revisionAt(nowMs))",
    "revision + 1",
  ),
  mutant(
    "restore-leaves-out-writes-at-its-time",
    "src/backup/restore/send-data.ts",
    "change.timeMs > lastMs",
    "change.timeMs >= lastMs",
  ),
  mutant(
    "archive-claims-times-that-a-group-has-not-reached",
    "src/backup/take/pending-changes.ts",
    "return Math.min(...[...this.#groups.values()]",
    "return Math.max(...[...this.#groups.values()]",
  ),
];
