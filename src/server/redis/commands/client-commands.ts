/** CLIENT: commands about connections. */

import { fromUtf8 } from "../../../lib/bytes.ts";
import { USE } from "../../../memory/uses.ts";
import { type Arguments, optionName, shownText } from "../../../redis/arguments.ts";
import { CommandError, OUT_OF_MEMORY, SYNTAX_ERROR } from "../../../redis/errors.ts";
import { UNBLOCK } from "../blocking/unblock-command.ts";
import { killClients, listClients } from "../cluster/client-list.ts";
import type { CommandContext } from "../context.ts";
import { TRACKING_COMMANDS } from "../tracking/tracking-commands.ts";
import { PAUSE_COMMANDS } from "./pause-commands.ts";
import type { CommandRow } from "./server-command.ts";

const VALKEY_FILTERS =
  "The filters that Valkey has added, such as `NAME`, `IDLE` and `NOT-USER`, are missing.";
const ALWAYS_EVICTS =
  "ERR CLIENT NO-EVICT ON is not supported: a node that is short of memory closes any client that has stopped sending or reading; keep reading the replies";

export const CLIENT_COMMAND: CommandRow = {
  name: "client",
  arity: -2,
  flags: [],
  summary: "Commands about connections.",
  subcommands: [
    {
      name: "id",
      arity: 2,
      flags: ["noscript", "loading", "stale"],
      summary: "Returns the id of the connection.",
      run: (context, _args, position) => {
        context.begin(position).integer(context.id);
        context.end(position);
      },
    },
    {
      name: "getname",
      arity: 2,
      flags: ["noscript", "loading", "stale"],
      summary: "Returns the name of the connection.",
      run: getName,
    },
    {
      name: "setname",
      arity: 3,
      flags: ["noscript", "loading", "stale"],
      summary: "Names the connection.",
      syntax: "connection-name",
      run: setName,
    },
    {
      name: "setinfo",
      arity: 4,
      flags: ["noscript", "loading", "stale"],
      summary: "Stores the name or the version of the client library.",
      syntax: "(LIB-NAME libname | LIB-VER libver)",
      run: setInfo,
    },
    {
      name: "list",
      arity: -2,
      flags: ["admin", "noscript", "loading", "stale"],
      tips: ["nondeterministic_output"],
      summary: "Lists the Redis connections of all nodes.",
      differences: [
        "The command covers all nodes that respond. With `--redirect moved`, it covers only the node " +
          "that you are connected to.",
        VALKEY_FILTERS,
      ],
      syntax: "[TYPE (NORMAL | MASTER | REPLICA | PUBSUB)] [ID client-id:integer ...]",
      run: listClients,
    },
    {
      name: "info",
      arity: 2,
      flags: ["noscript", "loading", "stale"],
      tips: ["nondeterministic_output"],
      summary: "Describes the connection.",
      differences: [
        "The reply lacks the fields about Redis' internals, such as `fd`, `qbuf-free`, `obl`, `oll` " +
          "and `events`. The lines of `CLIENT LIST` lack them too.",
      ],
      run: (context, _args, position) => {
        context.begin(position).verbatim(`${context.describe()}\n`);
        context.end(position);
      },
    },
    {
      name: "kill",
      arity: -3,
      flags: ["admin", "noscript", "loading", "stale"],
      summary: "Closes Redis connections on all nodes.",
      differences: ["The command covers all nodes that respond.", VALKEY_FILTERS],
      syntax:
        "(address | [ID client-id:integer] [TYPE (NORMAL | MASTER | REPLICA | PUBSUB)] [USER username] [ADDR address] " +
        "[LADDR address] [SKIPME (YES | NO)] [MAXAGE maxage:integer])",
      run: killClients,
    },
    UNBLOCK,
    ...PAUSE_COMMANDS,
    {
      name: "no-touch",
      arity: 3,
      flags: ["noscript", "loading", "stale"],
      isBarrier: true,
      summary: "With ON, this connection's reads do not count as uses for eviction, except TOUCH.",
      differences: [
        "The connection's writes still count as uses of their keys.",
        "Inside `MULTI`, the switch takes effect after `EXEC`.",
      ],
      syntax: "(ON | OFF)",
      run: setNoTouch,
    },
    {
      name: "no-evict",
      arity: 3,
      flags: ["admin", "noscript", "loading", "stale"],
      summary: "Accepts only OFF: a node that is short of memory may close any client that has stalled.",
      syntax: "(ON | OFF)",
      run: setNoEvict,
    },
    {
      name: "reply",
      arity: 3,
      flags: ["noscript", "loading", "stale"],
      summary: "Turns replies on or off, or skips the next one.",
      syntax: "(ON | OFF | SKIP)",
      run: setReplies,
    },
    ...TRACKING_COMMANDS,
  ],
};

/**
 * The error for a client name with other than visible ASCII characters, which Redis refuses. `undefined` if
 * `name` is valid.
 */
export function clientNameError(context: CommandContext, name: string): string | undefined {
  if (!isPlainText(name)) return "ERR Client names cannot contain spaces, newlines or special characters.";
  return context.memory.keep(USE.clientNames, name.length) ? undefined : OUT_OF_MEMORY;
}

function isPlainText(text: string): boolean {
  // Redis 7.2 accepts a zero byte too.
  return /^[!-~]*$/.test(text.replaceAll("\0", ""));
}

function getName(context: CommandContext, _args: Arguments, position: number): void {
  const writer = context.begin(position);
  if (context.name === "") writer.nullBulk();
  else writer.text(context.name);
  context.end(position);
}

function setName(context: CommandContext, args: Arguments, position: number): void {
  const name = fromUtf8(args[2]!);
  const error = clientNameError(context, name);
  if (error !== undefined) throw new CommandError(error);
  context.name = name;
  context.simple(position, "OK");
}

function setInfo(context: CommandContext, args: Arguments, position: number): void {
  const option = optionName(args[2]!);
  const value = fromUtf8(args[3]!);
  if (option !== "LIB-NAME" && option !== "LIB-VER")
    throw new CommandError(`ERR Unrecognized option '${shownText(args[2]!)}'`);
  if (!isPlainText(value))
    throw new CommandError(
      `ERR ${option.toLowerCase()} cannot contain spaces, newlines or special characters.`,
    );
  if (!context.memory.keep(USE.clientNames, value.length)) throw new CommandError(OUT_OF_MEMORY);
  if (option === "LIB-NAME") context.libraryName = value;
  else context.libraryVersion = value;
  context.simple(position, "OK");
}

function setNoTouch(context: CommandContext, args: Arguments, position: number): void {
  context.isNoTouch = isOn(args[2]!);
  context.simple(position, "OK");
}

function setNoEvict(context: CommandContext, args: Arguments, position: number): void {
  if (isOn(args[2]!)) throw new CommandError(ALWAYS_EVICTS);
  context.simple(position, "OK");
}

function isOn(argument: Uint8Array): boolean {
  const mode = optionName(argument);
  if (mode !== "ON" && mode !== "OFF") throw new CommandError(SYNTAX_ERROR);
  return mode === "ON";
}

function setReplies(context: CommandContext, args: Arguments, position: number): void {
  switch (optionName(args[2]!)) {
    case "ON":
      context.setReplies("on", position);
      break;
    case "OFF":
      context.setReplies("off", position);
      break;
    case "SKIP":
      context.setReplies("skip", position);
      break;
    default:
      throw new CommandError(SYNTAX_ERROR);
  }
  context.simple(position, "OK");
}
