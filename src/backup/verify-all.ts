import { type Backup, backupDirectories, noBackupIn, openBackup } from "./format/backups.ts";
import { type BackupReport, verifyBackup } from "./format/verify.ts";
import { type Job, JobError } from "./job.ts";
import type { BackupStore } from "./store/store.ts";

export type Verdict =
  | {
      readonly state: "ok";
      readonly location: string;
      readonly backup: Backup;
      readonly report: BackupReport;
    }
  | { readonly state: "incomplete"; readonly location: string }
  | { readonly state: "damaged"; readonly location: string; readonly problem: string };

/** Checks every backup in `source`, the oldest first. Throws `JobError` if none is complete. */
export async function verifyAll(job: Job, source: BackupStore): Promise<readonly Verdict[]> {
  const verdicts: Verdict[] = [];
  for (const directory of (await backupDirectories(source)).toReversed())
    verdicts.push(await verdictOn(job, directory));
  if (verdicts.every(({ state }) => state === "incomplete")) throw noBackupIn(source);
  return verdicts;
}

async function verdictOn({ progress, signal }: Job, directory: BackupStore): Promise<Verdict> {
  const { location } = directory;
  try {
    const backup = await openBackup(directory);
    if (backup === undefined) return { state: "incomplete", location };
    progress.begin(`verifying ${backup.manifest.id}`, "bytes", backup.bytes);
    const report = await verifyBackup(backup, (bytes) => {
      signal.throwIfAborted();
      progress.advance(bytes);
    });
    return { state: "ok", location, backup, report };
  } catch (error) {
    if (!(error instanceof JobError && error.code === "DAMAGED")) throw error;
    return { state: "damaged", location, problem: error.message };
  }
}
