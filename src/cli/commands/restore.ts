import { formatTime } from "../../backup/format/backups.ts";
import { countKeys } from "../../backup/restore/count-keys.ts";
import { abandonRestore, type RestoreResult, restore } from "../../backup/restore/restore.ts";
import { parseTime } from "../../backup/restore/until.ts";
import { openStore } from "../../backup/store/open-store.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { counted } from "../../lib/counted.ts";
import { type Command, type JobAction, type Options, UsageError } from "../command.ts";
import { ACCEPT_OPTION } from "../job-options.ts";
import { quote } from "../quoting.ts";
import { type Reply, textReply } from "../reply.ts";
import { hasConsent } from "./consent.ts";
import { ESCAPED, keyOption } from "./escaped-key.ts";
import { planPrefixRestore } from "./restore-prefix.ts";
import { withLimitWarnings } from "./size-limits.ts";

export const RESTORE_COMMAND: Command<JobAction> = {
  name: "restore",
  arguments: [{ syntax: "[source]", summary: "the backup: a directory or s3://bucket/prefix" }],
  options: [
    {
      flags: "--until <time>",
      summary: "restore the data as it was at this time; the backup must have been made with --follow",
    },
    {
      flags: "--prefix <prefix>",
      summary: "restore only the keys with this prefix, into a cluster that is in use",
    },
    ESCAPED,
    {
      flags: "--only-missing",
      summary: "with --prefix, restore only keys that do not exist, which undoes a deletion",
    },
    {
      flags: "--since <time>",
      summary:
        "with --only-missing, restore the keys that were deleted after this time, with the values that they had when they were deleted",
    },
    {
      flags: "--delete-extra",
      summary: "with --prefix, also delete the keys that the backup lacks, unless they change meanwhile",
    },
    { flags: "--dry-run", summary: "with --prefix, count the keys, and write nothing" },
    {
      flags: "--skip-users",
      summary:
        "do not restore users, and accept a cluster that lacks the required login or TLS of the original",
    },
    ACCEPT_OPTION,
    { flags: "--yes", summary: "do not ask for confirmation" },
    { flags: "--abandon", summary: "delete what an interrupted restore wrote" },
  ],
  summary: "restore a cluster or some keys from a backup",
  details: [
    "Without --prefix, the cluster must be empty, and must have as many shards as the",
    "original cluster. It refuses clients until the restore is complete.",
    "If the original required a login or TLS, the cluster must require them too.",
    "",
    "With --prefix, the command writes the keys of one keyspace that differ from the",
    "backup. It lists the keys that the backup lacks; --delete-extra deletes them.",
    "It asks for confirmation, so a script must pass --yes.",
    "",
    "The exit code is 1 if anything is left out, differs or cannot be checked.",
    "",
    "If a restore is interrupted, run the command again. Write times in ISO 8601. A",
    "time without a zone is local time. backup --verify lists the time of each flush",
    "and each dropped keyspace. If you pass one of those times, the command restores",
    "the state just before that event.",
  ],
  examples: [
    "restore /var/backups/flotilla",
    "restore s3://backups/prod --until 2026-03-01T14:30:00Z",
    "restore archive --prefix user: --only-missing --since 2026-03-01T14:30:00Z",
    "restore archive --prefix user: --until 2026-03-01T14:30:00Z --delete-extra",
  ],
  takesKeys: false,
  plan: ([source], options) =>
    options.abandon === undefined ? planRestore(source, options) : planAbandon(source, options),
};

function planRestore(source: Uint8Array | undefined, options: Options): JobAction {
  if (source === undefined)
    throw new UsageError("restore needs the backup: a directory or s3://bucket/prefix");
  const [sinceMs, untilMs] = [timeOption(options, "since"), timeOption(options, "until")];
  if (sinceMs !== undefined && options.onlyMissing === undefined)
    throw new UsageError("--since needs --prefix and --only-missing");
  if (sinceMs !== undefined && untilMs !== undefined && untilMs < sinceMs)
    throw new UsageError("--until must not be earlier than --since");
  if (
    options.deleteExtra !== undefined &&
    (options.prefix === undefined || options.onlyMissing !== undefined)
  )
    throw new UsageError("--delete-extra needs --prefix, and cannot be combined with --only-missing");
  const prefix = keyOption(options.prefix, options);
  if (prefix !== undefined) return planPrefixRestore(fromUtf8(source), prefix, { sinceMs, untilMs }, options);
  if (options.dryRun !== undefined) throw new UsageError("--dry-run needs --prefix");
  if (options.onlyMissing !== undefined) throw new UsageError("--only-missing needs --prefix");
  const skipsUsers = options.skipUsers !== undefined;
  return {
    job: async (context) => {
      if (context.keyspace !== undefined)
        throw new UsageError("restore takes no --keyspace without --prefix, because it fills all keyspaces");
      const store = openStore(fromUtf8(source), context.variables, context);
      const confirm = (): Promise<boolean> => hasConsent(context, options, "continue");
      const client = await context.connect();
      const result = await withLimitWarnings(context, client, () =>
        restore(store, client, context, { untilMs, skipsUsers, confirm }),
      );
      return restoredReply(result, result.writes === 0 ? undefined : await countKeys(context, client));
    },
  };
}

function planAbandon(
  source: Uint8Array | undefined,
  { since, until, prefix, dryRun, onlyMissing, deleteExtra }: Options,
): JobAction {
  if (onlyMissing !== undefined) throw new UsageError("--abandon takes no --only-missing");
  if (deleteExtra !== undefined) throw new UsageError("--abandon takes no --delete-extra");
  if (prefix !== undefined || dryRun !== undefined)
    throw new UsageError("--abandon takes neither --prefix nor --dry-run");
  if (source !== undefined || since !== undefined || until !== undefined)
    throw new UsageError("--abandon takes no backup and no time");
  return {
    job: async (context) => {
      const abandoned = await abandonRestore(await context.connect(), context);
      const text = abandoned
        ? "abandoned the restore; the cluster is empty"
        : "no restore is running; nothing was changed";
      return textReply(true, text, { abandoned });
    },
  };
}

function timeOption(options: Options, name: "since" | "until"): number | undefined {
  const text = options[name];
  if (!(text instanceof Uint8Array)) return undefined;
  const timeMs = parseTime(fromUtf8(text));
  if (timeMs !== undefined) return timeMs;
  throw new UsageError(
    `--${name} needs a time such as 2026-03-01T14:30:00Z or "2026-03-01 14:30", found ${quote(text)}`,
  );
}

function restoredReply({ untilMs, ...result }: RestoreResult, keysAfterWrites: number | undefined): Reply {
  const until = formatTime(untilMs);
  const parts = [
    `${counted(result.keys, "key")} in the snapshot`,
    ...(
      [
        [result.writes, "later write", "later writes"],
        [result.keyspaces, "keyspace", "keyspaces"],
        [result.users, "user", "users"],
        [result.libraries, "function library", "function libraries"],
      ] as const
    ).flatMap(([count, noun, plural]) => (count === 0 ? [] : counted(count, noun, plural))),
  ];
  const total =
    keysAfterWrites === undefined ? "" : `; the cluster now has ${counted(keysAfterWrites, "key")}`;
  return textReply(true, `restored backup ${result.backup} as of ${until}: ${parts.join(", ")}${total}`, {
    ...result,
    keysAfterWrites,
    until,
  });
}
