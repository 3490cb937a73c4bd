/** The part of `import` that follows a Redis server. */

import { tmpdir } from "node:os";
import { counted } from "../../lib/counted.ts";
import { detach, followRedis } from "../../migration/import/follow/follow.ts";
import { isRedisUrl } from "../../migration/import/redis/redis-url.ts";
import { type CommandOption, type JobAction, type JobContext, type Options, UsageError } from "../command.ts";
import { type Reply, textReply } from "../reply.ts";
import { completionOf, dialogueOf, expectAllDatabases } from "./following.ts";
import { serverOpener } from "./import-server.ts";
import { withLimitWarnings } from "./size-limits.ts";

export const FOLLOW_OPTIONS: readonly CommandOption[] = [
  { flags: "--follow", summary: "keep copying the writes of a Redis server until Ctrl-C" },
  {
    flags: "--read-only",
    summary: "with --follow, make the cluster refuse the writes of other clients until the import ends",
  },
  { flags: "--yes", summary: "allow --follow to empty the cluster and copy everything again" },
  { flags: "--detach", summary: "end an unfinished import with --follow, and keep the imported keys" },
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
  if (options.readOnly !== undefined && options.follow === undefined)
    throw new UsageError("--read-only needs --follow.");
  if (options.follow === undefined && options.detach === undefined) {
    if (options.yes !== undefined) throw new UsageError("--yes needs --follow.");
    return undefined;
  }
  if (!isRedisUrl(location)) throw new UsageError("--follow and --detach need the URL of a Redis server.");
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
          isReadOnly: options.readOnly !== undefined,
          temporaryDirectory: tmpdir(),
          openServer: ({ signal }) => openServer(location, { ...job, signal }),
        }),
      );
      if (result.isMirrored) return completionOf(result);
      const { keys, writes, mayDiffer } = result;
      const caveat = mayDiffer ? ", but may differ from the source as the warnings above describe" : "";
      const text = `the copy is complete${caveat}; this run has loaded ${counted(keys, "key")} and applied ${counted(writes, "write")}`;
      return textReply(true, text, { event: "complete", keys, writes, mayDiffer });
    },
  };
}

async function detachJob(job: JobContext): Promise<Reply> {
  const detached = await detach(job, await job.connect());
  const text = detached
    ? "ended the import; the copy may lack the last writes of the source"
    : "the cluster has no unfinished import";
  return textReply(true, text, { detached });
}
