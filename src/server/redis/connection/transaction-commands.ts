/** MULTI and WATCH. The commands of a transaction run together on the leader of their shard, as one entry of its log. */
import { ByteWriter } from "../../../../protocol/cbor.ts";
import { appendCommand } from "../../../../protocol/command-list.ts";
import { type ClientResponse, NO_SESSION } from "../../../../protocol/messages.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { errorText } from "../../../redis/errors.ts";
import { keysFrom } from "../../../redis/key-specs.ts";
import { writeOk } from "../../../redis/translation.ts";
import { validateShard } from "../commands/dispatch.ts";
import type { CommandRow } from "../commands/server-command.ts";
import type { CommandContext } from "../context.ts";
import { CALL_RESULT } from "../context.ts";
import { Transaction } from "./transaction.ts";

export const TRANSACTION_COMMANDS: readonly CommandRow[] = [
  {
    name: "multi",
    arity: 1,
    flags: ["noscript", "loading", "stale", "fast", "allow_busy"],
    runsInTransaction: true,
    group: "transactions",
    categories: ["transaction"],
    summary: "Begins a transaction: the next commands wait for EXEC.",
    run: (context, _args, slot) => {
      if (context.transaction !== undefined) {
        context.error(slot, "ERR MULTI calls can not be nested");
        return;
      }
      context.transaction = new Transaction();
      context.simple(slot, "OK");
    },
  },
  {
    name: "exec",
    arity: 1,
    flags: ["noscript", "loading", "stale", "skip_slowlog"],
    runsInTransaction: true,
    group: "transactions",
    categories: ["transaction"],
    summary: "Runs the commands of the transaction, as one step. All keys must lie in one shard.",
    run: exec,
  },
  {
    name: "discard",
    arity: 1,
    flags: ["noscript", "loading", "stale", "fast", "allow_busy"],
    runsInTransaction: true,
    group: "transactions",
    categories: ["transaction"],
    summary: "Ends the transaction without running its commands.",
    run: (context, _args, slot) => {
      if (context.transaction === undefined) {
        context.error(slot, "ERR DISCARD without MULTI");
        return;
      }
      context.transaction = undefined;
      context.watched = [];
      context.simple(slot, "OK");
    },
  },
  {
    name: "watch",
    arity: -2,
    flags: ["noscript", "loading", "stale", "fast", "allow_busy"],
    keys: [keysFrom(1, 1, "RO")],
    isBarrier: true,
    runsInTransaction: true,
    group: "transactions",
    categories: ["transaction"],
    summary: "Makes the next EXEC do nothing if one of the keys changes until then.",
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
    group: "transactions",
    categories: ["transaction"],
    summary: "Forgets the watched keys.",
    run: (context, _args, slot) => {
      context.watched = [];
      context.simple(slot, "OK");
    },
  },
];

const WATCH = utf8("watch");
const NO_KEY = new Uint8Array(0);
const WATCHED_ELSEWHERE =
  "ERR EXEC can't check keys that are watched in another database: WATCH them after SELECT";

function watch(context: CommandContext, args: Arguments, slot: number): void {
  if (context.transaction !== undefined) {
    context.error(slot, "ERR WATCH inside MULTI is not allowed");
    return;
  }
  const refusal = validateShard(context, args.slice(1));
  if (refusal !== undefined) {
    context.error(slot, refusal);
    return;
  }
  const writer = new ByteWriter();
  appendCommand(writer, args);
  const { protocolVersion } = context;
  // An EXEC with wrong arguments is refused at once, and begins a new list. It must forget these keys too.
  const { database, watched } = context;
  const reply = (_id: number, response: ClientResponse): void => {
    if (response.kind !== "value" || response.value === undefined) {
      context.error(slot, errorText(response));
      return;
    }
    const marks = fromUtf8(response.value).split("\n");
    for (const [i, key] of args.slice(1).entries()) watched.push({ database, key, mark: utf8(marks[i]!) });
    context.simple(slot, "OK");
  };
  const query = { key: args[1]!, commands: writer.copy(), isTransaction: false, protocolVersion };
  // Only the leader knows which keys change, also after READONLY.
  context.execute({ kind: "query", ...query, consistency: "lease" }, { reply }, 0);
}

function exec(context: CommandContext, _args: Arguments, slot: number): void {
  const { transaction, watched, protocolVersion } = context;
  context.transaction = undefined;
  if (transaction === undefined) {
    context.error(slot, "ERR EXEC without MULTI");
    return;
  }
  context.watched = [];
  if (transaction.isAborted) {
    context.error(slot, "EXECABORT Transaction discarded because of previous errors.");
    return;
  }
  if (transaction.count === 0 && watched.length === 0) {
    context.begin(slot).arrayHeader(0);
    context.end(slot);
    return;
  }
  const keys = [...transaction.keys, ...watched.map(({ key }) => key)];
  const isElsewhere = watched.some(({ database }) => database?.id !== context.database?.id);
  const refusal = isElsewhere ? WATCHED_ELSEWHERE : validateShard(context, keys);
  if (refusal !== undefined) {
    context.error(slot, refusal);
    return;
  }
  // As after EVAL, clients may send the hashes from now on.
  for (const script of transaction.scripts.values()) context.server.scripts.add(script);
  const writer = new ByteWriter();
  if (watched.length > 0) {
    appendCommand(writer, [WATCH, ...watched.flatMap(({ key, mark }) => [key, mark])]);
  }
  writer.append(transaction.commands);
  const call = { key: keys[0] ?? NO_KEY, commands: writer.copy(), isTransaction: true, protocolVersion };
  if (transaction.isRead) {
    const consistency = watched.length > 0 ? "lease" : "linearizable";
    context.request({ kind: "query", ...call, consistency }, slot, CALL_RESULT);
  } else context.request({ kind: "call", stamp: NO_SESSION, ...call }, slot, CALL_RESULT);
}
