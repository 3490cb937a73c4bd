/**
 * Decides what a line of the prompt means. A line that is a valid command of Flotilla keeps that meaning. Any
 * other line that begins with the name of a Redis command is that command, split into words as redis-cli
 * does. In a transaction, only the second reading applies.
 *
 * One exception protects against typing errors. A line with an option, such as `del --prefx user:`, is meant
 * as Flotilla's command, and Redis would take its words for keys.
 */
import type { RespCommand } from "../../protocol/resp/resp.ts";
import { splitInline } from "../../protocol/resp/resp-inline.ts";
import { fromUtf8, utf8 } from "../lib/bytes.ts";
import type { Action } from "./command.ts";
import { parseLine } from "./command-parser.ts";
import { findCommand } from "./prompt-commands.ts";
import { splitLine, type Word } from "./quoting.ts";
import { isConnectionCommand, isRedisCommand, nameOf } from "./redis/command-names.ts";
import { REDIS_COMMAND } from "./redis/redis-command.ts";

export type PromptLine =
  | { readonly kind: "action"; readonly action: Action }
  | { readonly kind: "text"; readonly text: string }
  | { readonly kind: "usage"; readonly message: string }
  | RedisLine;

export interface RedisLine {
  readonly kind: "redis";
  readonly args: RespCommand;
  /** As in redis-cli, a number before the command repeats it. */
  readonly times: number;
  /** The line has `--yes`. */
  readonly isConfirmed?: boolean;
  /** Why the line is not Flotilla's command of the same name. */
  readonly ownError?: string | undefined;
}

/** The number of repetitions and the word `redis`, which are both optional. */
const PREFIX = /^\s*(?:([1-9]\d{0,8})\s+)?(redis\s+(?=\S))?/i;
const OPTION = /^(--$|--?[a-z])/i;

/** `line` has at least one word, and is none of `PROMPT_COMMANDS`, except for help. */
export function readLine(line: string, isInTransaction: boolean): PromptLine {
  const own = readOwnCommand(line);
  // Flotilla's quoting reads `\\` between single quotes as one backslash, which would change JSON text.
  const changesJson = own.kind === "redis" && nameOf(own.args).startsWith("json.") && line.includes("\\\\");
  if (own.kind !== "usage" && !isInTransaction && !changesJson) return own;
  const [prefix, times = "1", redis] = PREFIX.exec(line)!;
  const rest = line.slice(prefix.length);
  const split = splitLine(rest);
  const words = split.kind === "words" ? split.words : [];
  // Flotilla's rules also accept a quote inside a word, as in {"a":1}.
  const args = (line.isWellFormed() ? splitInline(utf8(rest)) : undefined) ?? words.map(({ bytes }) => bytes);
  // A line that only redis-cli can split may have an option, too.
  const unquoted = split.kind === "words" ? words.map(unquotedText) : rest.split(/\s+/);
  const command = redis === undefined ? findCommand(nameOf(args)) : undefined;
  const ownError =
    own.kind === "usage" && command !== undefined && prefix.trim() === "" ? own.message : undefined;
  const asRedis: RedisLine = { kind: "redis", args, times: Number(times) };
  if (args.length === 0) return own;
  if (isInTransaction) {
    const flags = command?.options.map((option) => option.flags.split(" ")[0]) ?? [];
    const option = unquoted.find((word) => flags.includes(word));
    if (option === undefined) return asRedis;
    return {
      kind: "usage",
      message: `a transaction takes only Redis commands, which have no option ${option}.`,
    };
  }
  if (redis === undefined && !isRedisCommand(nameOf(args))) return own;
  // Where Flotilla's command needs an argument, Redis' does too, and no node has to confirm that.
  if (ownError !== undefined && args.length === 1) return own;
  // A value may begin with one dash, as in `set limit -inf`.
  const isOption = (word: string, at: number): boolean =>
    OPTION.test(word) && (word.startsWith("--") || command?.arguments[at - 1]?.syntax !== "<value>");
  return command !== undefined && unquoted.some(isOption) ? own : { ...asRedis, ownError };
}

function readOwnCommand(line: string): PromptLine {
  const split = splitLine(line);
  if (split.kind === "malformed") return { kind: "usage", message: `${split.message}.` };
  const parsed = parseLine(split.words, "repl");
  if (parsed.kind !== "action") return parsed;
  const { action, args, command, options } = parsed;
  if ("job" in action)
    return { kind: "usage", message: `${command.name} runs only in a shell, not in the prompt.` };
  if (command !== REDIS_COMMAND || (nameOf(args) === "help" && args.length === 2))
    return { kind: "action", action };
  // The shell's `redis` command refuses these, so they have only the second reading.
  if (isConnectionCommand(nameOf(args))) return { kind: "usage", message: "this is a Redis command." };
  return { kind: "redis", args, times: 1, isConfirmed: options.yes === true };
}

const unquotedText = ({ bytes, quoted }: Word): string => (quoted ? "" : fromUtf8(bytes));

/** The better message for a line that is wrong in both readings; `undefined`: the one of Redis. */
export function betterError({ args, ownError }: RedisLine, redisError: string): string | undefined {
  if (ownError === undefined) return undefined;
  const hasExcess = ownError.startsWith("too many arguments");
  if (/^ERR wrong number of arg/.test(redisError) || (!hasExcess && /not an integer/.test(redisError)))
    return ownError;
  if (!/^ERR (syntax error|invalid cursor)/.test(redisError)) return undefined;
  const name = nameOf(args);
  return `${redisError}. Put quotes around an argument with spaces. See help ${name} and help redis ${name}.`;
}
