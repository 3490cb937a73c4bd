/**
 * Puts the keys with one prefix back into a cluster that is in use. The command replays them into a temporary
 * file, and compares them with the live keys. It imports those that differ twice: as a dry run for the
 * preview, and then for real. A second comparison finds what clients have changed meanwhile.
 * `docs/internals/decisions/moving-data.md#restore` has the reasons.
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
import { keyRunnerOf } from "../../migration/key-runner.ts";
import { retrying } from "../../migration/retries.ts";
import { withoutEffect } from "../restore/restore.ts";
import type { BackupStore } from "../store/store.ts";
import { type Differences, findDifferences } from "./differences.ts";
import { deleteUnchanged, listRevisions } from "./extra-keys.ts";
import { type Eviction, evictionText, Growth } from "./growth.ts";
import { KeyTable } from "./key-table.ts";
import { findSavedKeys, type KeyChoice, liveKeyspace, type SavedKeys } from "./saved-keys.ts";
import { ScratchFile, withScratchAdvice } from "./scratch-file.ts";

export interface PrefixOptions extends KeyChoice {
  /** Whether to go on. It is called only if there are keys to write or to delete. */
  confirm(preview: Preview, toDelete: Iterable<Uint8Array>): boolean | Promise<boolean>;
}

export interface Preview {
  /** The id of the backup, and the time of the keys. */
  readonly backup: string;
  readonly untilMs: number;
  /** The keys that the cluster lacks. */
  readonly create: number;
  /** The existing keys that differ from the backup or cannot be read, and the first of them. */
  readonly replace: number;
  readonly differentKeys: readonly Uint8Array[];
  /** Why some or all existing keys cannot be read. */
  readonly failure: string | undefined;
  /** The existing keys that need no write. With `isOnlyMissing`, these are all existing keys. */
  readonly kept: number;
  /** With `sinceMs`, the first kept keys that differ from their deleted values. */
  readonly keptKeys: readonly Uint8Array[];
  /** Without `isOnlyMissing`, the live keys that the backup lacks, and the first of them. */
  readonly extra: number;
  readonly extraKeys: readonly Uint8Array[];
  readonly eviction: Eviction | undefined;
  /** The keys that are left out because their deadline has passed. */
  readonly expired: number;
}

export interface PrefixResult extends Preview {
  /** `undefined`: there was nothing to do, or `confirm` has declined. */
  readonly written: number | undefined;
  readonly deleted: number;
}

const SAMPLE_KEYS = 5;
const LISTED_KEYS_MAX = 1000;
const PAGE_KEYS = 1024;

/** Throws `JobError` or `FlotillaError`. */
export async function restorePrefix(
  source: BackupStore,
  client: Client,
  job: Job,
  options: PrefixOptions,
): Promise<PrefixResult> {
  using file = new ScratchFile();
  const unchanged = (cause: unknown): never => {
    throw withoutEffect(withScratchAdvice(cause));
  };
  const saved = await findSavedKeys(source, client, job, options, file).catch(unchanged);
  const restore = new PrefixRestore(job, client, options, saved, file);
  const preview = await restore.plan().catch(unchanged);
  job.progress.end();
  return await restore.finish(preview).catch((cause: unknown) => {
    throw withScratchAdvice(cause);
  });
}

class PrefixRestore {
  readonly #job: Job;
  readonly #client: Client;
  readonly #options: PrefixOptions;
  readonly #saved: SavedKeys;
  readonly #file: ScratchFile;
  readonly #toWrite: KeyTable;
  /** With the revisions at which the keys were listed. */
  readonly #toDelete: KeyTable;
  readonly #keptKeys: Uint8Array[] = [];
  /** The keys whose deletion has failed. */
  readonly #undeletable: KeyTable;
  /**
   * The first comparison. Written keys leave `differing`, so those that remain were refused or have expired.
   */
  #before: Differences | undefined;
  #live: Keyspace | undefined;

  constructor(job: Job, client: Client, options: PrefixOptions, saved: SavedKeys, file: ScratchFile) {
    this.#job = job;
    this.#client = client;
    this.#options = options;
    this.#saved = saved;
    this.#file = file;
    this.#toWrite = new KeyTable(file);
    this.#toDelete = new KeyTable(file);
    this.#undeletable = new KeyTable(file);
  }

  /** Everything that comes before the first write. */
  async plan(): Promise<Preview> {
    const job = this.#job;
    const { keyspace: name, sinceMs, isOnlyMissing, deletesExtra } = this.#options;
    // Existing keys are expected to differ from an old backup. Keys that were deleted should not exist at
    // all.
    if (!isOnlyMissing || sinceMs !== undefined) this.#before = await this.#compare();
    else this.#live = await liveKeyspace(job, this.#client, name);
    const before = this.#before;
    const growth = new Growth();
    const differentKeys: Uint8Array[] = [];
    const tally = new ImportTally(job, (item, isMissing) => {
      growth.add(item, isMissing);
      if (isMissing || !isOnlyMissing) this.#toWrite.set(item.key);
      else if (sinceMs !== undefined) this.#reportKept(item.key);
      if (!isMissing && !isOnlyMissing && differentKeys.length < SAMPLE_KEYS) differentKeys.push(item.key);
    });
    job.progress.begin("planning", "keys", before?.differing.size);
    await this.#import(before?.differing, true, tally);
    const replace = isOnlyMissing ? 0 : tally.existing;
    const eviction = await growth.eviction(job, this.#client, {
      name,
      live: this.#live,
      replaces: replace > 0,
    });
    if (isOnlyMissing && eviction?.neededBytes !== undefined)
      throw new JobError(
        "KEYSPACE_FULL",
        `--only-missing must leave existing keys alone, but ${evictionText(name, eviction)}`,
      );
    if (deletesExtra)
      await listRevisions(
        job,
        keyRunnerOf(this.#client, this.#live),
        before!.extra,
        this.#toDelete,
        this.#cannotDelete,
      );
    const extra = isOnlyMissing || deletesExtra ? this.#toDelete : before!.extra;
    return {
      backup: this.#saved.backup,
      untilMs: this.#saved.untilMs,
      create: tally.written,
      replace,
      differentKeys,
      failure: before?.failure,
      kept: (before?.equal ?? 0) + tally.existing - replace,
      keptKeys: this.#keptKeys,
      extra: extra.size,
      extraKeys: [...extra.keys().take(LISTED_KEYS_MAX)],
      eviction,
      expired: (before?.expired ?? 0) + tally.expired,
    };
  }

  /** Asks, writes, and reports what still differs. */
  async finish(preview: Preview): Promise<PrefixResult> {
    const job = this.#job;
    const { confirm, sinceMs, isOnlyMissing, deletesExtra } = this.#options;
    const total = this.#toWrite.size;
    const hasWork = total + this.#toDelete.size > 0;
    if (!hasWork || !(await confirm(preview, this.#toDelete.keys()))) {
      // A saved key that has expired since the comparison may have left an extra key.
      const isOutdated = !isOnlyMissing && !hasWork && this.#before!.differing.size > 0;
      const last = isOutdated ? await this.#compare() : this.#before!;
      if (!isOnlyMissing) this.#reportRest(last, !hasWork || !deletesExtra);
      return { ...preview, written: undefined, deleted: 0 };
    }
    // The deletions come first, because they may make room below a size limit.
    const runner = keyRunnerOf(this.#client, this.#live);
    const deleted = await deleteUnchanged(job, runner, this.#toDelete, this.#cannotDelete);
    const created = new KeyTable(this.#file);
    const tally = new ImportTally(job, ({ key }, isWritten) =>
      isWritten ? this.#before?.differing.delete(key) : created.set(key),
    );
    job.progress.begin("restoring", "keys", total);
    await this.#import(this.#toWrite, false, tally).catch((cause: unknown) => {
      job.warn(
        `at least ${counted(tally.written, "key")} of ${total} had been restored when the command stopped`,
      );
      throw cause;
    });
    if (!isOnlyMissing) this.#reportRest(await this.#compare(), true);
    else if (sinceMs !== undefined && created.size > 0) {
      // A write that was repeated after a failover may have found its own key.
      const { differing } = await this.#compare();
      for (const key of created.keys()) if (differing.has(key)) this.#reportKept(key);
    }
    const [kept, expired] = [preview.kept + tally.existing, preview.expired + tally.expired];
    return { ...preview, kept, expired, written: tally.written, deleted };
  }

  async #compare(): Promise<Differences> {
    const job = this.#job;
    const { keyspace: name, prefix } = this.#options;
    const settings = await liveKeyspace(job, this.#client, name);
    this.#live = settings;
    const exists = settings !== undefined || name === DEFAULT_KEYSPACE;
    const client = exists ? await retrying(job, () => this.#client.keyspace(name)) : undefined;
    return findDifferences(job, client && { job, client, settings, prefix }, this.#saved, this.#file);
  }

  /** `keys`: `undefined` for all saved keys. A dry run replaces nothing, so it counts the existing keys. */
  #import(keys: KeyTable | undefined, isDryRun: boolean, tally: ImportTally): Promise<void> {
    const replaces = !isDryRun && !this.#options.isOnlyMissing;
    const settings = { keyspace: DEFAULT_KEYSPACE, replaces, isDryRun, isWithinLimits: true };
    return importItems(this.#job, this.#client, itemPagesOf(this.#job, this.#saved, keys), settings, tally);
  }

  readonly #cannotDelete = (key: Uint8Array, error: unknown): void => {
    this.#job.omissions.addError({ keyspace: this.#options.keyspace, key }, error);
    this.#undeletable.set(key);
  };

  #reportKept(key: Uint8Array): void {
    const reason = "it exists again, and lacks the content that it had when it was deleted";
    this.#job.omissions.add("existing", { keyspace: this.#options.keyspace, key }, reason);
    if (this.#keptKeys.length < LISTED_KEYS_MAX) this.#keptKeys.push(key);
  }

  /** Reports what the last comparison has found, unless an omission names the key already. */
  #reportRest({ differing, extra, failure }: Differences, listsExtra: boolean): void {
    const { omissions } = this.#job;
    const { keyspace, deletesExtra } = this.#options;
    const named = this.#before!.differing;
    if (failure !== undefined)
      omissions.add("unchecked", { keyspace }, `not all existing keys can be read: ${failure}`);
    else if (differing !== named)
      for (const key of differing.keys().filter((key) => !named.has(key)))
        omissions.add("inconsistent", { keyspace, key }, "it has changed during the restore");
    if (!listsExtra) return;
    const reason = deletesExtra
      ? "the backup lacks it, but it has changed since the listing"
      : "the backup lacks it; --delete-extra deletes it";
    for (const key of extra.keys())
      if (!this.#undeletable.has(key)) omissions.add("existing", { keyspace, key }, reason);
  }
}

/** Begins with the keyspace, so that the importer creates one that was dropped. */
async function* itemPagesOf(
  job: Job,
  saved: SavedKeys,
  keys: KeyTable | undefined,
): AsyncGenerator<ItemPage, void> {
  if (saved.settings !== undefined) yield [keyspaceItem(saved.settings)];
  if (keys?.size === 0) return;
  for await (const itemPage of saved.pages()) {
    const items = Iterator.from(itemPage);
    let isDone = false;
    // The importer gives the event loop a turn after each page, which may have none of the chosen keys.
    function* chosen(): Generator<KeyItem, void> {
      for (let count = 0; count < PAGE_KEYS; count++) {
        const { done, value: item } = items.next();
        isDone = done === true;
        if (done) return;
        if (keys?.has(item.key) === false) continue;
        yield item;
        job.progress.advance(1);
      }
    }
    while (!isDone) yield chosen();
  }
}

function keyspaceItem({ name, mode, colocated, redeliver, quorum }: Keyspace): KeyspaceItem {
  return { kind: "keyspace", name, options: { mode, colocated, redeliver, ...quorum } as KeyspaceOptions };
}
