/** CLIENT: commands about connections. */
import type { RespWriter } from "../../../../protocol/resp.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { type Arguments, optionName, parseCount, shownText } from "../../../redis/arguments.ts";
import { SYNTAX_ERROR } from "../../../redis/errors.ts";
import { DEFAULT_USER_NAME } from "../../../security/user.ts";
import type { CommandRow } from "../commands/server-command.ts";
import type { CommandContext, ConnectedClient } from "../context.ts";

export const CLIENT_COMMAND: CommandRow = {
  name: "client",
  arity: -2,
  flags: [],
  group: "connection",
  summary: "Commands about connections.",
  subcommands: [
    {
      name: "id",
      arity: 2,
      flags: ["noscript", "loading", "stale"],
      group: "connection",
      categories: ["connection"],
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
      group: "connection",
      categories: ["connection"],
      summary: "Returns the name of the connection.",
      run: getName,
    },
    {
      name: "setname",
      arity: 3,
      flags: ["noscript", "loading", "stale"],
      group: "connection",
      categories: ["connection"],
      summary: "Names the connection.",
      syntax: "connection-name",
      run: setName,
    },
    {
      name: "setinfo",
      arity: 4,
      flags: ["noscript", "loading", "stale"],
      group: "connection",
      categories: ["connection"],
      summary: "Stores the name or the version of the client library.",
      syntax: "(LIB-NAME libname | LIB-VER libver)",
      run: setInfo,
    },
    {
      name: "list",
      arity: -2,
      flags: ["admin", "noscript", "loading", "stale"],
      group: "connection",
      categories: ["connection"],
      tips: ["nondeterministic_output"],
      summary: "Lists the Redis connections of this node.",
      syntax: "[TYPE (NORMAL | MASTER | REPLICA | PUBSUB)] [ID client-id:integer ...]",
      run: list,
    },
    {
      name: "info",
      arity: 2,
      flags: ["noscript", "loading", "stale"],
      group: "connection",
      categories: ["connection"],
      tips: ["nondeterministic_output"],
      summary: "Describes the connection.",
      run: (context, _args, position) => {
        context.begin(position).text(`${context.describe()}\n`);
        context.end(position);
      },
    },
    {
      name: "kill",
      arity: -3,
      flags: ["admin", "noscript", "loading", "stale"],
      group: "connection",
      categories: ["connection"],
      summary: "Closes Redis connections of this node.",
      syntax:
        "(address | [ID client-id:integer] [TYPE (NORMAL | MASTER | REPLICA | PUBSUB)] [USER username] [ADDR address] " +
        "[SKIPME (YES | NO)])",
      run: kill,
    },
    {
      name: "pause",
      arity: -3,
      flags: ["admin", "noscript", "loading", "stale"],
      group: "connection",
      categories: ["connection"],
      summary: "Holds back the commands of this node's Redis clients, or only writes, for some milliseconds.",
      syntax: "timeout:integer [WRITE | ALL]",
      run: pause,
    },
    {
      name: "unpause",
      arity: 2,
      flags: ["admin", "noscript", "loading", "stale"],
      group: "connection",
      categories: ["connection"],
      summary: "Ends a pause.",
      run: (context, _args, position) => {
        context.server.pause.end();
        context.simple(position, "OK");
      },
    },
    {
      name: "no-touch",
      arity: 3,
      flags: ["noscript", "loading", "stale"],
      group: "connection",
      categories: ["connection"],
      summary: "Has no effect: Flotilla does not record when keys are read.",
      syntax: "(ON | OFF)",
      run: acceptSwitch,
    },
    {
      name: "no-evict",
      arity: 3,
      flags: ["admin", "noscript", "loading", "stale"],
      group: "connection",
      categories: ["connection"],
      summary: "Has no effect: Flotilla never evicts a connection.",
      syntax: "(ON | OFF)",
      run: acceptSwitch,
    },
    {
      name: "reply",
      arity: 3,
      flags: ["noscript", "loading", "stale"],
      group: "connection",
      categories: ["connection"],
      summary: "Turns replies on or off, or skips the next one.",
      syntax: "(ON | OFF | SKIP)",
      run: setReplies,
    },
  ],
};

/** The error for a client name with other than visible ASCII characters, which Redis refuses. `undefined` if `name` is valid. */
export function clientNameError(name: string): string | undefined {
  return isPlainText(name)
    ? undefined
    : "ERR Client names cannot contain spaces, newlines or special characters.";
}

function isPlainText(text: string): boolean {
  return /^[!-~]*$/.test(text);
}

function getName(context: CommandContext, _args: Arguments, position: number): void {
  const writer = context.begin(position);
  if (context.name === "") writer.nullBulk();
  else writer.text(context.name);
  context.end(position);
}

function setName(context: CommandContext, args: Arguments, position: number): void {
  const name = fromUtf8(args[2]!);
  const error = clientNameError(name);
  if (error !== undefined) {
    context.error(position, error);
    return;
  }
  context.name = name;
  context.simple(position, "OK");
}

function setInfo(context: CommandContext, args: Arguments, position: number): void {
  const option = optionName(args[2]!);
  const value = fromUtf8(args[3]!);
  if (option !== "LIB-NAME" && option !== "LIB-VER") {
    context.error(position, `ERR Unrecognized option '${shownText(args[2]!)}'`);
    return;
  }
  if (!isPlainText(value)) {
    context.error(
      position,
      `ERR ${option.toLowerCase()} cannot contain spaces, newlines or special characters.`,
    );
    return;
  }
  if (option === "LIB-NAME") context.libraryName = value;
  else context.libraryVersion = value;
  context.simple(position, "OK");
}

function list(context: CommandContext, args: Arguments, position: number): void {
  let connections = [...context.server.connections()];
  if (args.length > 2) {
    const option = optionName(args[2]!);
    if (option === "TYPE" && args.length === 4) {
      const type = optionName(args[3]!);
      if (!TYPES.includes(type)) {
        context.error(position, `ERR Unknown client type '${shownText(args[3]!)}'`);
        return;
      }
      connections = connections.filter((client) => typeOf(client) === type);
    } else if (option === "ID" && args.length > 3) {
      const ids = args.slice(3).map(parseCount);
      if (ids.some((id) => id === undefined || id < 1)) {
        context.error(position, "ERR Invalid client ID");
        return;
      }
      connections = connections.filter(({ id }) => ids.includes(id));
    } else {
      context.error(position, SYNTAX_ERROR);
      return;
    }
  }
  context.begin(position).text(connections.map((connection) => `${connection.describe()}\n`).join(""));
  context.end(position);
}

const TYPES = ["NORMAL", "MASTER", "REPLICA", "SLAVE", "PUBSUB"];

function typeOf({ isSubscribed }: CommandContext): string {
  return isSubscribed ? "PUBSUB" : "NORMAL";
}

function acceptSwitch(context: CommandContext, args: Arguments, position: number): void {
  const mode = optionName(args[2]!);
  if (mode === "ON" || mode === "OFF") context.simple(position, "OK");
  else context.error(position, SYNTAX_ERROR);
}

function kill(context: CommandContext, args: Arguments, position: number): void {
  const all = [...context.server.connections()];
  if (args.length === 3) {
    const address = fromUtf8(args[2]!);
    const found = all.filter(({ remote }) => remote === address);
    if (found.length === 0) context.error(position, "ERR No such client");
    else killAll(context, found, (writer) => writer.simple("OK"), position);
    return;
  }
  let found: readonly ConnectedClient[] = all;
  let skipsSelf = true;
  for (let i = 2; i < args.length; i += 2) {
    const value = args[i + 1] === undefined ? undefined : fromUtf8(args[i + 1]!);
    const option = value === undefined ? "" : optionName(args[i]!);
    const word = value?.toUpperCase() ?? "";
    let fault: string | undefined;
    if (option === "ID") {
      const id = parseCount(args[i + 1]!);
      if (id === undefined || id < 1) fault = "ERR client-id should be greater than 0";
      found = found.filter((client) => client.id === id);
    } else if (option === "TYPE") {
      if (!TYPES.includes(word)) fault = `ERR Unknown client type '${value}'`;
      found = found.filter((client) => typeOf(client) === word);
    } else if (option === "ADDR") {
      found = found.filter(({ remote }) => remote === value);
    } else if (option === "USER") {
      const isKnown =
        value === DEFAULT_USER_NAME || context.server.access.users.some(({ name }) => name === value);
      if (!isKnown) fault = `ERR No such user '${value}'`;
      found = found.filter(({ identity }) => (identity.user ?? DEFAULT_USER_NAME) === value);
    } else if (option === "SKIPME" && (word === "YES" || word === "NO")) {
      skipsSelf = word === "YES";
    } else {
      fault = SYNTAX_ERROR;
    }
    if (fault !== undefined) {
      context.error(position, fault);
      return;
    }
  }
  found = found.filter((client) => !skipsSelf || client !== context);
  killAll(context, found, (writer) => writer.integer(found.length), position);
}

/** The client itself still gets the reply. */
function killAll(
  context: CommandContext,
  clients: readonly ConnectedClient[],
  reply: (writer: RespWriter) => void,
  position: number,
): void {
  reply(context.begin(position));
  context.end(position);
  for (const client of clients) {
    if (client === context) context.quit();
    else client.kill();
  }
}

function pause(context: CommandContext, args: Arguments, position: number): void {
  const ms = parseCount(args[2]!);
  const mode = args.length === 3 ? "ALL" : optionName(args[3]!);
  if (args.length > 4) context.error(position, SYNTAX_ERROR);
  else if (mode !== "ALL" && mode !== "WRITE")
    context.error(position, "ERR CLIENT PAUSE mode must be WRITE or ALL");
  else if (ms === undefined) context.error(position, "ERR timeout is not an integer or out of range");
  else if (ms < 0) context.error(position, "ERR timeout is negative");
  else {
    context.server.pause.start(ms, mode === "WRITE");
    context.simple(position, "OK");
  }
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
      context.error(position, SYNTAX_ERROR);
      return;
  }
  context.simple(position, "OK");
}
