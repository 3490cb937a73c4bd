import { fromUtf8 } from "../../lib/bytes.ts";
import { type Action, type Command, type Options, UsageError } from "../command.ts";
import { DECLINED, isConfirmed } from "../commands/consent.ts";
import { wrapped } from "../layout.ts";
import { REDIS_COMMAND_GROUPS } from "./command-names.ts";
import { redisHelp } from "./redis-help.ts";
import { redisReply } from "./redis-reply.ts";

const HELP_COLUMNS = 80;
const LOGIN = "the options --user and --password-file";
/** Commands that change the state of a connection, and their replacement. */
const REPLACEMENTS: ReadonlyMap<string, string> = new Map([
  ["select", "--keyspace <name>, or in the prompt: use <keyspace>"],
  ["auth", LOGIN],
  ["hello", LOGIN],
]);
const FLUSH_QUESTIONS: ReadonlyMap<string, string> = new Map([
  ["flushdb", "Delete all keys of this keyspace?"],
  ["flushall", "Delete all keys of the databases 0 to 15?"],
]);

export const REDIS_COMMAND: Command = {
  name: "redis",
  arguments: [
    { syntax: "<name>", summary: "the name of a Redis command" },
    { syntax: "[args...]", summary: "its arguments" },
  ],
  options: [{ flags: "--yes", summary: "do not ask before flushdb and flushall" }],
  summary: "run a Redis command, such as hset or lrange",
  details: [
    "The word redis is needed only if Flotilla has a command of the same name, such",
    "as set, scan or info. help <name> and help redis <name> describe a command.",
    "A nil reply and an error have exit code 1. Transactions, subscriptions and",
    "monitor need a Redis client, such as redis-cli.",
    "",
    ...Object.entries(REDIS_COMMAND_GROUPS).flatMap(([group, names]) =>
      wrapped(`${group.padEnd(12)} ${names.join(" ")}`, HELP_COLUMNS).split("\n"),
    ),
  ],
  examples: ["redis hset user:1 name Ada", "redis lrange jobs 0 -1", "redis set lock me nx ex 10"],
  // Arguments may be passwords, which the history must not keep.
  takesKeys: false,
  plan: planRedisCommand,
};

function planRedisCommand(args: readonly Uint8Array[], { yes }: Options): Action {
  const name = fromUtf8(args[0]!).toLowerCase();
  if (name === "help" && args.length === 2) return ({ client }) => redisHelp(client, fromUtf8(args[1]!));
  const replacement = REPLACEMENTS.get(name);
  if (replacement !== undefined) throw new UsageError(`${name} is a Redis command. Use ${replacement}.`);
  const question = yes === undefined ? FLUSH_QUESTIONS.get(name) : undefined;
  return async ({ client, ask }) => {
    if (question !== undefined && ask !== undefined && !(await isConfirmed(ask, question))) return DECLINED;
    return redisReply(await client.commandBytes(args));
  };
}
