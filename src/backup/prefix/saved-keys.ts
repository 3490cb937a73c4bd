/** Finds the backup for a restore of some keys, and replays those keys. */
import { isDatabase } from "../../../protocol/databases.ts";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import type { Client } from "../../client/cluster-client.ts";
import { bytes } from "../../health/figures.ts";
import type { KeyItem } from "../../migration/items.ts";
import { type Job, JobError } from "../../migration/job.ts";
import { retrying } from "../../migration/retries.ts";
import { shown } from "../../search/errors.ts";
import { formatTime } from "../format/backups.ts";
import type { Catalog } from "../format/catalog.ts";
import { catalogUntil, endOfChanges, reportLeaderless } from "../restore/moment.ts";
import { expectProtection } from "../restore/protection.ts";
import type { BackupStore } from "../store/store.ts";
import { findVerified, type Verified } from "../verify-all.ts";
import { deletionPeriod } from "./deletion-period.ts";
import { ReplayedKeys } from "./replayed-keys.ts";
import { leaderlessItems, replayedItems } from "./saved-items.ts";
import type { ScratchFile } from "./scratch-file.ts";

export interface KeyChoice {
  readonly keyspace: string;
  readonly prefix: Uint8Array;
  /** As in `RestoreOptions`. */
  readonly untilMs: number | undefined;
  /**
   * Restores the keys deleted from this time on, each as it was when it was deleted. `untilMs` then ends that
   * period.
   */
  readonly sinceMs?: number | undefined;
  /**
   * Leaves existing keys alone. Each write is conditional, so that includes a key that is created during the
   * restore.
   */
  readonly isOnlyMissing?: boolean;
  /** Deletes the keys that the backup lacks, unless a client writes them after they were listed. */
  readonly deletesExtra?: boolean;
  /** Allows another cluster that lacks the protection of the original. */
  readonly acceptsUnprotected?: boolean;
}

export interface SavedKeys {
  /** The id of the backup, and the time of the keys. */
  readonly backup: string;
  readonly untilMs: number;
  /** The settings of the keyspace; `undefined`: it is the default one, or a database that was never used. */
  readonly settings: Keyspace | undefined;
  /** Reads the keys again at each call. */
  pages(): Iterable<Iterable<KeyItem>> | AsyncIterable<Iterable<KeyItem>>;
}

/** Throws `JobError` or `FlotillaError`. */
export async function findSavedKeys(
  source: BackupStore,
  client: Client,
  job: Job,
  choice: KeyChoice,
  file: ScratchFile,
): Promise<SavedKeys> {
  const { keyspace: name, prefix, untilMs: wantedMs, sinceMs } = choice;
  const verified = await findVerified(job, source, sinceMs ?? wantedMs, async () => {});
  const { backup } = verified;
  const endMs = wantedMs ?? Number.POSITIVE_INFINITY;
  if (!choice.acceptsUnprotected)
    await expectProtection(client, catalogUntil(verified, endMs), backup.manifest.clusterId);
  const deleted =
    sinceMs === undefined ? undefined : await deletionPeriod(job, source, verified, name, sinceMs, wantedMs);
  const lastMs = deleted?.lastMs ?? endMs;
  const settings = savedKeyspace(verified, name, lastMs, deleted ? "--since" : "--until");
  const live = await liveKeyspace(job, client, name);
  expectModes(choice, settings, live);
  if (settings !== undefined && live === undefined)
    reportDropped(job, settings, catalogUntil(verified, lastMs));
  const others = [
    DEFAULT_KEYSPACE,
    ...catalogUntil(verified, endMs).keyspaces.live.map((other) => other.name),
  ].filter((other) => other !== name);
  if (prefix.length === 0 && others.length > 0)
    job.warn(
      `this covers only the keyspace ${name}; repeat the command with --keyspace for ${others.join(", ")}`,
    );
  const selection = { backup, end: endOfChanges(verified, endMs), keyspace: settings?.id, prefix, deleted };
  const found = { backup: backup.manifest.id, untilMs: wantedMs ?? backup.untilMs, settings };
  if (settings === undefined && name !== DEFAULT_KEYSPACE) return { ...found, pages: () => [] };
  if (settings?.mode === "quorum") {
    reportLeaderless(job, backup, name, found.untilMs);
    return { ...found, untilMs: backup.fromMs, pages: () => leaderlessItems(job, selection, name) };
  }
  const replayed = await ReplayedKeys.replay(job, file, selection);
  for (const { key, event, timeMs } of replayed.emptied())
    job.omissions.add(
      "skipped",
      { keyspace: name, key },
      `${event} removed its last element, which is not a deletion of the key. To bring it back, use --until ${formatTime(timeMs - 1)} instead of --only-missing --since`,
    );
  return { ...found, pages: () => [replayedItems(job, backup, replayed, name, sinceMs ?? found.untilMs)] };
}

/** `undefined` also for the default keyspace. */
export async function liveKeyspace(job: Job, client: Client, name: string): Promise<Keyspace | undefined> {
  return (await retrying(job, () => client.listKeyspaces())).find((other) => other.name === name);
}

/** Refuses the options that do not work in a leaderless keyspace. */
function expectModes(
  { keyspace: name, sinceMs, isOnlyMissing, deletesExtra }: KeyChoice,
  saved: Keyspace | undefined,
  live: Keyspace | undefined,
): void {
  if (isOnlyMissing && (live ?? saved)?.mode === "quorum") {
    throw new JobError(
      "BAD_INPUT",
      `--only-missing needs conditional writes, which the leaderless keyspace ${name} does not have, so it could overwrite a key that a client writes meanwhile. Without the option, the command shows which keys differ, and replaces them`,
    );
  }
  if (sinceMs !== undefined && saved?.mode === "quorum")
    throw new JobError(
      "BAD_INPUT",
      `the keyspace ${name} was leaderless, so its deletions are not archived. Use --until instead of --since`,
    );
  if (deletesExtra && (saved?.mode === "quorum" || live?.mode === "quorum"))
    throw new JobError(
      "BAD_INPUT",
      `--delete-extra does not work in the leaderless keyspace ${name}: a backup saves its keys at different moments, and it has no conditional deletions. Without the option, the command lists the keys that the backup lacks`,
    );
}

/** Reports what a keyspace lacks after the importer has created it again. */
function reportDropped({ omissions }: Job, { id, name, limit }: Keyspace, { indexes = [] }: Catalog): void {
  const subject = { keyspace: name, isPart: true };
  if (limit !== undefined)
    omissions.add("skipped", subject, `the size limit of ${bytes(limit.bytes)}; set it with keyspace change`);
  for (const index of indexes.filter(({ keyspace }) => keyspace === id))
    omissions.add("indexes", subject, `the search index ${shown(index.name)}; create it with FT.CREATE`);
}

/** See `SavedKeys.settings`. The error for a dropped keyspace advises a time for `option`. */
function savedKeyspace(
  verified: Verified,
  name: string,
  untilMs: number,
  option: string,
): Keyspace | undefined {
  if (name === DEFAULT_KEYSPACE) return undefined;
  const saved = catalogUntil(verified, untilMs).keyspaces.live.find((keyspace) => keyspace.name === name);
  if (saved !== undefined) return saved;
  const drop = verified.report.events.findLast(
    ({ kind, keyspaces, timeMs }) => kind === "drop" && keyspaces.includes(name) && timeMs < untilMs,
  );
  if (drop === undefined && isDatabase(name)) return undefined;
  const advice =
    drop === undefined
      ? ""
      : `; to restore it as it was before its drop, use ${option} ${formatTime(drop.timeMs)}`;
  const time = formatTime(Math.min(untilMs, verified.backup.untilMs));
  throw new JobError("NO_KEYSPACE", `the backup has no keyspace ${JSON.stringify(name)} at ${time}${advice}`);
}
