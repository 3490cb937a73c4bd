/**
 * `flotilla backup --follow`: a series of backups, each of which archives changes until the next one is
 * complete.
 */

import { type Job, JobError, waited } from "../../migration/job.ts";
import { isTransient } from "../../migration/moment.ts";
import {
  type Backup,
  backupOf,
  formatCoverage,
  formatTime,
  isFollowed,
  missingFileOf,
} from "../format/backups.ts";
import { isStoreFailure } from "../store/store.ts";
import { Archiver } from "./archiver.ts";
import type { ClusterSource } from "./cluster-source.ts";
import type { Followed, Target } from "./target.ts";

export interface FollowOptions {
  /** How often changes are written to the target. */
  readonly intervalMs: number;
  /** The age at which a backup is replaced by a new one, so that a restore need not replay more. */
  readonly snapshotEveryMs: number;
  readonly keep: number | undefined;
}

const CHECK_MS = 100;
/** Each record is a change of the cluster metadata. */
const RECORD_EVERY_MS = 60_000;

/**
 * Follows the cluster until the job's signal. Returns the last backup. Rejects if the signal comes before the
 * first one is complete.
 */
export async function follow(
  job: Job,
  source: ClusterSource,
  target: Target,
  options: FollowOptions,
): Promise<Backup> {
  const { clock } = job.env;
  let current = (await resume(job, source, target, options)) ?? (await begin(job, target, options));
  let failure: unknown;
  try {
    await prune(job, target, options, current);
    const successors = new Map<string, number>();
    for (let recordAtMs = 0, lookAtMs = 0; await waited(job, CHECK_MS, job.signal); ) {
      const { archiver, backup } = current;
      if (archiver.failure !== undefined && !archiver.hasGap) break;
      if (archiver.failure !== undefined || clock.wallMs() >= backup.fromMs + options.snapshotEveryMs) {
        current = await replace(job, target, options, current);
      } else if (clock.nowMs() >= recordAtMs && archiver.archive.untilMs > backup.untilMs) {
        recordAtMs = clock.nowMs() + RECORD_EVERY_MS;
        await source.recordBackup(archiver.archive.untilMs);
      } else if (clock.nowMs() >= lookAtMs) {
        await yieldToSuccessor(target, backup, successors);
        lookAtMs = clock.nowMs() + options.intervalMs;
      }
    }
  } catch (error) {
    if (!job.signal.aborted || error !== job.signal.reason) failure = error;
  }
  await current.archiver.stop(Math.floor(clock.wallMs()));
  failure ??= current.archiver.failure;
  const backup = latest(current);
  if (failure === undefined) return backup;
  if (!isStoreFailure(failure)) throw failure;
  throw new JobError(
    failure.code,
    `${failure.message}. The backup ${backup.manifest.id} covers ${formatCoverage(backup)}; when the target can be written, run the command again to continue it`,
    { cause: failure },
  );
}

/**
 * Throws if another process is following into a newer backup. That happens if it began before this backup was
 * complete, and so could not take it over. `seen`: how far the newer archives reached at the last call; only
 * one that has grown since is known to be running.
 */
async function yieldToSuccessor(target: Target, own: Backup, seen: Map<string, number>): Promise<void> {
  for (const { files, untilMs } of await target.archivesAfter(own.files.backupId)) {
    if (untilMs > (seen.get(files.backupId) ?? untilMs))
      throw new JobError(
        "REPLACED",
        `another process has taken over, and follows into ${files.store.location}`,
      );
    seen.set(files.backupId, untilMs);
  }
}

/** Continues the archive that covers the latest time. */
async function resume(
  job: Job,
  source: ClusterSource,
  target: Target,
  { intervalMs }: FollowOptions,
): Promise<Followed | undefined> {
  const [backup] = (await target.backups()).filter(isFollowed).sort((a, b) => b.untilMs - a.untilMs);
  if (backup === undefined) return undefined;
  const missing = await missingFileOf(backup);
  if (missing !== undefined) {
    job.warn(`warning: taking a new snapshot, because ${backup.files.store.location} lacks ${missing}`);
    return undefined;
  }
  const archiver = await Archiver.start(job, source, backup.files, undefined, { intervalMs });
  job.warn(`following into ${backup.files.store.location}, which covers ${formatCoverage(backup)}`);
  return { backup, archiver };
}

async function begin(
  job: Job,
  target: Target,
  { intervalMs }: FollowOptions,
  old?: Followed,
): Promise<Followed> {
  const followed = await target.takeWithArchive({ intervalMs }, () => {
    // The process that has taken over the old backup must not be displaced by this new one.
    const failure = old?.archiver.failure;
    if (failure instanceof JobError && failure.code === "REPLACED") throw failure;
  });
  const { files, fromMs } = followed.backup;
  job.warn(`following into ${files.store.location}, which covers the times from ${formatTime(fromMs)} on`);
  return followed;
}

/** Returns `old` if the cluster is unavailable for now. */
async function replace(job: Job, target: Target, options: FollowOptions, old: Followed): Promise<Followed> {
  if (old.archiver.failure !== undefined)
    job.warn(
      "taking a new snapshot: the nodes no longer have all changes since the archive's end (see --history-ms and --history-mib)",
    );
  let next: Followed;
  try {
    next = await begin(job, target, options, old);
  } catch (error) {
    if (!isTransient(error)) throw error;
    job.warn(`warning: cannot take a new snapshot yet: ${error.message}`);
    return old;
  }
  await old.archiver.stop(next.backup.fromMs);
  const { untilMs } = latest(old);
  if (untilMs < next.backup.fromMs)
    job.omissions.add(
      "skipped",
      {},
      `no backup covers the times between ${formatTime(untilMs)} and ${formatTime(next.backup.fromMs)}`,
    );
  await prune(job, target, options, next);
  return next;
}

/** A failure must not end the archive. */
async function prune(job: Job, target: Target, { keep }: FollowOptions, { backup }: Followed): Promise<void> {
  if (keep === undefined) return;
  try {
    for (const location of await target.prune(keep, backup.manifest.id)) job.warn(`deleted ${location}`);
  } catch (error) {
    if (!(error instanceof JobError)) throw error;
    job.warn(`warning: ${error.message}`);
  }
}

function latest({ archiver, backup }: Followed): Backup {
  return backupOf(backup.files, backup.manifest, archiver.archive);
}
