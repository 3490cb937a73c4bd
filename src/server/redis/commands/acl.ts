/** ACL: users and what they may do. */

import { USER_RULES_MAX } from "../../../../protocol/client/access-requests.ts";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import type { ClientResponse } from "../../../../protocol/messages.ts";
import type { RespWriter } from "../../../../protocol/resp/resp.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import type { LoggedDenial } from "../../../net/access.ts";
import { authorize, permissionError } from "../../../redis/admission.ts";
import { type Arguments, hasArity, optionName, parseCount } from "../../../redis/arguments.ts";
import { CATEGORIES, type Command, commandIn } from "../../../redis/command.ts";
import {
  CommandError,
  errorText,
  NOT_AN_INTEGER,
  partialWriteText,
  wrongArity,
} from "../../../redis/errors.ts";
import { refusedWith } from "../../../redis/refusal.ts";
import { quotedArgument } from "../../../redis/without-secrets.ts";
import type { NamedCommand } from "../../../security/permissions.ts";
import { OPERATIONS } from "../../../security/request-rules.ts";
import { decodeRule } from "../../../security/rule-text.ts";
import { fingerprintOf, flagsOf, keyRulesOf, lineOf } from "../../../security/user-text.ts";
import type { CommandContext } from "../context.ts";
import type { CommandRow } from "./server-command.ts";

const LOG_ENTRIES = 10;
const PASSWORD_BITS = 256;
const PASSWORD_BITS_MAX = 4096;
const WRONG_BITS =
  "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096";
const NO_FILE =
  "ERR This Redis instance is not configured to use an ACL file. The cluster keeps its users by itself.";

/** `named`: all commands with their categories. `find`: a command by the name that a client sent. */
export function aclCommand(
  named: () => readonly NamedCommand[],
  find: (name: Uint8Array) => Command | undefined,
): CommandRow {
  return {
    name: "acl",
    arity: -2,
    flags: [],
    summary: "Commands about users and what they may do.",
    differences: [
      "Users belong to the whole cluster. A change applies on all nodes, and is durable without `ACL " +
        "SAVE`.",
      "A transaction cannot contain a command that changes users.",
    ],
    subcommands: [
      {
        name: "cat",
        arity: -2,
        flags: ["noscript", "loading", "stale"],
        summary: "Returns the categories of commands, or the commands of a category.",
        syntax: "[category]",
        run: (context, args, position) => listCategories(context, args, position, named()),
      },
      {
        name: "setuser",
        isBarrier: true,
        arity: -3,
        flags: ["admin", "noscript", "loading", "stale"],
        summary: "Creates or changes a user.",
        differences: [
          "Selectors, rules with `#hash` and empty passwords are refused. Names and patterns must be " +
            "UTF-8.",
          "Access from different key patterns adds up, so `%R~* %W~a*` allows `GETSET a1 x`.",
          "`HELP` subcommands cannot be forbidden separately, and `skip-sanitize-payload` has no effect.",
          "With `--require-auth`, a user with `nopass` needs a client certificate, and the last " +
            "administrator cannot be disabled or demoted. An administrator is a user that can log in and " +
            "run `ACL SETUSER`.",
        ],
        syntax: "username [rule ...]",
        run: (context, args, position) => {
          // One rule too many suffices for the refusal.
          const [user, ...rules] = args.slice(2, 4 + USER_RULES_MAX).map(decodeRule);
          change(context, user!, rules, (response) => {
            if (response.kind === "boolean") context.simple(position, "OK");
            else context.error(position, errorText(response));
          });
        },
      },
      {
        name: "deluser",
        isBarrier: true,
        arity: -3,
        flags: ["admin", "noscript", "loading", "stale"],
        summary: "Deletes users.",
        differences: ["With `--require-auth`, the last administrator cannot be deleted."],
        syntax: "username ...",
        run: (context, args, position) => deleteUsers(context, position, args.slice(2).map(fromUtf8), 0),
      },
      {
        name: "getuser",
        arity: 3,
        flags: ["admin", "noscript", "loading", "stale"],
        summary: "Describes a user.",
        syntax: "username",
        run: getUser,
      },
      {
        name: "list",
        arity: 2,
        flags: ["admin", "noscript", "loading", "stale"],
        summary: "Returns the rules of all users.",
        run: (context, _args, position) =>
          writeTexts(
            context,
            position,
            context.server.access.users.map((user) => lineOf(user)),
          ),
      },
      {
        name: "users",
        arity: 2,
        flags: ["admin", "noscript", "loading", "stale"],
        summary: "Returns the names of all users.",
        run: (context, _args, position) =>
          writeTexts(
            context,
            position,
            context.server.access.users.map(({ name }) => name),
          ),
      },
      {
        name: "whoami",
        arity: 2,
        flags: ["noscript", "loading", "stale"],
        summary: "Returns the user of the connection.",
        run: (context, _args, position) => {
          context.begin(position).text(context.identity.user ?? "default");
          context.end(position);
        },
      },
      {
        name: "log",
        arity: -2,
        flags: ["admin", "noscript", "loading", "stale"],
        summary: "Returns what this node has refused to users, or forgets it.",
        differences: ["The log covers only the node that you are connected to."],
        syntax: "[count:integer | RESET]",
        run: log,
      },
      {
        name: "genpass",
        arity: -2,
        flags: ["noscript", "loading", "stale"],
        summary: "Returns a random password.",
        syntax: "[bits:integer]",
        run: generatePassword,
      },
      {
        name: "save",
        arity: 2,
        flags: ["admin", "noscript", "loading", "stale"],
        summary: "Does nothing: the cluster keeps its users by itself.",
        hasNoEffect: true,
        run: (context, _args, position) => context.simple(position, "OK"),
      },
      {
        name: "load",
        arity: 2,
        flags: ["admin", "noscript", "loading", "stale"],
        ...refusedWith(NO_FILE, "there is no file with users"),
      },
      {
        name: "dryrun",
        arity: -4,
        flags: ["admin", "noscript", "loading", "stale"],
        summary: "Returns whether a user may run a command, without running it.",
        syntax: "username command [arg ...]",
        run: (context, args, position) => dryRun(context, args, position, find),
      },
    ],
  };
}

function generatePassword(context: CommandContext, args: Arguments, position: number): void {
  const bits = args.length === 2 ? PASSWORD_BITS : parseCount(args[2]!);
  if (args.length > 3) context.error(position, wrongArity("acl|genpass"));
  else if (bits === undefined || bits <= 0 || bits > PASSWORD_BITS_MAX) context.error(position, WRONG_BITS);
  else {
    const digits = Math.ceil(bits / 4);
    const bytes = crypto.getRandomValues(new Uint8Array(Math.ceil(digits / 2)));
    context.begin(position).text(Buffer.from(bytes).toString("hex").slice(0, digits));
    context.end(position);
  }
}

function listCategories(
  context: CommandContext,
  args: Arguments,
  position: number,
  named: readonly NamedCommand[],
): void {
  if (args.length === 2) {
    writeTexts(context, position, CATEGORIES);
    return;
  }
  const category = fromUtf8(args[2]!).toLowerCase();
  if (args.length > 3) context.error(position, wrongArity("acl|cat"));
  else if (!CATEGORIES.some((known) => known === category)) {
    context.error(position, `ERR Unknown category '${fromUtf8(args[2]!)}'`);
  } else {
    const found = [...named, ...OPERATIONS].filter(({ categories }) => categories.includes(category));
    writeTexts(
      context,
      position,
      found.map(({ name }) => name),
    );
  }
}

function change(
  context: CommandContext,
  user: string,
  rules: readonly string[] | undefined,
  done: (response: ClientResponse) => void,
): void {
  // A node closes the connections of a deleted user, so a user that deletes itself would lose a late reply.
  const mayWait = rules !== undefined || user !== context.identity.user;
  const reply: ReplySink["reply"] = (_requestId, response) => {
    if (mayWait && response.kind === "boolean" && response.value)
      context.server.metadataWait.untilApplied(() => done(response));
    else done(response);
  };
  context.execute({ kind: "changeUser", user, rules, forwarded: false }, { reply }, 0);
}

/** One after the other, since each is a change of its own. */
function deleteUsers(
  context: CommandContext,
  position: number,
  names: readonly string[],
  deleted: number,
): void {
  const [name, ...others] = names;
  if (name === undefined) {
    context.begin(position).integer(deleted);
    context.end(position);
    return;
  }
  change(context, name, undefined, (response) => {
    if (response.kind !== "boolean")
      context.error(position, deleted > 0 ? partialWriteText(response) : errorText(response));
    else {
      const count = deleted + (response.value ? 1 : 0);
      context.server.clock.endOfTurn(() => deleteUsers(context, position, others, count));
    }
  });
}

function getUser(context: CommandContext, args: Arguments, position: number): void {
  const name = fromUtf8(args[2]!);
  const user = context.server.access.users.find((known) => known.name === name);
  const writer = context.begin(position);
  if (user === undefined) writer.nullBulk();
  else {
    writer.mapHeader(6);
    writer.text("flags");
    writeList(writer, flagsOf(user));
    writer.text("passwords");
    writeList(writer, user.passwords.map(fingerprintOf));
    writer.text("commands");
    writer.text(user.commands.join(" "));
    writer.text("keys");
    writer.text(keyRulesOf(user).join(" "));
    writer.text("channels");
    writer.text(user.channels.map((channel) => `&${channel}`).join(" "));
    writer.text("selectors");
    writer.arrayHeader(0);
  }
  context.end(position);
}

function log(context: CommandContext, args: Arguments, position: number): void {
  const { access, clock } = context.server;
  if (args.length > 3) throw new CommandError(wrongArity("acl|log"));
  if (args.length === 3 && optionName(args[2]!) === "RESET") {
    access.forgetDenials();
    context.simple(position, "OK");
    return;
  }
  const count = args.length === 3 ? parseCount(args[2]!) : LOG_ENTRIES;
  if (count === undefined || count < 0) throw new CommandError(NOT_AN_INTEGER);
  const entries = access.denials.slice(0, count);
  const writer = context.begin(position);
  writer.arrayHeader(entries.length);
  for (const entry of entries) writeDenial(writer, entry, clock.wallMs());
  context.end(position);
}

function writeDenial(writer: RespWriter, denial: LoggedDenial, nowMs: number): void {
  writer.mapHeader(10);
  writer.text("count");
  writer.integer(denial.count);
  writer.text("reason");
  writer.text(denial.reason);
  writer.text("context");
  writer.text(denial.context ?? "toplevel");
  writer.text("object");
  writer.text(denial.object);
  writer.text("username");
  writer.text(denial.user);
  writer.text("age-seconds");
  writer.text(((nowMs - denial.lastMs) / 1000).toFixed(3));
  writer.text("client-info");
  writer.text(denial.info ?? `addr=${denial.client}`);
  writer.text("entry-id");
  writer.integer(denial.id);
  writer.text("timestamp-created");
  writer.integer(Math.round(denial.firstMs));
  writer.text("timestamp-last-updated");
  writer.integer(Math.round(denial.lastMs));
}

function dryRun(
  context: CommandContext,
  args: Arguments,
  position: number,
  find: (name: Uint8Array) => Command | undefined,
): void {
  const { access } = context.server;
  const name = fromUtf8(args[2]!);
  const wanted = args.slice(3);
  const command = find(wanted[0]!);
  if (!access.users.some((user) => user.name === name))
    context.error(position, `ERR User '${name}' not found`);
  else if (command === undefined)
    context.error(position, `ERR Command '${quotedArgument(wanted, 0)}' not found`);
  else if (!hasArity(wanted, command.arity)) context.error(position, wrongArity(command.name));
  else {
    const missing = authorize(access.permissionsOf(name), commandIn(command, wanted), wanted);
    if (missing === undefined) context.simple(position, "OK");
    else {
      const { reason, object } = missing;
      const isCommand = reason === "command";
      const text = isCommand
        ? permissionError(missing, name).replace(/^NOPERM /, "")
        : `User ${name} has no permissions to access the '${object}' ${reason}`;
      context.begin(position).text(text);
      context.end(position);
    }
  }
}

function writeTexts(context: CommandContext, position: number, texts: readonly string[]): void {
  writeList(context.begin(position), texts);
  context.end(position);
}

function writeList(writer: RespWriter, texts: readonly string[]): void {
  writer.arrayHeader(texts.length);
  for (const text of texts) writer.text(text);
}
