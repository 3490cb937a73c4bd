/**
 * Puts the keys with one prefix back into a cluster that is in use. The command replays them into a temporary
 * file, and imports that twice: as a dry run for the preview, and then for real.
 * `docs/internals/decisions/restore.md` has the reasons.
 */

import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import type { Client } from "../../client/cluster-client.ts";
import type { KeyspaceOptions } from "../../client/options.ts";
import { counted } from "../../lib/counted.ts";
import { importItems } from "../../migration/import/import.ts";
import { ImportTally } from "../../migration/import/import-tally.ts";
import type { ItemPage } from "../../migration/import/source.ts";
import type { KeyItem, KeyspaceItem } from "../../migration/items.ts";
import { type Job, JobError } from "../../migration/job.ts";
import type { Refusals } from "../../migration/refusals.ts";
import { retrying } from "../../migration/retries.ts";
import { formatTime } from "../format/backups.ts";
import { catalogUntil, endOfChanges } from "../restore/moment.ts";
import { expectProtection } from "../restore/protection.ts";
import { withoutEffect } from "../restore/restore.ts";
import type { BackupStore } from "../store/store.ts";
import { findVerified, type Verified } from "../verify-all.ts";
import { deletionPeriod } from "./deletion-period.ts";
import { type Differences, findDifferences, NO_DIFFERENCES } from "./differences.ts";
import { type Eviction, evictionText, Growth } from "./growth.ts";
import { ReplayedKeys } from "./replayed-keys.ts";
import { leaderlessItems, replayedItems } from "./saved-items.ts";
import { ScratchFile, withScratchAdvice } from "./scratch-file.ts";

export interface PrefixOptions {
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
  /** Allows another cluster that lacks the protection of the original. */
  readonly acceptsUnprotected?: boolean;
  /** Whether to write the keys. It is called only if there are any. */
  confirm(preview: Preview): boolean | Promise<boolean>;
}

export interface Preview {
  /** The id of the backup, and the time of the keys. */
  readonly backup: string;
  readonly untilMs: number;
  /** The keys that the cluster lacks. Those that it has are either all replaced or all kept. */
  readonly create: number;
  readonly replace: number;
  readonly kept: number;
  /**
   * With `sinceMs`, the first kept keys. They exist again after their deletion, and lack their earlier
   * content unless a restore has created them.
   */
  readonly keptKeys: readonly Uint8Array[];
  /** Among the keys to replace. */
  readonly differences: Differences;
  readonly eviction: Eviction | undefined;
  /** The keys that are left out because their deadline has passed. */
  readonly expired: number;
  readonly refusals: Refusals;
}

export interface PrefixResult extends Preview {
  /** `undefined`: there were no keys, or `confirm` has declined. */
  readonly written: number | undefined;
}

const LISTED_KEYS_MAX = 1000;

type Keys = () => Iterable<Iterable<KeyItem>> | AsyncIterable<Iterable<KeyItem>>;
type Import = (isDryRun: boolean, tally: ImportTally) => Promise<void>;

/** Throws `JobError` or `FlotillaError`. */
export async function restorePrefix(
  source: BackupStore,
  client: Client,
  job: Job,
  options: PrefixOptions,
): Promise<PrefixResult> {
  using file = new ScratchFile();
  const { preview, run, items } = await prepare(source, client, job, options, file).catch(
    (cause: unknown) => {
      throw withoutEffect(withScratchAdvice(cause));
    },
  );
  job.progress.end();
  const total = preview.create + preview.replace;
  if (total === 0 || !(await options.confirm(preview))) return { ...preview, written: undefined };
  const keptKeys: Uint8Array[] = [];
  const tally = new ImportTally(job, (item, isMissing) => listIfKept(keptKeys, options, item, isMissing));
  job.progress.begin("restoring", "keys", items);
  await run(false, tally).catch((cause: unknown) => {
    job.warn(
      `at least ${counted(tally.written, "key")} of ${total} had been restored when the command stopped`,
    );
    throw withScratchAdvice(cause);
  });
  const { existing: kept, expired, refusals, written } = tally;
  return { ...preview, kept, keptKeys, expired, refusals, written };
}

function listIfKept(list: Uint8Array[], { sinceMs }: PrefixOptions, item: KeyItem, isMissing: boolean): void {
  if (sinceMs !== undefined && !isMissing && list.length < LISTED_KEYS_MAX) list.push(item.key);
}

/** Everything that comes before the first write. */
async function prepare(
  source: BackupStore,
  client: Client,
  job: Job,
  options: PrefixOptions,
  file: ScratchFile,
): Promise<{ readonly preview: Preview; readonly run: Import; readonly items: number }> {
  const { keyspace: name, prefix, untilMs: wantedMs, sinceMs, isOnlyMissing = false } = options;
  const verified = await findVerified(job, source, sinceMs ?? wantedMs, async () => {});
  const { backup } = verified;
  const endMs = wantedMs ?? Number.POSITIVE_INFINITY;
  if (!options.acceptsUnprotected)
    await expectProtection(client, catalogUntil(verified, endMs), backup.manifest.clusterId);
  const deleted =
    sinceMs === undefined ? undefined : await deletionPeriod(job, source, verified, name, sinceMs, wantedMs);
  const saved = savedKeyspace(verified, name, deleted?.lastMs ?? endMs, deleted ? "--since" : "--until");
  const live = (await retrying(job, () => client.listKeyspaces())).find((other) => other.name === name);
  if (isOnlyMissing && (live ?? saved)?.mode === "quorum") {
    throw new JobError(
      "BAD_INPUT",
      `--only-missing needs conditional writes, which the leaderless keyspace ${name} does not have, so it could overwrite a key that a client writes meanwhile. Without the option, the command shows which keys differ, and replaces them`,
    );
  }
  if (deleted !== undefined && saved?.mode === "quorum")
    throw new JobError(
      "BAD_INPUT",
      `the keyspace ${name} was leaderless, so its deletions are not archived. Use --until instead of --since`,
    );
  const others = [
    DEFAULT_KEYSPACE,
    ...catalogUntil(verified, endMs).keyspaces.live.map((other) => other.name),
  ].filter((other) => other !== name);
  if (prefix.length === 0 && others.length > 0)
    job.warn(
      `this covers only the keyspace ${name}; repeat the command with --keyspace for ${others.join(", ")}`,
    );
  const selection = { backup, end: endOfChanges(verified, endMs), keyspace: saved?.id, prefix, deleted };
  let untilMs = wantedMs ?? backup.untilMs;
  let keys: Keys;
  if (saved?.mode === "quorum") {
    if (untilMs > backup.fromMs)
      job.warn(`the keyspace ${name} is leaderless, so it is as old as the snapshot`);
    untilMs = backup.fromMs;
    keys = () => leaderlessItems(job, selection, name);
  } else {
    const replayed = await ReplayedKeys.replay(job, file, selection);
    keys = () => [replayedItems(job, backup, replayed, name, sinceMs ?? untilMs)];
  }
  const run: Import = (isDryRun, tally) => {
    // A dry run that replaces nothing counts the existing keys.
    const replaces = !isDryRun && !isOnlyMissing;
    const settings = { keyspace: DEFAULT_KEYSPACE, replaces, isDryRun, isWithinLimits: true };
    return importItems(job, client, itemPagesOf(job, saved, keys), settings, tally);
  };
  const growth = new Growth();
  const keptKeys: Uint8Array[] = [];
  const tally = new ImportTally(job, (item, isMissing) => {
    growth.add(item, isMissing);
    listIfKept(keptKeys, options, item, isMissing);
  });
  job.progress.begin("comparing", "keys");
  await run(true, tally);
  const { written: create, existing, expired, refusals } = tally;
  const [replace, kept] = isOnlyMissing ? [0, existing] : [existing, 0];
  let differences = NO_DIFFERENCES;
  if (replace > 0) {
    job.progress.begin("reading existing keys", "keys");
    const reading = { job, client: await client.keyspace(name), keyspace: name, settings: live, prefix };
    differences = await findDifferences(reading, keys(), replace, file.createMap());
  }
  const eviction = await growth.eviction(job, client, { name, live, replaces: differences.count > 0 });
  if (isOnlyMissing && eviction?.neededBytes !== undefined)
    throw new JobError(
      "KEYSPACE_FULL",
      `--only-missing must leave existing keys alone, but ${evictionText(name, eviction)}`,
    );
  const counts = { create, replace, kept, keptKeys, differences, eviction, expired };
  const items = create + existing + expired;
  return { preview: { backup: backup.manifest.id, untilMs, ...counts, refusals }, run, items };
}

/** Returns `undefined` for the default keyspace. The error for a dropped one advises a time for `option`. */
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
  const advice =
    drop === undefined
      ? ""
      : `; to restore it as it was before its drop, use ${option} ${formatTime(drop.timeMs)}`;
  const time = formatTime(Math.min(untilMs, verified.backup.untilMs));
  throw new JobError("NO_KEYSPACE", `the backup has no keyspace ${JSON.stringify(name)} at ${time}${advice}`);
}

/** Begins with the keyspace, so that the importer creates one that was dropped. */
async function* itemPagesOf(
  job: Job,
  saved: Keyspace | undefined,
  keys: Keys,
): AsyncGenerator<ItemPage, void> {
  if (saved !== undefined) yield [keyspaceItem(saved)];
  for await (const itemPage of keys()) yield withProgress(job, itemPage);
}

function keyspaceItem({ name, mode, colocated, redeliver, quorum }: Keyspace): KeyspaceItem {
  return { kind: "keyspace", name, options: { mode, colocated, redeliver, ...quorum } as KeyspaceOptions };
}

function* withProgress({ progress }: Job, items: Iterable<KeyItem>): Generator<KeyItem, void> {
  for (const item of items) {
    yield item;
    progress.advance(1);
  }
}
