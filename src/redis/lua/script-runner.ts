import type { ByteWriter } from "../../../protocol/cbor.ts";
import { RespWriter } from "../../../protocol/resp.ts";
import { utf8 } from "../../lib/bytes.ts";
import type { CallContext } from "../../server/redis/call-context.ts";
import { findCommand } from "../../server/redis/command-table.ts";
import { isCallable } from "../../server/redis/connection/transaction.ts";
import type { CallHost } from "../../server/redis/key-access.ts";
import type { Channels, Outbox } from "../../server/redis/outbox.ts";
import { validateSizes } from "../argument-sizes.ts";
import { type Arguments, hasArity } from "../arguments.ts";
import { type Command, commandIn, subcommandError } from "../command.ts";
import type { LuaHost } from "./lua-host.ts";
import { scriptOf } from "./script.ts";

const UNKNOWN = utf8("-ERR Unknown Redis command called from script\r\n");
const WRONG_ARITY = utf8("-ERR Wrong number of args calling Redis command from script\r\n");
const NOT_ALLOWED = utf8("-ERR This Redis command is not allowed from script\r\n");
const READ_ONLY = utf8("-ERR Write commands are not allowed from read-only scripts.\r\n");

interface Commands {
  readonly writer: RespWriter;
  readonly context: CallContext;
}

/** Runs the scripts of one call. Their commands see the same keys as the other commands of the call. */
export class ScriptRunner implements CallHost {
  readonly #lua: LuaHost;
  readonly #outbox: Outbox;
  readonly #contextOf: (writer: RespWriter, host: CallHost) => CallContext;
  /** Holds the reply of one command. All calls share it. */
  readonly #output: ByteWriter;
  /** What the commands of scripts write with. Made for the first one. */
  #inner: Commands | undefined;

  /** `contextOf` makes the context in which the commands of scripts run. */
  constructor(
    lua: LuaHost,
    output: ByteWriter,
    outbox: Outbox,
    contextOf: (writer: RespWriter, host: CallHost) => CallContext,
  ) {
    this.#lua = lua;
    this.#output = output;
    this.#outbox = outbox;
    this.#contextOf = contextOf;
  }

  publish(topic: Channels, channel: Uint8Array, content: Uint8Array): number {
    return this.#outbox.publish(topic, channel, content);
  }

  runScript(
    text: Uint8Array,
    keys: readonly Uint8Array[],
    argv: readonly Uint8Array[],
    isRead: boolean,
    reply: RespWriter,
  ): void {
    const call = (args: Arguments, version: 2 | 3, isReadOnly: boolean): Uint8Array =>
      this.#call(args, version, isReadOnly);
    const mayRun = (args: Arguments): boolean | undefined => {
      const command = findCommand(args[0]!);
      return command && this.#commands().context.missingFor(command, args) === undefined;
    };
    this.#lua.run({ script: scriptOf(text), keys, argv, isRead, call, mayRun }, reply);
  }

  checkScript(text: Uint8Array): string | undefined {
    return this.#lua.check(scriptOf(text));
  }

  #commands(): Commands {
    if (this.#inner === undefined) {
      const writer = new RespWriter(this.#output);
      this.#inner = { writer, context: this.#contextOf(writer, this) };
    }
    return this.#inner;
  }

  #call(args: Arguments, protocolVersion: 2 | 3, isRead: boolean): Uint8Array {
    const found = findCommand(args[0]!);
    if (found === undefined) return UNKNOWN;
    const command = commandIn(found, args);
    if (!hasArity(args, command.arity)) return WRONG_ARITY;
    const problem = subcommandError(command, args);
    if (problem !== undefined) return problem.includes("wrong number") ? WRONG_ARITY : UNKNOWN;
    if (!isAllowed(command)) return NOT_ALLOWED;
    const sizeError = validateSizes(command, args);
    if (sizeError !== undefined) return utf8(`-${sizeError}\r\n`);
    // Like Redis, also refuse PUBLISH.
    const changes = command.row.flags.includes("write") || command.access === "afterWrites";
    if (isRead && changes) return READ_ONLY;
    const { writer, context } = this.#commands();
    this.#output.reset();
    writer.protocolVersion = protocolVersion;
    context.run(command, args, "lua");
    return this.#output.view();
  }
}

function isAllowed(command: Command): boolean {
  return isCallable(command) && !command.row.flags.includes("noscript");
}
