import { coordinated } from "../../../../protocol/client/coordinated.ts";
import {
  type ClientRequest,
  type ClientResponse,
  type Keyspace,
  NO_SESSION,
} from "../../../../protocol/messages.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { SERVER } from "../../../net/access.ts";
import { type Arguments, optionName } from "../../../redis/arguments.ts";
import { IMPORT_MARK } from "../../../redis/commands/import-mark.ts";
import { namesDatabase } from "../../../redis/environment.ts";
import {
  CommandError,
  errorText,
  notSupported,
  partialWriteText,
  SYNTAX_ERROR,
} from "../../../redis/errors.ts";
import { NO_KEY } from "../../../redis/key-specs.ts";
import { fanOut, writeOk } from "../../../redis/translation.ts";
import type { CommandRow } from "../commands/server-command.ts";
import { replyIn, requestOf } from "../connection/local-call.ts";
import type { CommandContext } from "../context.ts";
import { DatabaseScope } from "./database-scope.ts";
import { findDatabase } from "./database-search.ts";
import { isDatabase } from "./databases.ts";
import { authorizeDatabases } from "./keyspace-access.ts";

const FLUSHDB = utf8("flushdb");

export const DATABASE_COMMANDS: readonly CommandRow[] = [
  IMPORT_MARK,
  {
    name: "select",
    arity: 2,
    flags: ["loading", "stale", "fast"],
    isBarrier: true,
    group: "connection",
    categories: ["connection"],
    summary: "Chooses a database from 0 to 15, or a keyspace by its name.",
    differences: [
      "The argument may also be the name of a keyspace.",
      "The first `SELECT` of a database from 1 to 15 creates that database. With `--preset cluster` or " +
        "`--redirect moved`, the command fails instead, as in Redis Cluster.",
      "In a transaction or script, the command accepts only the database that the connection already " +
        "uses.",
    ],
    syntax: "index:integer",
    run: select,
    allowsMulti: (args, database) => namesDatabase(args[1]!, database),
    execute: (_transaction, args, reply, { database }) => {
      if (!namesDatabase(args[1]!, database))
        throw new CommandError(notSupported("SELECT of another database in a script"));
      reply.simple("OK");
    },
  },
  {
    name: "flushdb",
    arity: -1,
    flags: ["write"],
    isBarrier: true,
    categories: ["keyspace", "dangerous"],
    tips: ["request_policy:all_shards", "response_policy:all_succeeded"],
    summary: "Deletes all keys of the database.",
    differences: [
      "A transaction or script cannot contain the command if the database has a search index.",
      "A leaderless keyspace refuses the command. To empty such a keyspace, drop it and create it " +
        "again.",
    ],
    syntax: "[ASYNC | SYNC]",
    translate: (args, scope) => {
      if (!hasFlushOptions(args)) throw new CommandError(SYNTAX_ERROR);
      return fanOut(scope.shards(), (shard) => ({ kind: "clear", stamp: NO_SESSION, shard }), writeOk);
    },
  },
  {
    name: "flushall",
    arity: -1,
    flags: ["write"],
    isBarrier: true,
    categories: ["keyspace", "dangerous"],
    tips: ["request_policy:all_shards", "response_policy:all_succeeded"],
    summary: "Deletes all keys of the databases 0 to 15, and of no other keyspace.",
    differences: [
      "The command empties each database atomically, but [not all at the same" +
        " moment](../limits.md#commands-that-are-not-atomic).",
      "A transaction cannot contain the command.",
    ],
    syntax: "[ASYNC | SYNC]",
    run: flushAll,
  },
];

function select(context: CommandContext, args: Arguments, position: number): void {
  findDatabase(context, args[1]!, (found) => {
    if ("error" in found) context.error(position, found.error);
    else {
      context.database = found.database;
      context.lacksDatabase = false;
      context.simple(position, "OK");
    }
  });
}

function hasFlushOptions(args: Arguments): boolean {
  const option = args.length > 1 ? optionName(args[1]!) : "SYNC";
  return args.length <= 2 && (option === "SYNC" || option === "ASYNC");
}

function flushAll(context: CommandContext, args: Arguments, position: number): void {
  if (!hasFlushOptions(args)) throw new CommandError(SYNTAX_ERROR);
  const { clock, handler } = context.server;
  const reply = (_id: number, response: ClientResponse): void => {
    if (response.kind !== "keyspaces") {
      context.error(position, errorText(response));
      return;
    }
    const databases = response.keyspaces.filter(({ name }) => isDatabase(name));
    // The handler must not be called from within its own response.
    clock.endOfTurn(() => flush(context, position, databases));
  };
  handler.execute(
    { kind: "listKeyspaces", consistency: "linearizable", forwarded: false },
    { reply },
    0,
    "forward",
  );
}

/**
 * Deletes all keys of database 0, and then those of `databases`. A step cannot use two databases.
 */
function flush(context: CommandContext, position: number, databases: readonly Keyspace[]): void {
  const { access, clock, cluster, handler } = context.server;
  // A flush that is refused for one keyspace must not empty the others.
  const denial = authorizeDatabases(access, context.identity, [undefined, ...databases]);
  if (denial !== undefined) {
    context.error(position, denial);
    return;
  }
  const others = databases.flatMap((database) =>
    new DatabaseScope(context.server, database)
      .shards()
      .map((shard) => ({ kind: "clear", stamp: NO_SESSION, keyspace: database.id, shard }) as const),
  );
  // The server sends the step, because the permission for FLUSHALL does not include FLUSHDB.
  const call = { ...requestOf(NO_KEY, [FLUSHDB]), caller: access.isOpen ? undefined : SERVER };
  const send = (request: ClientRequest): void => {
    const reply = (_id: number, response: ClientResponse): void => {
      const result = replyIn(response);
      const hasSplit = response.kind === "error" && response.error === "CROSS_SHARD" && request === call;
      // The handler must not be called from within its own response.
      if (hasSplit) clock.endOfTurn(() => send(coordinated(call)));
      else if (typeof result === "string") context.error(position, result);
      else clock.endOfTurn(() => flushOthers(context, position, others));
    };
    handler.execute(request, { reply, ordersWrites: true }, 0, "forward");
  };
  send(cluster.groupsOf(undefined).count === 1 ? call : coordinated(call));
}

/** Database 0 is empty by now, so no error may say that nothing was done. */
function flushOthers(context: CommandContext, position: number, requests: readonly ClientRequest[]): void {
  const [request, ...rest] = requests;
  if (request === undefined) {
    context.simple(position, "OK");
    return;
  }
  const reply = (_id: number, response: ClientResponse): void => {
    if (response.kind === "error") context.error(position, partialWriteText(response));
    else context.server.clock.endOfTurn(() => flushOthers(context, position, rest));
  };
  context.execute(request, { reply, ordersWrites: true }, 0);
}
