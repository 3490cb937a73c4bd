import { basename } from "node:path";
import { THIS_PROGRAM } from "../../../protocol/feature-level.ts";
import { FlotillaError } from "../../client/errors.ts";
import { type Job, JobError } from "../../migration/job.ts";
import { hasMoments } from "../../migration/moment.ts";
import {
  type Backup,
  backupDirectories,
  backupNames,
  backupOf,
  earliestTimeOf,
  isFollowed,
  missingFileOf,
  nextBackupName,
  openIfReadable,
  timeOfName,
} from "../format/backups.ts";
import { BlockFiles } from "../format/block-file.ts";
import { readJson, writeJson } from "../format/json-file.ts";
import {
  ARCHIVE_FILE,
  type Archive,
  archiveSchema,
  MANIFEST_FILE,
  type Manifest,
} from "../format/manifest.ts";
import { verifyBackup } from "../format/verify.ts";
import { type BackupStore, damaged, isDamage } from "../store/store.ts";
import { beginReading } from "../verify-all.ts";
import { Archiver, type Pace } from "./archiver.ts";
import type { ClusterSource } from "./cluster-source.ts";
import { type SavedData, saveInTurn, saveMoment } from "./save-data.ts";

export interface Followed {
  readonly backup: Backup;
  readonly archiver: Archiver;
}

interface Entry {
  readonly directory: BackupStore;
  readonly backup: Backup | "incomplete" | "unreadable";
}

/** An archive that ended less than this before a snapshot may still be running. */
const ARCHIVE_LAG_MS = 3_600_000;
/** An incomplete backup that began less than this before the newest complete one may still be running. */
const OVERLAP_MS = 24 * 3_600_000;
/**
 * Below feature level 10, the nodes cannot fix a moment. A backup without `--follow` then has an archive,
 * which ends as soon as all groups have reached the time of the last snapshot.
 */
const ONE_MOMENT: Pace = { intervalMs: 60_000, pollMs: 250 };

/** The directory or bucket that holds the backups of one cluster. */
export class Target {
  readonly #job: Job;
  readonly #store: BackupStore;
  readonly #source: ClusterSource;
  /** The ids of complete backups that are known to be taken without `--follow`. */
  readonly #withoutArchive = new Set<string>();

  private constructor(job: Job, store: BackupStore, source: ClusterSource) {
    this.#job = job;
    this.#store = store;
    this.#source = source;
  }

  /**
   * Refuses the backups of another cluster: after a disaster, a scheduled job would hide them behind those of
   * an empty one.
   */
  static async open(job: Job, store: BackupStore, source: ClusterSource): Promise<Target> {
    const target = new Target(job, store, source);
    for (const { backup, directory } of await target.#entries()) {
      if (directory === store)
        throw new JobError(
          "BAD_LOCATION",
          `${store.location} is a backup itself; name the directory above it`,
        );
      if (typeof backup === "string" || backup.manifest.clusterId === source.clusterId) continue;
      throw new JobError(
        "OTHER_CLUSTER",
        `${store.location} holds backups of cluster ${backup.manifest.clusterId}, but this is cluster ${source.clusterId}; choose another target`,
      );
    }
    return target;
  }

  /** The complete backups, the newest first. */
  async backups(): Promise<readonly Backup[]> {
    return (await this.#entries()).flatMap(({ backup }) => (typeof backup === "string" ? [] : [backup]));
  }

  /** The complete backups of `--follow` that began after the one with this id. */
  async archivesAfter(id: string): Promise<readonly Backup[]> {
    const found: Backup[] = [];
    for (const name of backupNames(await this.#store.list())) {
      if (name <= id || this.#withoutArchive.has(name)) continue;
      const backup = await openIfReadable(this.#store.child(name));
      if (typeof backup === "string") continue;
      if (!isFollowed(backup)) this.#withoutArchive.add(name);
      else found.push(backup);
    }
    return found;
  }

  /** Takes a backup of one moment. A failure leaves nothing of it. */
  async take(): Promise<Backup> {
    if (!(await hasMoments(this.#job, this.#source.runner)))
      return (await this.takeWithArchive(ONE_MOMENT)).backup;
    const files = await this.#newFiles();
    try {
      return await this.#complete(files, await saveMoment(this.#job, this.#source, files));
    } catch (error) {
      await this.#discard(files);
      throw error;
    }
  }

  /**
   * Takes a backup whose archive begins before the snapshots, because saving those may take longer than the
   * nodes keep their logs. A failure leaves nothing of it. `check` may throw to discard it just before it is
   * complete.
   */
  async takeWithArchive(pace: Pace, check?: () => void): Promise<Followed> {
    const [job, source, files] = [this.#job, this.#source, await this.#newFiles()];
    let archiver: Archiver | undefined;
    try {
      const { history } = await source.current();
      const empty = {
        id: files.backupId,
        writer: 0,
        segments: 0,
        bytes: 0,
        checksum: "",
        untilMs: 0,
        history,
      };
      archiver = await Archiver.start(
        job,
        source,
        files,
        { ...empty, positions: await source.positions() },
        pace,
      );
      const data = await saveInTurn(job, source, files);
      // A recovery reuses log indexes, so the archived changes would not fit the snapshots.
      if ((await source.current()).history !== history)
        throw new FlotillaError(
          "UNAVAILABLE",
          "the cluster was recovered or restored during the snapshot",
          "notDone",
        );
      if (data.groups.length > 1) await archiver.reach(earliestTimeOf(data));
      const isOneMoment = pace === ONE_MOMENT;
      if (isOneMoment) await archiver.stop(0);
      check?.();
      const backup = await this.#complete(
        files,
        { ...data, ...(isOneMoment && { isOneMoment }) },
        archiver.archive,
      );
      return { backup, archiver };
    } catch (error) {
      await archiver?.stop(0);
      await this.#discard(files);
      throw error;
    }
  }

  /** The files of a new backup. Nothing is written yet. */
  async #newFiles(): Promise<BlockFiles> {
    const { clock, random } = this.#job.env;
    const id = await nextBackupName(this.#store, Math.floor(clock.wallMs()), random.below(2 ** 16));
    return new BlockFiles(this.#store.child(id), id);
  }

  async #complete(
    files: BlockFiles,
    data: SavedData & Pick<Manifest, "isOneMoment">,
    archive?: Archive,
  ): Promise<Backup> {
    const { clusterId, shards } = this.#source;
    const manifest: Manifest = {
      id: files.backupId,
      version: THIS_PROGRAM.version,
      clusterId,
      shards,
      hasArchive: archive !== undefined,
      ...data,
    };
    const backup = backupOf(files, manifest, archive);
    const missing = await missingFileOf(backup);
    if (missing !== undefined)
      throw damaged(files.store, missing, "was deleted meanwhile, perhaps by another run with --keep");
    await writeJson(files.store, MANIFEST_FILE, manifest);
    await this.#source.recordBackup(backup.untilMs);
    return backup;
  }

  /** Frees the space of a backup that has failed. */
  async #discard({ store }: BlockFiles): Promise<void> {
    await remove(store).catch((error: Error) => this.#job.warn(`warning: ${error.message}`));
  }

  /**
   * Deletes what is older than the newest `keep` backups that have all their files, and returns the
   * locations. Spares a backup whose archive may cover later times than these, and one that cannot be read.
   * `followed`: the id of the backup that this process is continuing, which will cover later times than all
   * older ones. Throws `JobError`, and deletes nothing, if the content of the newest backup is damaged.
   */
  async prune(keep: number, followed?: string): Promise<readonly string[]> {
    const deleted: string[] = [];
    const kept: Backup[] = [];
    let isBeforeFollowed = false;
    for (const entry of await this.#entries()) {
      const { backup, directory } = entry;
      const isOwn = typeof backup !== "string" && backup.manifest.id === followed;
      if (kept.length < keep) {
        if (typeof backup !== "string" && (await missingFileOf(backup)) === undefined) kept.push(backup);
      } else if (
        backup !== "unreadable" &&
        !isOwn &&
        (isBeforeFollowed || (await isSuperseded(entry, kept)))
      ) {
        if (deleted.length === 0) await this.#verify(kept[0]!);
        await remove(directory);
        deleted.push(directory.location);
      }
      isBeforeFollowed ||= isOwn;
    }
    return deleted;
  }

  async #verify(backup: Backup): Promise<void> {
    try {
      await verifyBackup(backup, beginReading(this.#job, backup));
    } catch (cause) {
      if (!isDamage(cause)) throw cause;
      throw new JobError(cause.code, `${cause.message}; no older backup was deleted`, { cause });
    } finally {
      this.#job.progress.end();
    }
  }

  async #entries(): Promise<readonly Entry[]> {
    const entries: Entry[] = [];
    for (const directory of await backupDirectories(this.#store))
      entries.push({ directory, backup: await openIfReadable(directory) });
    return entries;
  }
}

/** An incomplete backup with an archive may be that of a `--follow` that is still saving its snapshot. */
async function isSuperseded({ backup, directory }: Entry, kept: readonly Backup[]): Promise<boolean> {
  if (typeof backup !== "string" && !isFollowed(backup)) return true;
  const beganMs = timeOfName(basename(directory.location));
  if (backup === "incomplete" && beganMs + OVERLAP_MS > timeOfName(kept[0]!.manifest.id)) return false;
  const archive = typeof backup === "string" ? await archiveIn(directory) : backup.archive;
  if (archive === undefined) return true;
  const activeMs = Math.max(archive.untilMs, typeof backup === "string" ? beganMs : backup.untilMs);
  return (
    activeMs + ARCHIVE_LAG_MS <= kept.at(-1)!.fromMs ||
    kept.some((other) => isFollowed(other) && other.untilMs >= activeMs)
  );
}

async function archiveIn(directory: BackupStore): Promise<Archive | undefined> {
  try {
    return await readJson(directory, ARCHIVE_FILE, archiveSchema);
  } catch (error) {
    if (!isDamage(error)) throw error;
    return undefined;
  }
}

/** The manifest goes first, so that an interruption leaves an incomplete backup and not a damaged one. */
async function remove(directory: BackupStore): Promise<void> {
  await directory.remove(MANIFEST_FILE);
  await directory.removeAll();
}
