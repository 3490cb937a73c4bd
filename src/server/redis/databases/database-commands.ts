/**
 * Redis' databases. 0 is the default keyspace, whose keys are spread over all shards. 1 to 15 are colocated keyspaces, so that any of
 * their keys work together; the first SELECT creates them.
 */
import { shardId } from "../../../../protocol/ids.ts";
import {
  type ClientRequest,
  type ClientResponse,
  type Keyspace,
  NO_SESSION,
} from "../../../../protocol/messages.ts";
import { parseInt64 } from "../../../data/integer.ts";
import { type Arguments, optionName } from "../../../redis/arguments.ts";
import { type CommandRow, keyAt } from "../../../redis/command.ts";
import { errorText, LOADING, NO_DATABASE, NOT_AN_INTEGER, SYNTAX_ERROR } from "../../../redis/errors.ts";
import { ScatterGather } from "../connection/scatter-gather.ts";
import type { CommandContext } from "../context.ts";
import { findDatabase } from "./database-search.ts";
import { DATABASES, isDatabase, shardOfDatabase } from "./databases.ts";
import { authorizeDatabases } from "./keyspace-access.ts";

export const DATABASE_COMMANDS: readonly CommandRow[] = [
  {
    name: "select",
    arity: 2,
    flags: ["loading", "stale", "fast"],
    isBarrier: true,
    group: "connection",
    categories: ["connection"],
    summary: "Chooses a database from 0 to 15, or a keyspace by its name.",
    syntax: "index:integer",
    run: select,
  },
  {
    name: "flushdb",
    arity: -1,
    flags: ["write"],
    isBarrier: true,
    isCallable: true,
    group: "server",
    categories: ["keyspace", "dangerous"],
    tips: ["request_policy:all_shards", "response_policy:all_succeeded"],
    summary: "Deletes all keys of the database.",
    syntax: "[ASYNC | SYNC]",
    run: (context, args, slot) => {
      if (hasFlushOptions(context, args, slot)) flush(context, slot, [context.database]);
    },
  },
  {
    name: "flushall",
    arity: -1,
    flags: ["write"],
    isBarrier: true,
    group: "server",
    categories: ["keyspace", "dangerous"],
    tips: ["request_policy:all_shards", "response_policy:all_succeeded"],
    summary: "Deletes all keys of the databases 0 to 15, and of no other keyspace.",
    syntax: "[ASYNC | SYNC]",
    run: flushAll,
  },
  {
    name: "swapdb",
    arity: 3,
    flags: ["write", "fast"],
    isBarrier: true,
    group: "server",
    categories: ["keyspace", "dangerous"],
    summary: "Returns an error: databases lie on different nodes and can't change places.",
    syntax: "index1:integer index2:integer",
    run: (context, _args, slot) =>
      context.error(slot, "ERR SWAPDB is not supported: databases lie on different nodes"),
  },
  {
    name: "move",
    arity: 3,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    group: "generic",
    categories: ["keyspace"],
    summary:
      "Returns an error: databases lie on different nodes, and no key can move between them in one step.",
    syntax: "key db:integer",
    run: refuseMove,
  },
];

const NO_MOVE =
  "ERR MOVE is not supported: databases lie on different nodes; use COPY with DB, then delete the key";

function select(context: CommandContext, args: Arguments, slot: number): void {
  findDatabase(context, args[1]!, (found) => {
    if ("error" in found) context.error(slot, found.error);
    else {
      context.database = found.database;
      context.simple(slot, "OK");
    }
  });
}

function refuseMove(context: CommandContext, args: Arguments, slot: number): void {
  const index = parseInt64(args[2]!);
  if (index === undefined) context.error(slot, NOT_AN_INTEGER);
  else if (index < 0n || index >= DATABASES) context.error(slot, NO_DATABASE);
  else context.error(slot, NO_MOVE);
}

/** Whether the options of a flush are valid. If not, the command was answered. */
function hasFlushOptions(context: CommandContext, args: Arguments, slot: number): boolean {
  const option = args.length > 1 ? optionName(args[1]!) : "SYNC";
  if (args.length <= 2 && (option === "SYNC" || option === "ASYNC")) return true;
  context.error(slot, SYNTAX_ERROR);
  return false;
}

function flushAll(context: CommandContext, args: Arguments, slot: number): void {
  if (!hasFlushOptions(context, args, slot)) return;
  const { clock, handler } = context.server;
  const reply = (_id: number, response: ClientResponse): void => {
    if (response.kind !== "keyspaces") {
      context.error(slot, errorText(response));
      return;
    }
    const databases = response.keyspaces.filter(({ name }) => isDatabase(name));
    // The handler must not be called from within its own response.
    clock.endOfTurn(() => flush(context, slot, [undefined, ...databases]));
  };
  handler.execute(
    { kind: "listKeyspaces", consistency: "linearizable", forwarded: false },
    { reply },
    0,
    "forward",
  );
}

/** Deletes all keys of keyspaces, shard by shard. `undefined` is the default one. */
function flush(context: CommandContext, slot: number, keyspaces: readonly (Keyspace | undefined)[]): void {
  const shards = context.server.cluster.topology()?.shards.length;
  if (shards === undefined) {
    context.error(slot, LOADING);
    return;
  }
  // A flush that is refused for one keyspace must not empty the others.
  const denial =
    keyspaces.length > 1 ? authorizeDatabases(context.server.access, context.identity, keyspaces) : undefined;
  if (denial !== undefined) {
    context.error(slot, denial);
    return;
  }
  const requests = keyspaces.flatMap((keyspace): ClientRequest[] => {
    const clear = { kind: "clear", stamp: NO_SESSION, keyspace: keyspace?.id } as const;
    const only = shardOfDatabase(keyspace, shards);
    return only !== undefined
      ? [{ ...clear, shard: only }]
      : Array.from({ length: shards }, (_, shard) => ({ ...clear, shard: shardId(shard) }));
  });
  new ScatterGather(context, slot, requests.length, {
    request: (index) => requests[index]!,
    collect: (_index, response) => (response.kind === "boolean" ? 0 : undefined),
    reply: (writer) => writer.simple("OK"),
  });
}
