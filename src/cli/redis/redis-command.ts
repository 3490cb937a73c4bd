import { fromUtf8 } from "../../lib/bytes.ts";
import { type Action, type Command, type Options, UsageError } from "../command.ts";
import { DECLINED, type Dialogue, hasConsent } from "../commands/consent.ts";
import { wrapped } from "../layout.ts";
import { CONNECTION_COMMANDS, nameOf, REDIS_COMMAND_GROUPS } from "./command-names.ts";
import { redisHelp } from "./redis-help.ts";
import { redisReply } from "./redis-reply.ts";

const HELP_COLUMNS = 80;
const LOGIN = "the options --user and --password-file";
/** What a shell uses instead of commands that change the state of a connection. */
const REPLACEMENTS: ReadonlyMap<string, string> = new Map([
  ["select", "--keyspace <name>"],
  ["auth", LOGIN],
  ["hello", LOGIN],
]);
const FLUSHES: ReadonlyMap<string, string> = new Map([
  ["flushdb", "delete all keys of this keyspace"],
  ["flushall", "delete all keys of the databases 0 to 15"],
]);

export const REDIS_COMMAND: Command = {
  name: "redis",
  arguments: [
    { syntax: "<name>", summary: "the name of a Redis command" },
    { syntax: "[args...]", summary: "its arguments" },
  ],
  options: [
    { flags: "--yes", summary: "do not ask before flushdb and flushall; without a terminal, they need this" },
  ],
  summary: "run a Redis command, such as hset or lrange",
  details: [
    "You can omit the word redis, unless Flotilla has a command of the same name,",
    "such as set, scan or info. In a shell, the exit code is 1 for a nil reply or an",
    "error. To describe a Redis command, type help redis <name>. To describe a group",
    "of commands, type help and the group, as in help @list.",
    "",
    ...Object.entries({ ...REDIS_COMMAND_GROUPS, "prompt only": CONNECTION_COMMANDS }).flatMap(
      ([group, names]) => wrapped(`${group.padEnd(12)} ${names.join(" ")}`, HELP_COLUMNS).split("\n"),
    ),
  ],
  examples: ["redis hset user:1 name Ada", "redis lrange jobs 0 -1", "redis set lock me nx ex 10"],
  // Arguments may be passwords, which the history must not keep.
  takesKeys: false,
  usesKeyspace: true,
  plan: planRedisCommand,
};

function planRedisCommand(args: readonly Uint8Array[], options: Options): Action {
  const name = nameOf(args);
  if (name === "help" && args.length === 2) return ({ client }) => redisHelp(client, fromUtf8(args[1]!));
  const replacement = REPLACEMENTS.get(name);
  if (replacement !== undefined) throw new UsageError(`${name} is a Redis command. Use ${replacement}.`);
  return async (context) =>
    (await isDeclined(args, context, options))
      ? DECLINED
      : redisReply(await context.client.commandBytes(args), name);
}

/** Whether the command deletes all keys, and the user does not consent. */
export async function isDeclined(
  args: readonly Uint8Array[],
  context: Dialogue,
  options: Options = {},
): Promise<boolean> {
  const deletion = FLUSHES.get(nameOf(args));
  return deletion !== undefined && !(await hasConsent(context, options, deletion));
}
