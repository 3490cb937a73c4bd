import { type Job, JobError } from "../migration/job.ts";
import {
  type Backup,
  backupDirectories,
  findBackup,
  formatTime,
  noBackupIn,
  openBackup,
  openIfReadable,
} from "./format/backups.ts";
import { needsArchive } from "./format/manifest.ts";
import { beforeDamage, type OnBytes } from "./format/reader.ts";
import { type BackupReport, verifyBackup } from "./format/verify.ts";
import { type BackupStore, isDamage } from "./store/store.ts";

export interface Verified {
  readonly backup: Backup;
  readonly report: BackupReport;
}

/** `intact`: what can be restored. Of a damaged backup, that is the part before the damage. */
export type Verdict = { readonly location: string } & (
  | { readonly state: "ok"; readonly intact: Verified }
  | { readonly state: "incomplete"; readonly intact?: undefined }
  | { readonly state: "damaged"; readonly problem: string; readonly intact: Verified | undefined }
);

/** Checks every backup in `source`, the oldest first. Throws `JobError` if none is complete. */
export async function verifyAll(job: Job, source: BackupStore): Promise<readonly Verdict[]> {
  const verdicts: Verdict[] = [];
  for (const directory of (await backupDirectories(source)).toReversed())
    verdicts.push(await verdictOn(job, directory));
  if (verdicts.every(({ state }) => state === "incomplete")) throw await noBackupIn(source);
  return verdicts;
}

/**
 * Like `findBackup`, but reads the backup, after `check` has accepted it. If it is damaged, an intact part or
 * another backup takes its place only if that covers `untilMs`.
 */
export async function findVerified(
  job: Job,
  source: BackupStore,
  untilMs: number | undefined,
  check: (backup: Backup) => Promise<void>,
): Promise<Verified> {
  try {
    const backup = await findBackup(source, untilMs);
    await check(backup);
    return await verified(job, backup);
  } catch (error) {
    if (!isDamage(error)) throw error;
    const best = await latestIntact(job, source, untilMs);
    if (best === undefined) throw error;
    if (untilMs === undefined || untilMs > best.backup.untilMs)
      throw new JobError(error.code, `${error.message}. ${adviceAfterDamage(best.backup)}`);
    job.warn(`${error.message}; the requested time is intact in ${best.backup.manifest.id}`);
    await check(best.backup);
    return best;
  }
}

/**
 * The intact backup or part that comes closest to `untilMs`. Reads only those that may be closer than the
 * best so far.
 */
async function latestIntact(
  job: Job,
  source: BackupStore,
  untilMs = Number.POSITIVE_INFINITY,
): Promise<Verified | undefined> {
  let best: Verified | undefined;
  const isCloser = (backup: Backup): boolean =>
    backup.fromMs <= untilMs && Math.min(backup.untilMs, untilMs) > (best?.backup.untilMs ?? 0);
  for (const directory of await backupDirectories(source)) {
    const backup = await openIfReadable(directory);
    if (typeof backup === "string" || !isCloser(backup)) continue;
    const { intact } = await verdictOn(job, directory);
    if (intact !== undefined && isCloser(intact.backup)) best = intact;
  }
  return best;
}

export function adviceAfterDamage({ manifest, untilMs }: Backup): string {
  return `To restore the latest intact state, from backup ${manifest.id}, use restore with --until ${formatTime(untilMs)}`;
}

async function verdictOn(job: Job, directory: BackupStore): Promise<Verdict> {
  const { location } = directory;
  let backup: Backup | undefined;
  try {
    backup = await openBackup(directory);
    if (backup === undefined) return { state: "incomplete", location };
    return { state: "ok", location, intact: await verified(job, backup) };
  } catch (error) {
    if (!isDamage(error)) throw error;
    const intact = backup?.archive && (await intactPart(job, backup));
    return { state: "damaged", location, problem: error.message, intact };
  }
}

async function intactPart(job: Job, backup: Backup): Promise<Verified | undefined> {
  try {
    const part = await beforeDamage(backup, beginReading(job, backup));
    if (needsArchive(part.manifest) && part.archive!.untilMs < part.fromMs) return undefined;
    return await verified(job, part);
  } catch (error) {
    if (!isDamage(error)) throw error;
    return undefined;
  }
}

async function verified(job: Job, backup: Backup): Promise<Verified> {
  return { backup, report: await verifyBackup(backup, beginReading(job, backup)) };
}

export function beginReading(
  { progress, signal }: Job,
  backup: Backup,
  phase = `verifying ${backup.manifest.id}`,
): OnBytes {
  progress.begin(phase, "bytes", backup.bytes);
  return (bytes) => {
    signal.throwIfAborted();
    progress.advance(bytes);
  };
}
