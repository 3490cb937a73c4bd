import { sizeOfStep } from "../../../../protocol/client/call-codec.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { type Command, keysIn, mayPublish } from "../../../redis/command.ts";
import { readsFunctions } from "../functions/function-cache.ts";

/** The commands that a connection has queued since MULTI. */
export class QueuedCommands {
  readonly commands: QueuedCommand[] = [];
  readonly keys: Uint8Array[] = [];
  /** A command was rejected, so EXEC must fail. */
  isAborted = false;
  isReadOnly = true;
  mayPublish = false;
  readsFunctions = false;
  /** How many of the commands run on the client's node; see `mixed-block.ts`. */
  localCount = 0;
  bytes = 0;

  /** Returns the error if the command does not fit. */
  add(command: Command, args: Arguments, bytesMax: number): string | undefined {
    const bytes = this.bytes + sizeOfStep(args);
    if (bytes > bytesMax)
      return `ERR a transaction may have at most ${bytesMax} bytes, and would have ${bytes} with this command`;
    this.bytes = bytes;
    this.commands.push({ command, args });
    if (isLocalInMulti(command)) this.localCount++;
    this.isReadOnly &&= !command.isWrite;
    this.readsFunctions ||= readsFunctions(command);
    this.mayPublish ||= mayPublish(command);
    for (const key of keysIn(command, args)) this.keys.push(key);
    return undefined;
  }
}

/** These change how later commands of the block run, although they are no barriers. */
const AFFECTS_BLOCK = /^(client\|(reply|caching)|script\|flush)$/;

/**
 * Whether the command can run after the rest of its block. A barrier uses the data, or changes how the
 * connection works.
 */
export function isLocalInMulti({ name, row, access, isTransactional }: Command): boolean {
  // Only a script executes WAITAOF on its transaction.
  if (name === "waitaof") return true;
  // Redis accepts this barrier in a block. It takes effect after the block.
  if (name === "client|no-touch") return true;
  if (isTransactional || row.flags.includes("no_multi") || AFFECTS_BLOCK.test(name)) return false;
  return access !== "barrier";
}

export interface QueuedCommand {
  readonly command: Command;
  readonly args: Arguments;
}
