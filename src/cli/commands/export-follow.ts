/** The part of `export` that keeps a copy in a Redis server. */
import { formatAddress } from "../../lib/address.ts";
import { isRedisUrl, parseRedisUrl } from "../../migration/import/redis/redis-url.ts";
import { detachExport, mirrorExport } from "../../migration/mirror/mirror-export.ts";
import { type CommandOption, type JobAction, type Options, UsageError } from "../command.ts";
import { EXCLUDE_OPTIONS } from "../job-options.ts";
import { textReply } from "../reply.ts";
import { completionOf, DETACHED, dialogueOf, expectAllDatabases } from "./following.ts";
import { REDIS_OPTIONS, serverOpener } from "./import-server.ts";

export const EXPORT_FOLLOW_OPTIONS: readonly CommandOption[] = [
  { flags: "--follow", summary: "keep copying the cluster to a Redis server until Ctrl-C" },
  { flags: "--yes", summary: "allow --follow to delete the keys and functions of the Redis server" },
  { flags: "--detach", summary: "end an unfinished export with --follow, and accept the incomplete copy" },
  ...EXCLUDE_OPTIONS,
  ...REDIS_OPTIONS,
];

/** `undefined`: the options ask for a file. Throws `UsageError`. */
export function planExportFollow(location: string, options: Options): JobAction | undefined {
  if (!isRedisUrl(location)) {
    const option = EXPORT_FOLLOW_OPTIONS.map(({ flags }) => flags.split(" ")[0]!).find(
      (flag) => options[flag.slice(2).replace(/-(.)/g, (_, letter) => letter.toUpperCase())] !== undefined,
    );
    if (option !== undefined) throw new UsageError(`${option} needs the URL of a Redis server.`);
    return undefined;
  }
  if (options.follow === undefined && options.detach === undefined)
    throw new UsageError("An export to a Redis server needs --follow. Without it, name a local file.");
  const other = ["format", "prefix", "replace"].find((name) => options[name] !== undefined);
  if (other !== undefined) throw new UsageError(`--${other} cannot be combined with --follow or --detach.`);
  const openServer = serverOpener(options, "redis");
  return {
    job: async (job) => {
      expectAllDatabases(job, location);
      const name = formatAddress(parseRedisUrl(location).address);
      if (options.detach !== undefined) {
        const detached = await detachExport(await openServer(location, job));
        const text = detached ? `ended the export; ${DETACHED}` : `${name} has no unfinished export`;
        return textReply(true, text, { detached });
      }
      const question = `Delete all keys and functions of ${name}, and copy the cluster there?`;
      const result = await mirrorExport(job, await job.connect(), {
        ...dialogueOf(job, options, name, question),
        openServer: ({ signal }) => openServer(location, { ...job, signal }),
      });
      return completionOf(job, result, true);
    },
  };
}
