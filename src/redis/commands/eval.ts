/** EVAL and its variants. */
import type { Arguments } from "../arguments.ts";
import { parseCount } from "../arguments.ts";
import type { CommandRow } from "../command.ts";
import { CommandError, NOT_AN_INTEGER } from "../errors.ts";
import { keysCountedAt } from "../key-specs.ts";
import { scriptOf } from "../lua/script.ts";

export const EVAL_COMMANDS: readonly CommandRow[] = [
  evalCommand("eval", "script", "Runs a Lua script atomically."),
  evalCommand("evalsha", "sha1", "Runs a Lua script that this node knows, by the SHA-1 hash of its text."),
  evalCommand("eval_ro", "script", "Runs a Lua script that only reads."),
  evalCommand("evalsha_ro", "sha1", "The same for a script that this node knows."),
];

export const NO_SCRIPT = "NOSCRIPT No matching script. Please use EVAL.";
const SHA_DIGITS = 40;

function evalCommand(name: string, source: "script" | "sha1", summary: string): CommandRow {
  const isRead = name.endsWith("_ro");
  const isHash = source === "sha1";
  const readonly = isRead ? (["readonly"] as const) : [];
  return {
    name,
    arity: -3,
    flags: [...readonly, "noscript", "stale", "skip_monitor", "no_mandatory_keys", "movablekeys"],
    keys: [isRead ? keysCountedAt(2, "RO", "access") : keysCountedAt(2, "RW", "access", "update")],
    group: "scripting",
    categories: ["scripting"],
    summary,
    syntax: `${source} numkeys:integer [key ...] [arg ...]`,
    execute: (_transaction, args, _reply, environment) => {
      const count = parseKeyCount(args, isHash);
      if (typeof count === "string") throw new CommandError(count);
      const script = isHash ? environment.findScript(args[1]!) : scriptOf(args[1]!);
      if (script === undefined) throw new CommandError(NO_SCRIPT);
      environment.runScript(script, args.slice(3, 3 + count), args.slice(3 + count), isRead);
    },
  };
}

/** The number of keys, or the error reply. As in Redis, the length of a hash is checked first. */
export function parseKeyCount(args: Arguments, isHash: boolean): number | string {
  if (isHash && args[1]!.length !== SHA_DIGITS) return NO_SCRIPT;
  const count = parseCount(args[2]!);
  if (count === undefined) return NOT_AN_INTEGER;
  if (count > args.length - 3) return "ERR Number of keys can't be greater than number of args";
  return count < 0 ? "ERR Number of keys can't be negative" : count;
}
