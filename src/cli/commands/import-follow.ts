/** The part of `import` that follows a Redis server. */

import { tmpdir } from "node:os";
import { detach, followRedis } from "../../migration/import/follow/follow.ts";
import { isRedisUrl } from "../../migration/import/redis/redis-url.ts";
import { type CommandOption, type JobAction, type JobContext, type Options, UsageError } from "../command.ts";
import { type Reply, textReply } from "../reply.ts";
import { completionOf, DETACHED, dialogueOf, expectAllDatabases } from "./following.ts";
import { serverOpener } from "./import-server.ts";
import { withLimitWarnings } from "./size-limits.ts";

export const FOLLOW_OPTIONS: readonly CommandOption[] = [
  { flags: "--follow", summary: "keep copying the writes of a Redis server until Ctrl-C" },
  {
    flags: "--read-only",
    summary: "with --follow, refuse the writes of other clients until the import ends (default)",
  },
  {
    flags: "--no-read-only",
    summary: "with --follow, accept the writes of other clients, and compare all keys at the end",
  },
  { flags: "--yes", summary: "allow --follow to empty the cluster and copy everything again" },
  { flags: "--detach", summary: "end an unfinished import with --follow, and accept the incomplete copy" },
];

const QUESTION = "Delete all keys of the databases 0 to 15 and all functions, and start again?";
const OTHER_OPTIONS = [
  "replace",
  "dryRun",
  "format",
  "keyPrefix",
  "wholeRows",
  "keyColumn",
  "valueColumn",
  "ttlColumn",
  "omitNulls",
  "delimiter",
  "encoding",
];

/** `undefined`: the options ask for a plain import. Throws `UsageError`. */
export function planFollow(location: string, options: Options): JobAction | undefined {
  const isReadOnly = options.noReadOnly === undefined;
  if (options.readOnly !== undefined && !isReadOnly)
    throw new UsageError("--read-only and --no-read-only exclude each other.");
  if ((options.readOnly !== undefined || !isReadOnly) && options.follow === undefined)
    throw new UsageError(`--${isReadOnly ? "" : "no-"}read-only needs --follow.`);
  if (options.follow === undefined && options.detach === undefined) {
    if (options.yes !== undefined) throw new UsageError("--yes needs --follow.");
    return undefined;
  }
  if (!isRedisUrl(location))
    throw new UsageError(
      "--follow and --detach need the URL of a Redis server with a TCP port: redis://host:port.",
    );
  const other = OTHER_OPTIONS.find((name) => options[name] !== undefined);
  if (other !== undefined)
    throw new UsageError(
      `--${other.replace(/[A-Z]/, (letter) => `-${letter.toLowerCase()}`)} cannot be combined with --follow or --detach.`,
    );
  if (options.detach !== undefined) return { job: detachJob };
  const openServer = serverOpener(options, "source");
  return {
    job: async (job) => {
      expectAllDatabases(job, location);
      const client = await job.connect();
      const result = await withLimitWarnings(job, client, () =>
        followRedis(job, client, {
          ...dialogueOf(job, options, "the cluster", QUESTION),
          isReadOnly,
          temporaryDirectory: tmpdir(),
          openServer: ({ signal }) => openServer(location, { ...job, signal }),
        }),
      );
      return completionOf(job, result, result.isMirrored === true);
    },
  };
}

async function detachJob(job: JobContext): Promise<Reply> {
  const detached = await detach(job, await job.connect());
  const text = detached ? `ended the import; ${DETACHED}` : "the cluster has no unfinished import";
  return textReply(true, text, { detached });
}
