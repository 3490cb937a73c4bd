/** Commands that set up, test or end the connection. */

import type { RespWriter } from "../../../../protocol/resp/resp.ts";
import { LIBRARY_NAME } from "../../../../protocol/resp/single-command.ts";
import { parseInt64 } from "../../../data/integer.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { type Arguments, optionName } from "../../../redis/arguments.ts";
import { CommandError, SYNTAX_ERROR, wrongArity } from "../../../redis/errors.ts";
import type { Translation } from "../../../redis/translation.ts";
import { REDIS_VERSION } from "../../../redis/version.ts";
import { quotedArgument } from "../../../redis/without-secrets.ts";
import { DEFAULT_USER_NAME } from "../../../security/user.ts";
import type { CommandContext } from "../context.ts";
import { serverMode } from "../sentinel/handshake.ts";
import { clientNameError } from "./client-commands.ts";
import { writeModules } from "./modules.ts";
import type { CommandRow } from "./server-command.ts";
import { WAIT_COMMANDS } from "./wait-commands.ts";

export const CONNECTION_COMMANDS: readonly CommandRow[] = [
  {
    name: "ping",
    arity: -1,
    flags: ["fast"],
    tips: ["request_policy:all_shards", "response_policy:all_succeeded"],
    summary: "Returns PONG, or its argument.",
    syntax: "[message]",
    run: ping,
    translate: pong,
  },
  {
    name: "echo",
    arity: 2,
    flags: ["loading", "stale", "fast"],
    summary: "Returns its argument.",
    syntax: "message",
    // It must be answered in an outage too, because `redis-cli --pipe` waits for it as the end of its
    // replies.
    run: (context, args, position) => context.translate(echo, args, position),
    translate: echo,
  },
  {
    name: "quit",
    arity: -1,
    flags: ["noscript", "loading", "stale", "fast", "no_auth", "allow_busy"],
    isBarrier: true,
    runsInTransaction: true,
    summary: "Closes the connection.",
    run: quit,
  },
  {
    name: "reset",
    arity: 1,
    flags: ["noscript", "loading", "stale", "fast", "no_auth", "allow_busy"],
    isBarrier: true,
    runsInTransaction: true,
    summary: "Gives the connection the settings of a new one.",
    run: reset,
  },
  {
    name: "hello",
    arity: -1,
    flags: ["noscript", "loading", "stale", "fast", "no_auth", "allow_busy"],
    isBarrier: true,
    summary: "Chooses the version of the protocol, 2 or 3, and describes the server.",
    differences: ["If the node has the label `zone`, the reply ends with `availability_zone`, as in Valkey."],
    syntax: "[protover:integer [AUTH username password] [SETNAME clientname]]",
    run: hello,
  },
  {
    name: "auth",
    arity: -2,
    flags: ["noscript", "loading", "stale", "fast", "no_auth", "allow_busy"],
    isBarrier: true,
    summary: "Makes the connection act for a user.",
    syntax: "[username] password",
    run: auth,
  },
  ...WAIT_COMMANDS,
];

const NOTHING = new Uint8Array(0);
const WRONG_PASS = "WRONGPASS invalid username-password pair or user is disabled.";
const HELLO_WITHOUT_AUTH =
  "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> " +
  "option can be used to authenticate the client and select the RESP protocol version at the same time";
const NO_PASSWORD_SET =
  "ERR AUTH <password> called without any password configured for the default user. " +
  "Are you sure your configuration is correct?";

function echo(args: Arguments): Translation {
  return (reply) => reply.bulk(args[1]!);
}

function pong(args: Arguments): Translation {
  if (args.length > 2) throw new CommandError(wrongArity("ping"));
  return (reply) => (args.length === 1 ? reply.simple("PONG") : reply.bulk(args[1]!));
}

function ping(context: CommandContext, args: Arguments, position: number): void {
  if (args.length <= 2 && context.isSubscribed && context.protocolVersion === 2) {
    const writer = context.begin(position);
    writer.arrayHeader(2);
    writer.text("pong");
    writer.bulk(args[1] ?? NOTHING);
    context.end(position);
  } else context.translate(pong, args, position);
}

function quit(context: CommandContext, _args: Arguments, position: number): void {
  context.simple(position, "OK");
  context.quit();
}

function reset(context: CommandContext, _args: Arguments, position: number): void {
  context.identity.reset();
  context.name = "";
  context.database = undefined;
  context.lacksDatabase = false;
  context.readsStale = false;
  context.isNoTouch = false;
  context.transaction = undefined;
  context.watched.clear();
  context.server.subscriptions.removeAll(context);
  context.server.keyNotifications.review();
  context.server.tracking.disable(context);
  context.server.monitors.remove(context);
  context.isSubscribed = false;
  context.protocolVersion = 2;
  context.setReplies("on", position);
  context.simple(position, "RESET");
}

async function auth(context: CommandContext, args: Arguments, position: number): Promise<void> {
  const isForDefault = args.length === 2;
  const user = isForDefault ? DEFAULT_USER_NAME : fromUtf8(args[1]!);
  const { users } = context.server.access;
  const needsNone = users.some(({ name, needsPassword }) => name === DEFAULT_USER_NAME && !needsPassword);
  if (args.length > 3) context.error(position, SYNTAX_ERROR);
  else if (isForDefault && needsNone) context.error(position, NO_PASSWORD_SET);
  else {
    const error = await logIn(context, user, args.at(-1)!, "AUTH");
    if (error === undefined) context.simple(position, "OK");
    else context.error(position, error);
  }
}

/** The error if the connection does not act for `user` now. */
async function logIn(
  context: CommandContext,
  user: string,
  password: Uint8Array,
  command: string,
): Promise<string | undefined> {
  const result = await context.identity.logIn(user, password);
  if (result === "done") return undefined;
  context.server.access.note({
    reason: "auth",
    object: command,
    user,
    client: context.identity.client,
    info: context.describe(),
  });
  if (context.identity.hasFailed) context.quit();
  return result === "busy" ? "TRYAGAIN too many attempts to authenticate; try again later" : WRONG_PASS;
}

/** The options of HELLO. */
interface Greeting {
  readonly version: 2 | 3;
  readonly name: string | undefined;
  readonly login: { readonly user: string; readonly password: Uint8Array } | undefined;
}

async function hello(context: CommandContext, args: Arguments, position: number): Promise<void> {
  const greeting = greetingOf(context, args);
  const login = typeof greeting === "string" ? undefined : greeting.login;
  const error = login === undefined ? undefined : await logIn(context, login.user, login.password, "HELLO");
  if (typeof greeting === "string" || error !== undefined) {
    context.error(position, error ?? (greeting as string));
    return;
  }
  if (!context.server.access.isOpen && context.identity.user === undefined) {
    context.error(position, HELLO_WITHOUT_AUTH);
    return;
  }
  const { version, name } = greeting;
  context.protocolVersion = version;
  if (name === LIBRARY_NAME) context.libraryName = name;
  else if (name !== undefined) context.name = name;
  writeHello(context.begin(position), context);
  context.end(position);
}

/** What HELLO asks for, or its error. */
function greetingOf(context: CommandContext, args: Arguments): Greeting | string {
  let version = context.protocolVersion;
  let name: string | undefined;
  let login: Greeting["login"];
  if (args.length > 1) {
    const wanted = parseInt64(args[1]!);
    if (wanted === undefined) return "ERR Protocol version is not an integer or out of range";
    if (wanted !== 2n && wanted !== 3n) return "NOPROTO unsupported protocol version";
    version = wanted === 3n ? 3 : 2;
  }
  for (let i = 2; i < args.length; i++) {
    const option = optionName(args[i]!);
    if (option === "AUTH" && i + 2 < args.length) {
      login = { user: fromUtf8(args[i + 1]!), password: args[i + 2]! };
      i += 2;
    } else if (option === "SETNAME" && i + 1 < args.length) {
      name = fromUtf8(args[++i]!);
      const error = clientNameError(context, name);
      if (error !== undefined) return error;
    } else {
      return `ERR Syntax error in HELLO option '${quotedArgument(args, i)}'`;
    }
  }
  return { version, name, login };
}

function writeHello(writer: RespWriter, context: CommandContext): void {
  const { id, protocolVersion, server } = context;
  const { zone } = server.info;
  writer.mapHeader(zone === undefined ? 7 : 8);
  writer.text("server");
  writer.text("redis");
  writer.text("version");
  writer.text(REDIS_VERSION);
  writer.text("proto");
  writer.integer(protocolVersion);
  writer.text("id");
  writer.integer(id);
  writer.text("mode");
  writer.text(serverMode(context));
  writer.text("role");
  writer.text("master");
  writer.text("modules");
  writeModules(writer);
  if (zone === undefined) return;
  writer.text("availability_zone");
  writer.text(zone);
}
