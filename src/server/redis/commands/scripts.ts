import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { type Arguments, optionName } from "../../../redis/arguments.ts";
import type { Command } from "../../../redis/command.ts";
import { NO_SCRIPT, parseKeyCount } from "../../../redis/commands/eval.ts";
import { CommandError } from "../../../redis/errors.ts";
import type { Script } from "../../../redis/lua/script.ts";
import { scriptOf } from "../../../redis/lua/script.ts";
import type { ScriptCache } from "../../../redis/lua/script-cache.ts";
import { refusedWith } from "../../../redis/refusal.ts";
import type { CommandContext, ServerContext } from "../context.ts";
import type { CommandRow } from "./server-command.ts";

export const SCRIPT_COMMANDS: readonly CommandRow[] = [
  {
    name: "script",
    arity: -2,
    flags: [],
    summary: "Commands about the scripts that the nodes have cached.",
    differences: ["The [cache of scripts](../scripts.md#cached-scripts) has a size limit."],
    subcommands: [
      {
        name: "load",
        arity: 3,
        flags: ["noscript", "stale"],
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        summary: "Keeps a script for EVALSHA, and returns its SHA-1 hash.",
        syntax: "script",
        run: load,
        execute: (_transaction, args, reply, environment) => {
          const script = scriptOf(args[2]!);
          const error = environment.validateScript(script);
          if (error !== undefined) throw new CommandError(error);
          reply.text(script.sha);
        },
      },
      {
        name: "exists",
        arity: -3,
        flags: ["noscript"],
        tips: ["request_policy:all_shards", "response_policy:agg_logical_and"],
        summary: "Tells for each hash whether the script is cached.",
        syntax: "sha1 ...",
        run: (context, args, position) => {
          const { scripts, scriptCopies } = context.server;
          const found = args.slice(2).map((sha) => scripts.find(fromUtf8(sha)));
          // Some libraries skip SCRIPT LOAD for a script that exists, and then rely on it all the same.
          for (const script of found) if (script !== undefined) scriptCopies.adopt(script);
          const writer = context.begin(position);
          writer.arrayHeader(found.length);
          for (const script of found) writer.integer(script === undefined ? 0 : 1);
          context.end(position);
        },
      },
      {
        name: "flush",
        arity: -2,
        flags: ["noscript"],
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        summary: "Forgets all scripts.",
        syntax: "[ASYNC | SYNC]",
        run: (context, args, position) => {
          const option = args[2] === undefined ? "SYNC" : optionName(args[2]);
          if (args.length > 3 || (option !== "SYNC" && option !== "ASYNC"))
            throw new CommandError("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
          context.server.sharing.flushScripts(() => context.simple(position, "OK"));
        },
      },
      {
        name: "kill",
        arity: 2,
        flags: ["noscript", "allow_busy"],
        tips: ["request_policy:all_shards", "response_policy:one_succeeded"],
        ...refusedWith(
          "NOTBUSY No scripts in execution right now.",
          "a node ends long scripts by itself, and takes no commands meanwhile",
        ),
      },
    ],
  },
];

/**
 * The arguments that the leader gets for a command, or the error reply. Adds the script or library that they
 * name by hash to `named`.
 */
export function prepareCall(
  { scripts, scriptCopies, functions }: Pick<ServerContext, "scripts" | "scriptCopies" | "functions">,
  command: Command,
  args: Arguments,
  named: Script[],
  caller?: { script: Script | undefined },
): Arguments | string {
  if (command.row.group !== "scripting") return args;
  const isFunction = command.name.startsWith("fcall");
  const script = isFunction
    ? (functions.error ?? functions.find(args[1]!))
    : resolveScript(scripts, command, args);
  if (typeof script === "string") return script;
  if (caller !== undefined) caller.script = script;
  if (command.name === "script|load") scriptCopies.load(script!, () => {});
  const isNamed = isFunction || command.name.startsWith("evalsha");
  if (isNamed && script !== undefined && !named.includes(script)) named.push(script);
  return isFunction ? [...args, utf8(script?.sha ?? "")] : args;
}

/**
 * Caches the script of EVAL or SCRIPT LOAD, or finds that of EVALSHA. A string is the error reply;
 * `undefined`: another command.
 */
function resolveScript(scripts: ScriptCache, command: Command, args: Arguments): Script | string | undefined {
  if (!command.isScript) return command.name === "script|load" ? scripts.add(args[2]!) : undefined;
  const isHash = command.name.startsWith("evalsha");
  const count = parseKeyCount(args, isHash);
  if (typeof count === "string") return count;
  return isHash ? (scripts.find(fromUtf8(args[1]!)) ?? NO_SCRIPT) : scripts.add(args[1]!);
}

function load(context: CommandContext, args: Arguments, position: number): void {
  const { scripts, scriptCopies } = context.server;
  const script = scripts.add(args[2]!);
  if (typeof script === "string") throw new CommandError(script);
  scriptCopies.load(script, () => {
    context.begin(position).text(script.sha);
    context.end(position);
  });
}
