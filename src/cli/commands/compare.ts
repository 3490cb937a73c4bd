import { bytesOfName, fromUtf8 } from "../../lib/bytes.ts";
import { counted } from "../../lib/counted.ts";
import { bytesAsJson } from "../../lib/json-bytes.ts";
import { keyspaceOf } from "../../migration/import/redis/found-items.ts";
import { isRedisUrl, parseRedisUrl } from "../../migration/import/redis/redis-url.ts";
import { JobError } from "../../migration/job.ts";
import { ClusterStore } from "../../migration/mirror/cluster-store.ts";
import { compareStores, type Difference, describeDifference } from "../../migration/mirror/compare.ts";
import { RedisStore } from "../../migration/mirror/redis-store.ts";
import { type Command, type JobAction, UsageError } from "../command.ts";
import { ACCEPT_OPTION, EXCLUDE_OPTIONS } from "../job-options.ts";
import { type Reply, textReply } from "../reply.ts";
import { REDIS_OPTIONS, serverOpener } from "./import-server.ts";

export const COMPARE_COMMAND: Command<JobAction> = {
  name: "compare",
  arguments: [{ syntax: "<url>", summary: "the URL of a Redis server" }],
  options: [...EXCLUDE_OPTIONS, ACCEPT_OPTION, ...REDIS_OPTIONS],
  summary: "list the keys that differ from those of Redis",
  details: [
    "The command compares the values, expiry times and consumer groups of all keys in",
    "the numbered databases, and the functions. If the URL names a database, it",
    "compares only that one. It ignores the order of sets and hashes.",
    "",
    "The exit code is 1 if anything differs or cannot be compared. Stop the programs",
    "that write first, because the command reads one key after another. You can pass",
    "the password of the Redis server in the variable REDISCLI_AUTH.",
  ],
  examples: ["compare redis://127.0.0.1:6379"],
  takesKeys: false,
  plan: ([argument], options) => {
    const location = fromUtf8(argument!);
    if (!isRedisUrl(location))
      throw new UsageError("compare needs the URL of a Redis server, such as redis://127.0.0.1:6379.");
    const openServer = serverOpener(options, "redis");
    return {
      job: async (job) => {
        if (job.keyspace !== undefined)
          throw new JobError(
            "BAD_INPUT",
            "compare cannot be combined with --keyspace; name a database in the URL instead",
          );
        const cluster = new ClusterStore(job, await job.connect());
        using redis = await RedisStore.open(job, await openServer(location, job));
        let differences = 0;
        const keys = await compareStores(
          job,
          { redis, cluster },
          parseRedisUrl(location).database,
          async (difference) => {
            if (difference.kind === "unreadable" && "key" in difference)
              job.omissions.add(
                "unchecked",
                { keyspace: keyspaceOf(difference.database), key: difference.key },
                difference.reason,
              );
            else differences++;
            return job.show(replyOf(difference));
          },
        );
        const text = `compared ${counted(keys, "key")} of ${redis.name}: ${differences === 0 ? "no differences" : counted(differences, "difference")}`;
        return textReply(differences === 0, text, { event: "compared", keys, differences });
      },
    };
  },
};

function replyOf(difference: Difference): Reply {
  const isKey = "key" in difference;
  const name = isKey ? difference.key : bytesOfName(difference.library);
  const json = { event: "difference", ...difference, [isKey ? "key" : "library"]: bytesAsJson(name) };
  return textReply(true, describeDifference(difference), json);
}
