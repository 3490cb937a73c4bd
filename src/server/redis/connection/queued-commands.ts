import { sizeOfStep } from "../../../../protocol/client/call-codec.ts";
import { PARSED_ARGUMENT_BYTES } from "../../../../protocol/client/request-memory.ts";
import type { StepLimits } from "../../../../protocol/step-limits.ts";
import { ownedPart } from "../../../../protocol/uint8-array.ts";
import type { Holding } from "../../../memory/memory-account.ts";
import { USE } from "../../../memory/uses.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { type Command, keysIn, mayPublish } from "../../../redis/command.ts";
import { OUT_OF_MEMORY } from "../../../redis/errors.ts";
import { readsFunctions } from "../functions/function-cache.ts";

/** The commands that a connection has queued since MULTI. */
export class QueuedCommands {
  readonly commands: QueuedCommand[] = [];
  readonly keys: Uint8Array[] = [];
  /** The number of commands that were queued. After `abort`, `commands` no longer holds them. */
  count = 0;
  isReadOnly = true;
  mayPublish = false;
  readsFunctions = false;
  /** How many of the commands run on the client's node; see `mixed-block.ts`. */
  localCount = 0;
  /** The encoded size of the commands, and their size in memory. */
  bytes = 0;
  heldBytes = 0;
  #isAborted = false;
  #hasSearch = false;
  #hasDrop = false;

  get isAborted(): boolean {
    return this.#isAborted;
  }

  /** Makes EXEC fail because a command was rejected, and frees the commands. */
  abort(): void {
    this.#isAborted = true;
    this.commands.length = this.keys.length = this.localCount = this.heldBytes = 0;
  }

  /** Returns the error if the command does not fit, or may not follow the earlier ones. */
  add(
    command: Command,
    received: Arguments,
    { stepBytesMax, remedy }: StepLimits,
    memory: Holding,
  ): string | undefined {
    const isLocal = isLocalInMulti(command);
    if (
      !isLocal &&
      (command.isWrite
        ? this.#hasDrop || this.#hasSearch
        : this.#hasDrop && command.row.flags.includes("readonly"))
    )
      return "ERR search commands and queries by labels run after the rest of their transaction, so they must follow its writes; FT.DROPINDEX must come last";
    this.#hasSearch ||= isSearch(command.row) && !command.isWrite;
    this.#hasDrop ||= isLocal && command.name.startsWith("ft.drop");
    const bytes = this.bytes + sizeOfStep(received);
    if (bytes > stepBytesMax)
      return `ERR a transaction may have at most ${stepBytesMax} bytes, and would have ${bytes} with this command${remedy}`;
    const heldBytes = this.heldBytes + bytes - this.bytes + PARSED_ARGUMENT_BYTES * received.length;
    if (!this.#isAborted && !memory.keep(USE.transactions, heldBytes)) return OUT_OF_MEMORY;
    this.bytes = bytes;
    this.count++;
    if (this.#isAborted) return undefined;
    this.heldBytes = heldBytes;
    // A short argument must not keep the whole buffer of its socket in memory.
    const args = received.map(ownedPart);
    this.commands.push({ command, args });
    if (isLocal) this.localCount++;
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
  // Only a script executes WAITAOF on its transaction. A search needs all groups, and so cannot be a part of
  // one.
  if (name === "waitaof" || isSearch(row)) return true;
  // Redis accepts this barrier in a block. It takes effect after the block.
  if (name === "client|no-touch") return true;
  if (isTransactional || row.flags.includes("no_multi") || AFFECTS_BLOCK.test(name)) return false;
  return access !== "barrier";
}

/** The queries by the labels of time series count too. */
function isSearch({ group, keys }: Command["row"]): boolean {
  return group === "search" || (group === "timeseries" && keys === undefined);
}

export interface QueuedCommand {
  readonly command: Command;
  readonly args: Arguments;
}
