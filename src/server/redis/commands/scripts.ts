/**
 * EVAL and SCRIPT. A script runs on the leader of the shard that has its keys. The node of the client keeps the text of the scripts, and
 * sends it along.
 */
import { ByteWriter } from "../../../../protocol/cbor.ts";
import { appendCommand } from "../../../../protocol/command-list.ts";
import { NO_SESSION } from "../../../../protocol/messages.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { type Arguments, optionName } from "../../../redis/arguments.ts";
import { type CommandRow, countedKeys } from "../../../redis/command.ts";
import { SHAPE } from "../../../redis/reply-shapes.ts";
import { refusalOfKeys } from "../connection/transaction-commands.ts";
import type { CommandContext } from "../context.ts";
import { CommandError } from "../key-access.ts";

export const SCRIPT_COMMANDS: readonly CommandRow[] = [
  evalCommand("eval", "script", "Runs a Lua script. All its keys must lie in one shard."),
  evalCommand("evalsha", "sha1", "Runs a Lua script that this node knows, by the SHA-1 hash of its text."),
  evalCommand("eval_ro", "script", "Runs a Lua script that only reads."),
  evalCommand("evalsha_ro", "sha1", "The same for a script that this node knows."),
  {
    name: "script",
    arity: -2,
    flags: [],
    group: "scripting",
    summary: "Commands about the scripts that this node knows.",
    subcommands: [
      {
        name: "load",
        arity: 3,
        flags: ["noscript", "stale"],
        group: "scripting",
        categories: ["scripting"],
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        summary: "Keeps a script for EVALSHA, and returns its SHA-1 hash.",
        syntax: "script",
        run: load,
        // Nodes of version 0.2.0 ask a leader whether a script compiles.
        evaluate: (_keys, args, reply, host) => {
          const error = host.checkScript(args[2]!);
          if (error !== undefined) throw new CommandError(error);
          reply.simple("OK");
        },
      },
      {
        name: "exists",
        arity: -3,
        flags: ["noscript"],
        group: "scripting",
        categories: ["scripting"],
        tips: ["request_policy:all_shards", "response_policy:agg_logical_and"],
        summary: "Tells for each hash whether the node knows the script.",
        syntax: "sha1 ...",
        run: (context, args, slot) => {
          const writer = context.begin(slot);
          writer.arrayHeader(args.length - 2);
          for (const sha of args.slice(2)) {
            writer.integer(context.server.scripts.find(fromUtf8(sha)) === undefined ? 0 : 1);
          }
          context.end(slot);
        },
      },
      {
        name: "flush",
        arity: -2,
        flags: ["noscript"],
        group: "scripting",
        categories: ["scripting"],
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        summary: "Forgets all scripts.",
        syntax: "[ASYNC | SYNC]",
        run: (context, args, slot) => {
          const option = args[2] === undefined ? "SYNC" : optionName(args[2]);
          if (args.length > 3 || (option !== "SYNC" && option !== "ASYNC")) {
            context.error(slot, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
            return;
          }
          context.server.scripts.clear();
          context.simple(slot, "OK");
        },
      },
      {
        name: "kill",
        arity: 2,
        flags: ["noscript", "allow_busy"],
        group: "scripting",
        categories: ["scripting"],
        tips: ["request_policy:all_shards", "response_policy:one_succeeded"],
        summary: "Returns an error: a node ends long scripts by itself, and takes no commands meanwhile.",
        run: (context, _args, slot) => context.error(slot, "NOTBUSY No scripts in execution right now."),
      },
    ],
  },
];

const EVAL = utf8("eval");
const EVAL_READ_ONLY = utf8("eval_ro");
const NO_KEY = new Uint8Array(0);
/** A SHA-1 hash in hexadecimal digits. */
const SHA_BYTES = 40;
/** Most bytes in front of an argument, and of all. */
const HEAD_BYTES_MAX = 9;
const NO_SCRIPT = "NOSCRIPT No matching script. Please use EVAL.";

function evalCommand(name: string, source: "script" | "sha1", summary: string): CommandRow {
  const isRead = name.endsWith("_ro");
  const readonly = isRead ? (["readonly"] as const) : [];
  return {
    name,
    arity: -3,
    flags: [...readonly, "noscript", "stale", "skip_monitor", "no_mandatory_keys", "movablekeys"],
    countsKeys: isRead ? ["RO", "access"] : ["RW", "access", "update"],
    isCallable: true,
    group: "scripting",
    categories: ["scripting"],
    summary,
    syntax: `${source} numkeys:integer [key ...] [arg ...]`,
    run: (context, args, slot) => evaluate(context, args, slot, source === "sha1", isRead),
    evaluate: (_keys, args, reply, host) => {
      const keys = keysOfScript(args, source === "sha1");
      if (typeof keys === "string") throw new CommandError(keys);
      // A transaction may have queued the hash of a script that its node did not know.
      if (source === "sha1") throw new CommandError(NO_SCRIPT);
      host.runScript(args[1]!, keys, args.slice(3 + keys.length), isRead, reply);
    },
  };
}

/** The keys of a script, or the error. Like Redis, it looks at the form of a hash before the keys. */
function keysOfScript(args: Arguments, isHash: boolean): readonly Uint8Array[] | string {
  return isHash && args[1]!.length !== SHA_BYTES ? NO_SCRIPT : countedKeys(args);
}

function evaluate(
  context: CommandContext,
  args: Arguments,
  slot: number,
  isHash: boolean,
  isRead: boolean,
): void {
  const keys = keysOfScript(args, isHash);
  const refusal = typeof keys === "string" ? keys : refusalOfKeys(context, keys);
  const { scripts } = context.server;
  const script =
    refusal ?? (isHash ? (scripts.find(fromUtf8(args[1]!)) ?? NO_SCRIPT) : scripts.add(args[1]!));
  if (typeof script === "string") {
    context.error(slot, script);
    return;
  }
  const command = [isRead ? EVAL_READ_ONLY : EVAL, script.text, ...args.slice(2)];
  const writer = new ByteWriter(
    command.reduce((bytes, arg) => bytes + arg.length + HEAD_BYTES_MAX, HEAD_BYTES_MAX),
  );
  appendCommand(writer, command);
  const call = {
    key: (keys as readonly Uint8Array[])[0] ?? NO_KEY,
    commands: writer.view(),
    isTransaction: false,
    protocolVersion: context.protocolVersion,
  };
  if (isRead) context.request({ kind: "query", ...call, consistency: "linearizable" }, slot, SHAPE.reply);
  else context.request({ kind: "call", stamp: NO_SESSION, ...call }, slot, SHAPE.reply);
}

function load(context: CommandContext, args: Arguments, slot: number): void {
  const script = context.server.scripts.add(args[2]!);
  const writer = context.begin(slot);
  if (typeof script === "string") writer.error(script);
  else writer.text(script.sha);
  context.end(slot);
}
