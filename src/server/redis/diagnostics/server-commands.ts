/** Commands about the node and its settings. */

import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { errorText } from "../../../redis/errors.ts";
import type { Scope, Translation } from "../../../redis/translation.ts";
import { writeModules } from "../commands/modules.ts";
import type { CommandRow } from "../commands/server-command.ts";
import type { CommandContext, ServerContext } from "../context.ts";
import { limitOfDatabase } from "./database-limit.ts";
import { infoText, isWanted } from "./info-text.ts";
import { statusText } from "./status-text.ts";

export const SERVER_COMMANDS: readonly CommandRow[] = [
  {
    name: "info",
    arity: -1,
    flags: ["loading", "stale"],
    categories: ["dangerous"],
    tips: ["nondeterministic_output", "request_policy:all_shards", "response_policy:special"],
    summary: "Returns information about the node, in sections.",
    differences: [
      "The command describes only the node that you are connected to. In a transaction or script, it " +
        "describes the leader that runs the transaction or script.",
      "For a database of up to 10,000 keys and 8 MiB, `INFO keyspace` has the current number of keys in the " +
        "node's own replicas. For a larger database, `keys` is an estimate, which may be off by a tenth " +
        "or more. A recently overwritten key may count several times. Use `DBSIZE` for the exact number.",
      "After many deletions, `keys` is an estimate until compaction has removed the deleted values. For a " +
        "large leaderless database, the estimate may be far too low. Until the first count has ended, " +
        "`avg_ttl` is 0.",
      "`INFO` omits a database only if its leaders confirm within half a second that it is empty. Otherwise " +
        "it lists the database with at least one key. So a node without a majority lists all 16 databases.",
      "For a larger database, `expires`, `avg_ttl` and `subexpiry` are estimates. They may also be estimates " +
        "for more than 64 keys in a database that is leaderless or has a size limit.",
      "`INFO keyspace` returns the previous counts if counting takes more than half a second. Inside a " +
        "transaction or script, it cannot wait: it returns the counts of the node's last `INFO`, and at least " +
        "one key for every database that exists.",
      "`keyspace_hits` and `keyspace_misses` count only reads of strings, such as `GET`, `MGET` and `STRLEN`. " +
        "The leader counts pipelined reads, and the client's node counts a single `GET`.",
      "If the connection's database has a size limit, `maxmemory` is that limit, and `used_memory` is" +
        " the size of the database.",
      "A node writes neither an RDB file nor an append-only file. So `rdb_last_save_time` is always 0, and " +
        "`rdb_last_bgsave_status` and `aof_last_bgrewrite_status` are always `err`. " +
        "`rdb_changes_since_last_save` counts the Raft log entries that the node's replicas have applied. " +
        "`aof_enabled` is 1, because every acknowledged write is on disk.",
      "The node reports `cluster_enabled:1` and `redis_mode:cluster` only with `--preset cluster` or " +
        "`--redirect moved`.",
    ],
    syntax: "[section ...]",
    run: info,
    execute: (_transaction, args, reply, { node, database }) =>
      reply.verbatim(node.info(args.slice(1), database)),
  },
  {
    name: "role",
    arity: 1,
    flags: ["noscript", "loading", "stale", "fast"],
    categories: ["admin", "dangerous"],
    summary:
      "Returns master, because any node accepts writes. The offset is always 0 and the list of replicas empty.",
    run: role,
  },
  {
    name: "time",
    arity: 1,
    flags: ["loading", "stale", "fast"],
    tips: ["nondeterministic_output"],
    summary: "Returns the cluster's time since the Unix epoch: seconds, and microseconds within the second.",
    translate: time,
  },
  {
    name: "lastsave",
    arity: 1,
    flags: ["loading", "stale", "fast"],
    categories: ["admin", "dangerous"],
    tips: ["nondeterministic_output"],
    summary: "Returns 0, because a node never writes an RDB file.",
    differences: ["`flotilla doctor` shows the age of the last [backup](../backup.md)."],
    answer: (_server, _args, reply) => reply.integer(0),
  },
  {
    name: "module",
    arity: -2,
    flags: [],
    summary: "Commands about modules.",
    subcommands: [
      {
        name: "list",
        arity: 2,
        flags: ["admin", "noscript"],
        tips: ["nondeterministic_output_order"],
        summary:
          "Returns the modules of Redis whose commands are built in: ReJSON, bf, timeseries, vectorset and search.",
        differences: ["The `path` of each module is empty."],
        answer: (_server, _args, reply) => writeModules(reply),
      },
    ],
  },
  {
    name: "status",
    arity: 1,
    flags: [],
    group: "flotilla",
    categories: ["dangerous"],
    summary: "Shows nodes, shards and their leaders as a text for people.",
    run: status,
  },
];

function role(context: CommandContext, _args: Arguments, position: number): void {
  const writer = context.begin(position);
  writer.arrayHeader(3);
  writer.text("master");
  writer.integer(0);
  writer.arrayHeader(0);
  context.end(position);
}

function time(_args: Arguments, { node }: Scope): Translation {
  const nowMs = node.clock.wallMs();
  const seconds = Math.floor(nowMs / 1000);
  return (reply) => {
    reply.arrayHeader(2);
    reply.text(String(seconds));
    reply.text(String(Math.floor((nowMs - seconds * 1000) * 1000)));
  };
}

const sectionName = (section: Uint8Array): string => fromUtf8(section).toLowerCase();

/** INFO for a transaction, which cannot wait for new key counts. */
export function currentInfo(
  server: ServerContext,
  sections: Arguments,
  database: string | undefined,
): string {
  const asker = { server, database: database === "0" ? undefined : database };
  const names = sections.map(sectionName);
  const limit = isWanted("Memory", names) ? limitOfDatabase(server, database) : undefined;
  return infoText(asker, isWanted("Keyspace", names) ? server.keyCounts.atOnce() : [], names, limit);
}

async function info(context: CommandContext, args: Arguments, position: number): Promise<void> {
  const sections = args.slice(1).map(sectionName);
  const { server } = context;
  if (server.isLoading) {
    context.begin(position).verbatim(infoText(context, [], sections));
    context.end(position);
    return;
  }
  const hidesRole = sections.length === 0 && server.sentinel.isReadyCheck(context);
  const { database } = context;
  const databases = isWanted("Keyspace", sections) ? await server.keyCounts.latest() : [];
  let limit = isWanted("Memory", sections) ? limitOfDatabase(server, database?.name) : undefined;
  if (limit !== undefined)
    limit = { ...limit, usedBytes: (await server.keyCounts.bytesOf(database)) ?? limit.usedBytes };
  const text = infoText(context, databases, sections, limit);
  context.begin(position).verbatim(hidesRole ? text.replace("role:master\r\n", "") : text);
  context.end(position);
}

function status(context: CommandContext, _args: Arguments, position: number): void {
  const sink: ReplySink = {
    reply: (_requestId, response) => {
      const writer = context.begin(position);
      if (response.kind === "clusterStatus") writer.verbatim(statusText(response.status));
      else writer.error(errorText(response));
      context.end(position);
    },
  };
  context.server.handler.execute({ kind: "status", scope: "cluster" }, sink, 0, "forward");
}
