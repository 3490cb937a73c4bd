/**
 * MULTI and WATCH. The commands of a transaction run together on the leader of their group, or on the
 * coordinator.
 */

import type { Step } from "../../../../protocol/client/call-codec.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { USE } from "../../../memory/uses.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { CommandError, CROSS_SLOT, OUT_OF_MEMORY } from "../../../redis/errors.ts";
import { keysFrom } from "../../../redis/key-specs.ts";
import type { Script } from "../../../redis/lua/script.ts";
import { type WriteReply, writeOk } from "../../../redis/translation.ts";
import { GroupMap } from "../cluster/group-map.ts";
import { keysByGroup, queryGroups } from "../connection/group-queries.ts";
import { replyIn } from "../connection/local-call.ts";
import { isLocalInMulti, QueuedCommands } from "../connection/queued-commands.ts";
import { bytesOfWatch, type WatchedKey } from "../connection/watch-list.ts";
import type { CommandContext } from "../context.ts";
import { validateAtomicKeys } from "../databases/database-scope.ts";
import { prepareCall } from "./scripts.ts";
import type { CommandRow } from "./server-command.ts";

export const TRANSACTION_COMMANDS: readonly CommandRow[] = [
  {
    name: "multi",
    arity: 1,
    flags: ["noscript", "loading", "stale", "fast", "allow_busy"],
    runsInTransaction: true,
    summary: "Begins a transaction: the next commands wait for EXEC.",
    run: (context, _args, position) => {
      if (context.transaction !== undefined) throw new CommandError("ERR MULTI calls can not be nested");
      context.transaction = new QueuedCommands();
      context.simple(position, "OK");
    },
  },
  {
    name: "exec",
    arity: 1,
    flags: ["noscript", "loading", "stale", "skip_slowlog"],
    runsInTransaction: true,
    summary: "Runs the commands of the transaction atomically.",
    differences: [
      "The command also returns null if the leader of a watched key has changed.",
      "The command also returns null if `WATCH` has failed with a temporary error, or at the limit of" +
        " CPU time.",
      "The total size of the queued commands is [limited](../scripts.md#limits).",
    ],
    prepare: takeBlock,
  },
  {
    name: "discard",
    arity: 1,
    flags: ["noscript", "loading", "stale", "fast", "allow_busy"],
    runsInTransaction: true,
    summary: "Ends the transaction without running its commands.",
    run: (context, _args, position) => {
      if (context.transaction === undefined) throw new CommandError("ERR DISCARD without MULTI");
      context.transaction = undefined;
      context.watched.clear();
      context.simple(position, "OK");
    },
  },
  {
    name: "watch",
    arity: -2,
    flags: ["noscript", "loading", "stale", "fast", "allow_busy"],
    keys: [keysFrom(1, 1, "RO")],
    isBarrier: true,
    isDivisible: true,
    runsInTransaction: true,
    summary: "Makes the next EXEC do nothing if one of the keys changes until then.",
    differences: [
      "The watched keys must belong to the database of the transaction.",
      "If [too many keys](../scripts.md#limits) of one shard are watched, `EXEC` returns null for the " +
        "oldest watches.",
    ],
    syntax: "key ...",
    run: watch,
    execute: (transaction, args, _reply, { output }) => {
      const tokens = args.slice(1).map((key) => transaction.watch(key));
      output.raw(utf8(tokens.join("\n")));
    },
  },
  {
    name: "unwatch",
    arity: 1,
    flags: ["noscript", "loading", "stale", "fast", "allow_busy"],
    translate: () => writeOk,
    summary: "Forgets the watched keys.",
    run: (context, _args, position) => {
      context.watched.clear();
      context.simple(position, "OK");
    },
  },
];

const WATCHED_ELSEWHERE =
  "ERR EXEC can't check keys that are watched in another database: WATCH them after SELECT";

function watch(context: CommandContext, args: Arguments, position: number): void {
  if (context.transaction !== undefined) throw new CommandError("ERR WATCH inside MULTI is not allowed");
  const error = validateAtomicKeys(context, args.slice(1));
  if (error !== undefined) throw new CommandError(error);
  requestTokens(context, args, position, context.server.cluster.groupsOf(context.database));
}

/** Only the leaders know which keys change, also after READONLY. */
function requestTokens(context: CommandContext, args: Arguments, position: number, groups: GroupMap): void {
  const { database, server } = context;
  const keys = args.slice(1);
  const parts = keysByGroup(groups, keys);
  const stepOf = (own: readonly Uint8Array[]): Step => [args[0]!, ...own];
  queryGroups(context, parts, { consistency: "lease", stepOf, parse: tokensIn }, (results) => {
    const error = results.find((result) => typeof result === "string");
    const bytes = keys.reduce((sum, key) => sum + bytesOfWatch(key), context.watched.bytes);
    if (error?.startsWith(CROSS_SLOT) && groups.count < server.shards)
      requestTokens(context, args, position, new GroupMap(server.shards));
    else if (error !== undefined) context.error(position, error);
    else if (!context.memory.keep(USE.watchedKeys, bytes)) context.error(position, OUT_OF_MEMORY);
    else {
      for (const [part, tokens] of results.entries())
        for (const [i, key] of parts[part]!.keys.entries())
          context.watched.add(database, key, utf8(tokens[i]!));
      context.simple(position, "OK");
    }
  });
}

/** A string is an error. */
function tokensIn(response: ClientResponse): readonly string[] | string {
  const result = replyIn(response);
  return typeof result === "string" ? result : fromUtf8(result).split("\n");
}

function hasToken(watched: WatchedKey): watched is WatchedKey & { readonly token: Uint8Array } {
  return watched.token !== undefined;
}

/** Ends the connection's transaction, and returns its commands as one step. */
function takeBlock(context: CommandContext, scripts: Script[]): Step | WriteReply {
  const { transaction } = context;
  context.transaction = undefined;
  if (transaction === undefined) throw new CommandError("ERR EXEC without MULTI");
  const watched = context.watched.all.filter(hasToken);
  const isGuarded = watched.length === context.watched.size;
  context.watched.clear();
  if (transaction.isAborted)
    throw new CommandError("EXECABORT Transaction discarded because of previous errors.");
  if (!isGuarded) return (reply) => reply.nullArray();
  const forLeader = transaction.commands.filter(({ command }) => !isLocalInMulti(command));
  if (forLeader.length === 0 && watched.length === 0) return (reply) => reply.arrayHeader(0);
  const keys = [...transaction.keys, ...watched.map(({ key }) => key)];
  const isElsewhere = watched.some(({ database }) => database?.id !== context.database?.id);
  const error =
    (isElsewhere ? WATCHED_ELSEWHERE : validateAtomicKeys(context, keys)) ??
    (transaction.readsFunctions ? context.server.functions.error : undefined);
  if (error !== undefined) throw new CommandError(error);
  const commands = forLeader.map(({ command, args }) => {
    const prepared = prepareCall(context.server, command, args, scripts);
    // The leader reports an error in the reply of the command.
    return typeof prepared === "string" ? args : prepared;
  });
  return { watched, commands };
}
