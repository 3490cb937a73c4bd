/** The command that saves a running cluster, and checks backups. */

import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import { type Backup, formatCoverage } from "../../backup/format/backups.ts";
import { findKeyChanges, type KeyChanges, type KeyFilter } from "../../backup/prefix/key-changes.ts";
import { openStore } from "../../backup/store/open-store.ts";
import { ClusterSource } from "../../backup/take/cluster-source.ts";
import { type FollowOptions, follow } from "../../backup/take/follow.ts";
import { Target } from "../../backup/take/target.ts";
import { type Verdict, verifyAll } from "../../backup/verify-all.ts";
import { Client } from "../../client/cluster-client.ts";
import { bytes } from "../../health/figures.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import { type Command, type JobAction, type JobContext, type Options, UsageError } from "../command.ts";
import { ACCEPT_OPTION } from "../job-options.ts";
import { type Reply, textReply } from "../reply.ts";
import { backupJson, verifyReply } from "../views/backups.ts";
import { leaderlessNotes } from "../views/leaderless-notes.ts";
import { bytesOf, numberOf } from "./arguments.ts";
import { parseDuration } from "./duration.ts";
import { ESCAPED, keyOption } from "./escaped-key.ts";
import { chosenKeyspace } from "./file-formats.ts";

type Periods = Omit<FollowOptions, "keep">;

const DAY_MS = 86_400_000;
const INTERVAL_MS = 5000;
const PERIOD_MS_MIN = 100;
const PERIOD_MS_MAX = 14 * DAY_MS;

export const BACKUP_COMMAND: Command<JobAction> = {
  name: "backup",
  arguments: [{ syntax: "<target>", summary: "a directory, or s3://bucket/prefix" }],
  options: [
    {
      flags: "--keep <count>",
      summary: "keep only this many backups, and delete older ones after the new backup",
    },
    { flags: "--follow", summary: "after the backup, keep saving every change until Ctrl-C" },
    { flags: "--interval <time>", summary: "with --follow, how often to save changes; default 5s" },
    {
      flags: "--snapshot-every <time>",
      summary: "with --follow, how often to begin a new backup; default 1d",
    },
    { flags: "--verify", summary: "check the backups in the target; this needs no cluster" },
    { flags: "--key <key>", summary: "with --verify, list the times at which this key changed" },
    {
      flags: "--prefix <prefix>",
      summary: "with --verify, list the times at which keys with this prefix changed",
    },
    ESCAPED,
    ACCEPT_OPTION,
  ],
  summary: "save the running cluster, or check backups",
  details: [
    "The command saves all keyspaces, users and functions into a new subdirectory of",
    "the target, as they were at one moment. If you pass --follow, restore --until",
    "can later restore any moment after that. For S3, set AWS_ACCESS_KEY_ID and",
    "AWS_SECRET_ACCESS_KEY. Also set either AWS_REGION or AWS_ENDPOINT_URL.",
  ],
  examples: [
    "backup /mnt/backups --keep 7",
    "backup s3://backups/orders --follow",
    "backup /mnt/backups --verify",
    "backup /mnt/backups --verify --prefix user:",
  ],
  takesKeys: false,
  plan: ([target], options) => {
    const location = fromUtf8(target!);
    if (options.key !== undefined && options.prefix !== undefined)
      throw new UsageError("--key and --prefix exclude each other.");
    const prefix = keyOption(options.key ?? options.prefix, options);
    if (options.verify === true) {
      if (
        [options.keep, options.follow, options.interval, options.snapshotEvery].some(
          (given) => given !== undefined,
        )
      )
        throw new UsageError("--verify changes nothing, and takes no other options than --key or --prefix.");
      const keys = prefix && { prefix, isExact: options.key !== undefined };
      return { job: (context) => verify(context, location, keys) };
    }
    if (prefix !== undefined)
      throw new UsageError("--key and --prefix need --verify; a backup has all keys.");
    const count = bytesOf(options.keep);
    const keep = count && numberOf(count, "--keep");
    if (keep === 0) throw new UsageError("--keep must be at least 1.");
    const periods = periodsOf(options);
    return { job: (context) => backUp(context, location, keep, periods) };
  },
};

/** `undefined`: without `--follow`. */
function periodsOf({ follow: follows, interval, snapshotEvery }: Options): Periods | undefined {
  const period = (option: Options[string], flag: string, defaultMs: number): number => {
    const given = bytesOf(option);
    if (given === undefined) return defaultMs;
    if (follows !== true) throw new UsageError(`${flag} needs --follow.`);
    const ms = parseDuration(given, flag);
    if (ms < PERIOD_MS_MIN || ms > PERIOD_MS_MAX) throw new UsageError(`${flag} must be from 100ms to 14d.`);
    return ms;
  };
  const intervalMs = period(interval, "--interval", INTERVAL_MS);
  const snapshotEveryMs = period(snapshotEvery, "--snapshot-every", DAY_MS);
  return follows === true ? { intervalMs, snapshotEveryMs } : undefined;
}

async function verify(
  context: JobContext,
  location: string,
  keys: Omit<KeyFilter, "keyspace"> | undefined,
): Promise<Reply> {
  const verdicts = await verifyAll(context, openStore(location, context.variables, context));
  if (keys === undefined) return verifyReply(verdicts);
  const filter = { ...keys, keyspace: chosenKeyspace(context) ?? DEFAULT_KEYSPACE };
  const changes = new Map<Verdict, readonly KeyChanges[]>();
  for (const verdict of verdicts)
    if (verdict.intact !== undefined)
      changes.set(verdict, await findKeyChanges(context, verdict.intact, filter));
  return verifyReply(verdicts, { filter, changes });
}

async function backUp(
  context: JobContext,
  location: string,
  keep: number | undefined,
  periods: Periods | undefined,
): Promise<Reply> {
  if (context.keyspace !== undefined)
    throw new UsageError("a backup has all keyspaces; to save one, use export with --keyspace.");
  const store = openStore(location, context.variables, context);
  const source = await ClusterSource.open(context, Client.runnerOf(await context.connect()));
  const target = await Target.open(context, store, source);
  if (periods !== undefined)
    return savedReply(await follow(context, source, target, { ...periods, keep }), []);
  const backup = await target.take();
  return savedReply(backup, keep === undefined ? [] : await target.prune(keep));
}

function savedReply(backup: Backup, deleted: readonly string[]): Reply {
  const leaderless = backup.manifest.catalog.keyspaces.live
    .filter(({ mode }) => mode === "quorum")
    .map(({ name }) => name);
  const lines = [
    `saved ${backup.files.store.location}: ${bytes(backup.bytes)}, covers ${formatCoverage(backup)}`,
    ...leaderlessNotes(leaderless),
    ...deleted.map((location) => `deleted ${location}`),
  ];
  return textReply(true, lines.map(escapeControls).join("\n"), {
    ...backupJson(backup),
    deleted,
    leaderless,
  });
}
