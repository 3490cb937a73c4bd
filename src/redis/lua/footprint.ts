import { fromUtf8 } from "../../lib/bytes.ts";
import type { Arguments } from "../arguments.ts";
import { type Access, type Command, countedKeys } from "../command.ts";
import { usesDeclaredKeys } from "./declared-keys.ts";
import { scriptOf } from "./script.ts";
import type { ScriptCache } from "./script-cache.ts";

/** The command and the arguments that stand for a script or a transaction in the order of a connection's commands. */
export interface Footprint {
  readonly command: Command;
  readonly args: Arguments;
}

/**
 * A script as a command on its keys; `undefined`: the command is no script. A script that may use other keys is a barrier.
 */
export function scriptFootprint(
  command: Command,
  args: Arguments,
  scripts: ScriptCache,
): Footprint | undefined {
  if (command.row.countsKeys === undefined) return undefined;
  const keys = countedKeys(args);
  const isHash = command.name.startsWith("evalsha");
  const script = scripts.find(isHash ? fromUtf8(args[1]!) : scriptOf(args[1]!).sha);
  if (typeof keys === "string" || (isHash && script === undefined))
    return { command: { ...command, access: "none" }, args };
  const onKeys: Access = command.isRead ? "readKeys" : "writeKeys";
  const access = (script?.usesDeclaredKeys ?? usesDeclaredKeys(args[1]!)) ? onKeys : "barrier";
  return { command: { ...command, access, firstKey: 1, lastKey: -1, keyStep: 1 }, args: [args[0]!, ...keys] };
}
