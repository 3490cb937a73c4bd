/**
 * Finds the backups in a target. Each has its own subdirectory, so that a new backup never touches an earlier
 * one.
 */
import { JobError } from "../../migration/job.ts";
import { type BackupStore, damaged, isStoreFailure } from "../store/store.ts";
import { BlockFiles } from "./block-file.ts";
import { readJson } from "./json-file.ts";
import {
  ARCHIVE_FILE,
  type Archive,
  archiveSchema,
  MANIFEST_FILE,
  type Manifest,
  manifestSchema,
  needsArchive,
  segmentName,
} from "./manifest.ts";

/** A complete backup, as its JSON files described it when they were read. */
export interface Backup {
  readonly files: BlockFiles;
  readonly manifest: Manifest;
  readonly archive: Archive | undefined;
  /** The first and the last log time to which it can be restored. They are equal without `--follow`. */
  readonly fromMs: number;
  readonly untilMs: number;
  /** The size of its data files. */
  readonly bytes: number;
}

/** The names sort by the time at which the backups began. */
const BACKUP_NAME = /^\d{8}T\d{6}\.\d{3}Z-[0-9a-f]{4}$/;

/**
 * A name that sorts after those in `target`, even if a clock was ahead when they were given. `random`: 16
 * bits, which keep apart backups that begin at the same time.
 */
export async function nextBackupName(target: BackupStore, wallMs: number, random: number): Promise<string> {
  const newestMs = timeOfName(backupNames(await target.list())[0] ?? "");
  const time = formatTime(Math.max(wallMs, newestMs + 1));
  return `${time.replaceAll(/[-:]/g, "")}-${random.toString(16).padStart(4, "0")}`;
}

/** When the backup with this name began; 0 for any other text. */
export function timeOfName(name: string): number {
  return Date.parse(name.replace(/^(....)(..)(..T..)(..)(.*Z).*/, "$1-$2-$3:$4:$5")) || 0;
}

/** The form in which `--until` takes a time. */
export function formatTime(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

/**
 * The directories of all backups, complete or not, the newest first. `source` may be one such directory
 * itself.
 */
export async function backupDirectories(source: BackupStore): Promise<readonly BackupStore[]> {
  const names = await source.list();
  if (names.includes(MANIFEST_FILE)) return [source];
  return backupNames(names).map((name) => source.child(name));
}

/** The newest first. */
export function backupNames(names: readonly string[]): readonly string[] {
  return names
    .filter((name) => BACKUP_NAME.test(name))
    .sort()
    .reverse();
}

/**
 * The complete backup that covers the latest time, or the newest that covers `untilMs`. Throws `JobError`,
 * also if a newer one is unreadable.
 */
export async function findBackup(source: BackupStore, untilMs?: number): Promise<Backup> {
  const covered: string[] = [];
  const directories = await backupDirectories(source);
  for (const [at, directory] of directories.entries()) {
    const backup = await openBackup(directory);
    if (backup === undefined) continue;
    if (untilMs === undefined) return latestOf(backup, directories.slice(at + 1));
    if (backup.fromMs <= untilMs && untilMs <= backup.untilMs) return backup;
    covered.unshift(`${formatCoverage(backup)} (${backup.manifest.id})`);
  }
  if (covered.length === 0) throw await noBackupIn(source);
  throw new JobError(
    "NO_BACKUP",
    `no backup in ${source.location} covers ${formatTime(untilMs!)}; it has ${covered.join(", ")}`,
  );
}

/** The archive of an older backup may have continued beyond all that the newer ones cover. */
async function latestOf(newest: Backup, older: readonly BackupStore[]): Promise<Backup> {
  let latest = newest;
  for (const directory of older) {
    const backup = await openIfReadable(directory);
    if (typeof backup !== "string" && backup.archive !== undefined && backup.untilMs > latest.untilMs)
      latest = backup;
  }
  return latest;
}

/** The earliest other archive that continues beyond the end of `backup`. */
export async function successorOf(source: BackupStore, backup: Backup): Promise<Backup | undefined> {
  for (const directory of (await backupDirectories(source)).toReversed()) {
    const other = await openIfReadable(directory);
    if (typeof other === "string" || !isFollowed(other)) continue;
    if (other.fromMs > backup.fromMs && other.untilMs > backup.untilMs) return other;
  }
  return undefined;
}

export async function noBackupIn(source: BackupStore): Promise<JobError> {
  const isEmpty = (await source.list()).length === 0;
  const finding = isEmpty ? "it does not exist or is empty" : `no ${MANIFEST_FILE} was found`;
  return new JobError("NO_BACKUP", `${source.location} has no complete backup: ${finding}`);
}

export function formatCoverage({ fromMs, untilMs }: Pick<Backup, "fromMs" | "untilMs">): string {
  return fromMs === untilMs ? formatTime(fromMs) : `${formatTime(fromMs)} to ${formatTime(untilMs)}`;
}

/** `undefined`: the backup is incomplete. Throws `JobError`. */
export async function openBackup(directory: BackupStore): Promise<Backup | undefined> {
  const manifest = await readJson(directory, MANIFEST_FILE, manifestSchema);
  if (manifest === undefined) return undefined;
  const { groups, hasArchive, id, shards } = manifest;
  const isCovered = groups.every((group, at) => group.shards.first === (groups[at - 1]?.shards.end ?? 0));
  if (!isCovered || groups.at(-1)?.shards.end !== shards)
    throw damaged(directory, MANIFEST_FILE, "does not list every shard once");
  const archive = hasArchive ? await readJson(directory, ARCHIVE_FILE, archiveSchema) : undefined;
  if (hasArchive && archive?.id !== id)
    throw damaged(
      directory,
      ARCHIVE_FILE,
      archive === undefined ? "is missing" : "belongs to another backup",
    );
  return backupOf(new BlockFiles(directory, id), manifest, archive);
}

/** Throws `JobError` only if the store fails. */
export async function openIfReadable(directory: BackupStore): Promise<Backup | "incomplete" | "unreadable"> {
  try {
    return (await openBackup(directory)) ?? "incomplete";
  } catch (error) {
    if (!(error instanceof JobError) || isStoreFailure(error)) throw error;
    return "unreadable";
  }
}

/** The name of a data file that the backup lacks. This reads none of them. */
export async function missingFileOf({ archive, files, manifest }: Backup): Promise<string | undefined> {
  const present = new Set(await files.store.list());
  return [
    ...[...manifest.groups, ...manifest.leaderless].map(({ file }) => file.name),
    ...Array.from({ length: archive?.segments ?? 0 }, (_, at) => segmentName(at + 1)),
  ].find((name) => !present.has(name));
}

export function backupOf(files: BlockFiles, manifest: Manifest, archive: Archive | undefined): Backup {
  const { groups, leaderless } = manifest;
  const fromMs = earliestTimeOf(manifest);
  const untilMs = manifest.isOneMoment ? fromMs : Math.max(fromMs, archive?.untilMs ?? 0);
  const bytes = [...groups, ...leaderless].reduce((sum, { file }) => sum + file.bytes, archive?.bytes ?? 0);
  return { files, manifest, archive, fromMs, untilMs, bytes };
}

/** The first log time to which the snapshots can be restored. */
export function earliestTimeOf(saved: Pick<Manifest, "groups">): number {
  // A restore may end just before its time, and must still complete every transaction of which a snapshot has
  // a part.
  const gapMs = needsArchive(saved) ? 1 : 0;
  return Math.max(...saved.groups.map(({ clockMs, logTimeMs }) => Math.max(clockMs, logTimeMs + gapMs)));
}

/** Whether the backup was taken with `--follow`. */
export function isFollowed({ manifest }: Backup): boolean {
  return manifest.hasArchive && !manifest.isOneMoment;
}

/**
 * The log time after which a restore must leave the archived writes out, because they may hold only a part of
 * a transaction.
 */
export function wholeUntilMs({ manifest, archive, fromMs }: Backup): number {
  if (manifest.isOneMoment) return fromMs;
  return archive !== undefined && (archive.commitMs ?? 0) > archive.untilMs
    ? archive.untilMs
    : Number.POSITIVE_INFINITY;
}
