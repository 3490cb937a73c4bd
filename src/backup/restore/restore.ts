/**
 * Fills an empty cluster from a backup. `docs/internals/decisions/moving-data.md#restore` explains the steps.
 */

import { FUNCTION_LEASE_MS } from "../../../protocol/client/function-libraries.ts";
import { LEVEL_10 } from "../../../protocol/feature-level.ts";
import type { RestoreCatalog } from "../../../protocol/messages.ts";
import { Client } from "../../client/cluster-client.ts";
import { FlotillaError, outcomeInWords } from "../../client/errors.ts";
import { type Job, JobError, pause } from "../../migration/job.ts";
import { DEFAULT_USER_NAME } from "../../security/user.ts";
import { restrictedDefault } from "../../security/user-facts.ts";
import { lineOf } from "../../security/user-text.ts";
import { type Backup, formatTime, isFollowed } from "../format/backups.ts";
import type { Catalog } from "../format/catalog.ts";
import { type BackupReport, formatEvent } from "../format/verify.ts";
import type { BackupStore } from "../store/store.ts";
import { beginReading, findVerified, type Verified } from "../verify-all.ts";
import { type ChangesEnd, catalogUntil, endOfChanges, reportLeaderless } from "./moment.ts";
import { MutationSender } from "./mutation-sender.ts";
import { expectProtection } from "./protection.ts";
import { SavedReceipts } from "./saved-receipts.ts";
import { sendChanges, sendReceipts, sendRecords, sendSnapshots, type Transfer } from "./send-data.ts";
import { RestoreTarget } from "./target.ts";

export interface RestoreOptions {
  /**
   * A log time. A flush or a drop at exactly this time is left out. Default: the latest time that a backup
   * covers.
   */
  readonly untilMs?: number | undefined;
  /** Also accepts a cluster that lacks the protection of the original. */
  readonly skipsUsers?: boolean;
  /** Asked after warnings, before anything is written. */
  readonly confirm?: (() => Promise<boolean>) | undefined;
}

export interface RestoreResult {
  /** The id of the backup. */
  readonly backup: string;
  /** The time of the restored state. */
  readonly untilMs: number;
  /** The keys of the snapshot and of leaderless keyspaces, and the archived writes that followed. */
  readonly keys: number;
  readonly writes: number;
  readonly keyspaces: number;
  readonly users: number;
  readonly libraries: number;
}

/**
 * Throws `JobError` or `FlotillaError`. Changes nothing unless the restored part of the backup is intact and
 * the cluster is empty.
 */
export async function restore(
  source: BackupStore,
  client: Client,
  job: Job,
  options: RestoreOptions = {},
): Promise<RestoreResult> {
  const { untilMs = Number.POSITIVE_INFINITY } = options;
  const target = new RestoreTarget(Client.runnerOf(client), job);
  const { backup, report, catalog, locksOut } = await prepare(source, client, target, job, options).catch(
    (cause: unknown) => {
      throw withoutEffect(cause);
    },
  );

  const onBytes = beginReading(job, backup, "restoring");
  const groups = await target.begin(catalog, report.revisionMax).catch((cause: unknown) => {
    throw cause instanceof FlotillaError && cause.code === "BAD_REQUEST" ? withoutEffect(cause) : cause;
  });
  const sender = new MutationSender(target, groups);
  const live = new Set([undefined, ...catalog.keyspaces.map(({ id }) => id)]);
  const counts = await fill(
    { backup, live, receipts: new SavedReceipts(), onBytes },
    target,
    sender,
    catalog,
    endOfChanges({ backup, report }, untilMs),
  ).catch((error: unknown) => {
    target.stop();
    throw unfinished(error);
  });
  await target.finish(catalog, locksOut).catch((error: unknown) => {
    throw unfinished(error);
  });
  // A node may use its former libraries and indexes until its lease ends.
  if (catalog.libraries.length > 0 || catalog.indexes !== undefined)
    await pause(job.env.clock, FUNCTION_LEASE_MS);
  return {
    backup: backup.manifest.id,
    untilMs: options.untilMs ?? backup.untilMs,
    ...counts,
    keyspaces: catalog.keyspaces.length,
    users: catalog.users.length,
    libraries: catalog.libraries.length,
  };
}

/**
 * Deletes what an interrupted restore wrote, and opens the cluster to clients. `false`: no restore was
 * running.
 */
export function abandonRestore(client: Client, job: Job): Promise<boolean> {
  return new RestoreTarget(Client.runnerOf(client), job).abandonAny();
}

/** Everything that comes before the first write. */
async function prepare(
  source: BackupStore,
  client: Client,
  target: RestoreTarget,
  job: Job,
  options: RestoreOptions,
): Promise<Verified & { readonly catalog: RestoreCatalog; readonly locksOut: boolean }> {
  const { untilMs = Number.POSITIVE_INFINITY, confirm } = options;
  const { backup, report } = await findVerified(job, source, options.untilMs, (found) =>
    target.check(catalogFor(found, found.manifest.catalog, options)),
  );
  job.progress.end();
  const { bulkBytesMax } = Client.runnerOf(client).limits;
  if (report.valueBytes > bulkBytesMax) {
    const needed = 2 * Math.ceil(report.valueBytes / 2 ** 20) + 1;
    throw new JobError(
      "TOO_LARGE",
      `the backup has a value of ${report.valueBytes} bytes, and the cluster allows ${bulkBytesMax}; raise --step-mib to ${needed} on all nodes`,
    );
  }
  if (report.hasTypesOfLevel10 && ((await client.topology()).featureLevel ?? 0) < LEVEL_10.level)
    throw new JobError(
      "BAD_REQUEST",
      `the backup has data types or features of streams that need Flotilla ${LEVEL_10.since} on all nodes; start every member of the cluster with that version`,
    );
  const saved = catalogUntil({ backup, report }, untilMs);
  if (!options.skipsUsers) await expectProtection(client, saved);
  reportOmissions(job, { backup, report }, saved, options.untilMs ?? backup.untilMs);
  if (!options.skipsUsers) await reportOwnUsers(job, client, saved);
  const warnings = await warningsAbout(client, backup, report, saved, untilMs);
  const closes = !options.skipsUsers && (await restrictsDefaultUser(client, saved));
  if (closes) {
    warnings.push(
      "the original's user default is off or restricted, and will be so here; clients must then log in as a restored user. To restore without the users, add --skip-users",
    );
  }
  for (const warning of warnings) job.warn(warning);
  if ((warnings.length > 0 || !job.omissions.areAccepted) && (await confirm?.()) === false)
    throw new JobError("DECLINED", "nothing was changed");
  const locksOut = closes && (await client.command(["ACL", "WHOAMI"])) === DEFAULT_USER_NAME;
  return { backup, report, catalog: catalogFor(backup, saved, options), locksOut };
}

async function restrictsDefaultUser(client: Client, { users }: Catalog): Promise<boolean> {
  if (restrictedDefault(users) === undefined) return false;
  return (await client.listUsers()).some((line) => line.startsWith(`user ${DEFAULT_USER_NAME} on nopass`));
}

async function fill(
  transfer: Transfer,
  target: RestoreTarget,
  sender: MutationSender,
  catalog: RestoreCatalog,
  end: ChangesEnd,
): Promise<Pick<RestoreResult, "keys" | "writes">> {
  const ids = await target.addKeyspaces(catalog);
  let keys = await sendSnapshots(transfer, sender);
  const writes = await sendChanges(transfer, sender, end);
  await sendReceipts(transfer, sender);
  await sender.drain();
  for (const saved of transfer.backup.manifest.leaderless) {
    const name = catalog.keyspaces.find(({ id }) => id === saved.keyspace)?.name;
    const id = name === undefined ? undefined : ids.get(name);
    if (id === undefined) transfer.onBytes(saved.file.bytes);
    else keys += await sendRecords(transfer, target, saved, { id, name: name! });
  }
  return { keys, writes };
}

function catalogFor({ manifest }: Backup, saved: Catalog, { skipsUsers }: RestoreOptions): RestoreCatalog {
  const { defaultRedeliver } = saved.keyspaces;
  return {
    shards: manifest.shards,
    isPinned: false,
    nextKeyspace: saved.keyspaces.next,
    keyspaces: saved.keyspaces.live,
    ...(saved.keyspaces.defaultLimit && { defaultLimit: saved.keyspaces.defaultLimit }),
    ...(defaultRedeliver !== undefined && { defaultRedeliver }),
    users: skipsUsers ? [] : saved.users,
    libraries: saved.functions,
    ...(saved.indexes && { indexes: saved.indexes }),
  };
}

/** Reports where the restored data will differ from the original's at `untilMs`. */
function reportOmissions(job: Job, { backup, report }: Verified, saved: Catalog, untilMs: number): void {
  for (const { mode, name } of saved.keyspaces.live)
    if (mode === "quorum") reportLeaderless(job, backup, name, untilMs);
  // Unlike those of keys, these deadlines lie in pages, which a restore copies unchanged.
  const aheadSeconds = Math.floor(
    Math.max(...backup.manifest.groups.map(({ clockMs, wallMs }) => clockMs - wallMs)) / 1000,
  );
  if (report.hasFieldDeadlines && aheadSeconds > 0)
    job.omissions.add(
      "altered",
      {},
      `the log time of the original was ${aheadSeconds} s ahead of its clock, so hash fields may expire up to that much too late`,
    );
}

/**
 * Reports the users of the backup that the cluster's own users of the same names override. A secure cluster
 * cannot be restored without an own administrator, and `expectProtection` and the nodes check `default`.
 */
async function reportOwnUsers(job: Job, client: Client, { users }: Catalog): Promise<void> {
  if (users.length === 0) return;
  const exempt = [DEFAULT_USER_NAME, await client.command(["ACL", "WHOAMI"])];
  // Password hashes are salted, so they cannot be compared.
  const rulesOf = (line: string): string => line.replaceAll(/ #\S+/g, "");
  const own = new Map((await client.listUsers()).map((line) => [line.split(" ")[1], rulesOf(line)]));
  for (const user of users.filter(({ name }) => own.has(name) && !exempt.includes(name)))
    if (own.get(user.name) !== rulesOf(lineOf(user)))
      job.omissions.add("existing", {}, `the user ${user.name} has other rules than in the backup`);
}

async function warningsAbout(
  client: Client,
  backup: Backup,
  { events }: BackupReport,
  saved: Catalog,
  untilMs: number,
): Promise<string[]> {
  const warnings: string[] = [];
  const last = events.findLast(({ timeMs }) => timeMs < untilMs);
  if (last !== undefined && isFollowed(backup)) {
    warnings.push(
      `this includes ${untilMs <= last.endMs ? "a part of " : ""}the ${formatEvent(last)}; to leave it out, use --until ${formatTime(last.timeMs)}. After this restore, another attempt needs a new cluster`,
    );
  }
  const { settings } = await client.status({ scope: "node" });
  const differing = Object.entries(saved.settings ?? {})
    .filter(([flag, value]) => (settings[flag] ?? value) !== value)
    .map(([flag, value]) => `--${flag} was ${value}, and is ${settings[flag]} here`);
  if (differing.length > 0)
    warnings.push(`the nodes of the original had other settings: ${differing.join("; ")}`);
  return warnings;
}

/**
 * Marks the failure of a step that has changed nothing. The client reports an unknown outcome for any request
 * that it had to send again.
 */
export function withoutEffect(cause: unknown): unknown {
  if (cause instanceof JobError)
    return new JobError(cause.code, cause.message, { cause, outcome: "notDone" });
  if (!(cause instanceof FlotillaError)) return cause;
  const message = cause.message.replace(outcomeInWords("unknown"), outcomeInWords("notDone"));
  return new FlotillaError(cause.code, message, "notDone", { cause });
}

/** Adds what the operator can do now. */
function unfinished(error: unknown): unknown {
  if (!(error instanceof Error) || !("code" in error) || typeof error.code !== "string") return error;
  // That remark concerns one request, not the restore.
  const cause = error.message.replace(/; nothing was changed$/, "");
  const advice =
    "The cluster refuses clients until a restore finishes; to empty it instead, run: flotilla restore --abandon";
  return new JobError(error.code, `${cause}. ${advice}`, { cause: error });
}
