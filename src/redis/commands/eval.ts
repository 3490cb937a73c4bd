/** EVAL, FCALL and their variants. */
import { fromUtf8 } from "../../lib/bytes.ts";
import type { Arguments } from "../arguments.ts";
import { parseCount } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, NOT_AN_INTEGER } from "../errors.ts";
import { keysCountedAt } from "../key-specs.ts";
import { NO_FUNCTION } from "../lua/interpreter.ts";
import { SHA_DIGITS, scriptOf } from "../lua/script.ts";

export const EVAL_COMMANDS: readonly CommandRow[] = [
  evalCommand("eval", "script", "Runs a Lua script atomically."),
  evalCommand("evalsha", "sha1", "Runs a Lua script that this node knows, by the SHA-1 hash of its text."),
  evalCommand("eval_ro", "script", "Runs a Lua script that only reads."),
  evalCommand("evalsha_ro", "sha1", "The same for a script that this node knows."),
  fcallCommand("fcall", "Calls a function of a library atomically."),
  fcallCommand("fcall_ro", "Calls a function that has the flag no-writes."),
];

export const NO_SCRIPT = "NOSCRIPT No matching script. Please use EVAL.";

function scriptRow(name: string, source: string, summary: string): CommandRow {
  const isRead = name.endsWith("_ro");
  const readonly = isRead ? (["readonly"] as const) : [];
  return {
    name,
    arity: -3,
    flags: [...readonly, "noscript", "stale", "skip_monitor", "no_mandatory_keys", "movablekeys"],
    keys: [isRead ? keysCountedAt(2, "RO", "access") : keysCountedAt(2, "RW", "access", "update")],
    summary,
    syntax: `${source} numkeys:integer [key ...] [arg ...]`,
  };
}

function evalCommand(name: string, source: "script" | "sha1", summary: string): CommandRow {
  const isRead = name.endsWith("_ro");
  const isHash = source === "sha1";
  return {
    ...scriptRow(name, source, summary),
    execute: (_transaction, args, _reply, environment) => {
      const count = parseKeyCount(args, isHash);
      if (typeof count === "string") throw new CommandError(count);
      const script = isHash ? environment.findScript(args[1]!) : scriptOf(args[1]!);
      if (script === undefined) throw new CommandError(NO_SCRIPT);
      environment.runScript({ script, keys: args.slice(3, 3 + count), argv: args.slice(3 + count), isRead });
    },
  };
}

/**
 * The client's node appends an argument: the hash of the function's library, or an empty one if there is no
 * such function.
 */
function fcallCommand(name: string, summary: string): CommandRow {
  const isRead = name.endsWith("_ro");
  return {
    ...scriptRow(name, "function", summary),
    execute: (_transaction, args, _reply, environment) => {
      const script = environment.findScript(args.at(-1)!);
      if (script === undefined) throw new CommandError(NO_FUNCTION);
      const count =
        validateKeyCount(parseCount(args[2]!), args.length - 1) ?? "ERR Bad number of keys provided";
      if (typeof count === "string") throw new CommandError(count);
      const [keys, argv] = [args.slice(3, 3 + count), args.slice(3 + count, -1)];
      environment.runScript({ script, functionName: fromUtf8(args[1]!).toLowerCase(), keys, argv, isRead });
    },
  };
}

/** The number of keys, or the error reply. As in Redis, the length of a hash is checked first. */
export function parseKeyCount(args: Arguments, isHash: boolean): number | string {
  if (isHash && args[1]!.length !== SHA_DIGITS) return NO_SCRIPT;
  return validateKeyCount(parseCount(args[2]!), args.length) ?? NOT_AN_INTEGER;
}

function validateKeyCount(count: number | undefined, argumentCount: number): number | string | undefined {
  if (count === undefined) return undefined;
  if (count > argumentCount - 3) return "ERR Number of keys can't be greater than number of args";
  return count < 0 ? "ERR Number of keys can't be negative" : count;
}
