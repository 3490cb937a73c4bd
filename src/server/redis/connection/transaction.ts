import { ByteWriter } from "../../../../protocol/cbor.ts";
import { appendCommand } from "../../../../protocol/command-list.ts";
import { CALL_BYTES_MAX } from "../../../../protocol/limits.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { type Access, keysIn } from "../../../redis/command.ts";
import { scriptOf } from "../../../redis/lua/script.ts";
import type { Command } from "../commands/server-command.ts";
import type { QueuedCommands } from "./queued-commands.ts";

/** The commands that a connection has queued since MULTI. */
export class Transaction implements QueuedCommands {
  isAborted = false;
  readonly #commands = new ByteWriter();
  readonly #keys: Uint8Array[] = [];
  readonly scripts = new Map<string, Uint8Array>();
  #count = 0;
  #isRead = true;
  #usesAnyKey = false;

  get count(): number {
    return this.#count;
  }

  get isRead(): boolean {
    return this.#isRead;
  }

  get keys(): readonly Uint8Array[] {
    return this.#keys;
  }

  get commands(): Uint8Array {
    return this.#commands.view();
  }

  /** Queues a command. Returns why it can't be part of a transaction; `undefined`: it can. */
  add(command: Command, args: Arguments): string | undefined {
    if (!command.isTransactional || command.row.feature !== undefined)
      return "ERR Command not allowed inside a transaction";
    const { length } = this.#commands;
    appendCommand(this.#commands, args);
    if (this.#commands.length > CALL_BYTES_MAX) {
      this.#commands.truncate(length);
      return `ERR a transaction may have at most ${CALL_BYTES_MAX} bytes`;
    }
    this.#count++;
    const { isScript } = command;
    if (isScript && !command.name.startsWith("evalsha")) this.scripts.set(scriptOf(args[1]!).sha, args[1]!);
    if (command.isWrite) this.#isRead = false;
    if (command.firstKey === 0) this.#usesAnyKey ||= command.access !== "none" || isScript;
    for (const key of keysIn(command, args)) this.#keys.push(key);
    return undefined;
  }

  /**
   * EXEC as a command on the keys of the transaction, for the order of the connection's commands. `isWatching`: it also depends on other
   * keys.
   */
  footprint(exec: Command, isWatching: boolean): { command: Command; args: Arguments } {
    const access: Access =
      this.#usesAnyKey || isWatching ? "barrier" : this.#isRead ? "readKeys" : "writeKeys";
    const command = { ...exec, access, firstKey: 1, lastKey: -1, keyStep: 1 };
    return { command, args: [EXEC, ...this.#keys] };
  }
}

const EXEC = Buffer.from("exec");
