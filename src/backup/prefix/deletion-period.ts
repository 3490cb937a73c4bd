/**
 * Finds the part of the period of `--since` that one run covers. A run reads one backup, and one keyspace: a
 * keyspace that is dropped and created again has another id, and may have other settings.
 */
import { type Job, JobError } from "../../migration/job.ts";
import { formatTime, successorOf } from "../format/backups.ts";
import { catalogUntil } from "../restore/moment.ts";
import type { BackupStore } from "../store/store.ts";
import type { Verified } from "../verify-all.ts";

export interface DeletionPeriod {
  readonly sinceMs: number;
  /** The time of the keyspace's drop, or else the requested end, which may be infinite. */
  readonly lastMs: number;
  /** Whether a drop ends the period, and so deletes all remaining keys. */
  readonly isDropped: boolean;
}

/** Reports the later deletions that need another run. Throws `JobError`. */
export async function deletionPeriod(
  job: Job,
  source: BackupStore,
  verified: Verified,
  keyspace: string,
  sinceMs: number,
  untilMs: number | undefined,
): Promise<DeletionPeriod> {
  const { backup, report } = verified;
  const [id, end] = [backup.manifest.id, formatTime(backup.untilMs)];
  if (untilMs !== undefined && untilMs > backup.untilMs)
    throw new JobError(
      "BAD_INPUT",
      `the backup ${id}, which covers the time of --since, ends at ${end}. Choose an earlier --until, or omit it`,
    );
  const endMs = untilMs ?? Number.POSITIVE_INFINITY;
  const [dropMs, nextDropMs] = report.events
    .filter(({ kind, keyspaces }) => kind === "drop" && keyspaces.includes(keyspace))
    .map(({ timeMs }) => timeMs)
    .filter((timeMs) => sinceMs <= timeMs && timeMs < endMs);
  const { live } = catalogUntil(verified, nextDropMs ?? endMs).keyspaces;
  // A second run over the same deletions would revive restored keys that were popped or renamed since.
  const repeat = (nextMs: number): string =>
    `for later deletions, repeat the command with --since ${formatTime(nextMs)}`;
  const omit = (reason: string): void => job.omissions.add("unchecked", { keyspace }, reason);
  if (dropMs !== undefined && live.some(({ name }) => name === keyspace)) {
    omit(`it was dropped and created again; ${repeat(dropMs + 1)}`);
  } else if (untilMs === undefined) {
    const nextMs = (await successorOf(source, backup))?.fromMs;
    const ending = `the backup ${id} ends at ${end}; ${repeat(backup.untilMs + 1)}`;
    // The end of the newest backup is the end of what any restore can know.
    if (nextMs === undefined) job.warn(ending);
    else if (nextMs <= backup.untilMs + 1) omit(ending);
    else
      omit(
        `the archive has a gap from ${end} to ${formatTime(nextMs)}. For keys deleted in it, use --until ${end} instead of --since; ${repeat(nextMs)}`,
      );
  }
  return { sinceMs, lastMs: dropMs ?? endMs, isDropped: dropMs !== undefined };
}
