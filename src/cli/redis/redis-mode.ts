/**
 * The prompt's Redis mode, which reads lines and prints replies as redis-cli does, and the hint that leads to
 * it.
 */
import { splitInline } from "../../../protocol/resp/resp-inline.ts";
import { type BytesReply, numberText } from "../../../protocol/resp/resp-reply.ts";
import { FlotillaError } from "../../client/client.ts";
import { concatBytes, fromUtf8, utf8 } from "../../lib/bytes.ts";
import { escapeByte } from "../../lib/escape-byte.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import { needsLogin } from "../failure.ts";
import { findCommand } from "../prompt-commands.ts";
import type { PromptLine } from "../prompt-line.ts";
import { isRedisCommand, nameOf } from "./command-names.ts";
import { replyLines, returnsScores } from "./redis-reply.ts";

export const MODE_HINT = "(Redis reads this line differently; use :set redis for its meaning)";

/** redis-cli prints the replies to these commands without quotes. */
const PRINTS_TEXT =
  /^(info|lolwut|memory (malloc-stats|doctor)|cluster (nodes|info)|client (list|info)|latency (graph|doctor))(?= |$)/;
/**
 * Every name that both tables of commands have gets the hint, except for these lines. `get`, `set` and `incr`
 * do what Redis does, Redis refuses a time with a unit and a prefix for a cursor, and only Flotilla's nodes
 * have the others.
 */
const NEEDS_NO_HINT = /^(get|set|incr|expire|scan(?! \d+$)|put|delete|cas|status)(?= |$)/;
const REPETITIONS = /^[1-9]\d{0,8}$/;
const NEWLINE = utf8("\n");

/** `line` has at least one word. */
export function readRedisLine(line: string): PromptLine {
  const words = line.isWellFormed() ? splitInline(utf8(line)) : undefined;
  if (words === undefined) return { kind: "usage", message: "Invalid argument(s)" };
  const isRepeated = words.length > 1 && REPETITIONS.test(nameOf(words));
  const times = isRepeated ? Number(nameOf(words)) : 1;
  return { kind: "redis", args: words.slice(isRepeated ? 1 : 0), times, isConfirmed: true };
}

/** Whether Redis gives `line` another meaning than `read`, which it has outside of the Redis mode. */
export function differsInRedis(line: string, read: PromptLine): boolean {
  const inRedis = readRedisLine(line);
  if (inRedis.kind !== "redis" || !isRedisCommand(nameOf(inRedis.args))) return false;
  const { args } = inRedis;
  if (read.kind === "redis") return read.isConfirmed !== true && !Bun.deepEquals(read.args, args);
  const words = args.map(fromUtf8);
  const flags = findCommand(words[0]!)?.options.map((option) => option.flags.split(" ")[0]) ?? [];
  // With one of its options, the user means Flotilla's command.
  if (read.kind === "text" || words.some((word) => flags.includes(word))) return false;
  if (read.kind === "usage") return args.length > 1;
  // Only Flotilla's commands drop the word `--`, and read two backslashes in single quotes as one.
  return !NEEDS_NO_HINT.test(words.join(" ").toLowerCase()) || /\s--\s|'.*\\\\.*'/.test(line);
}

/**
 * What redis-cli prints for the reply to `args`, without the final newline; `undefined`: nothing. Unlike
 * redis-cli, it sends no control characters to a terminal.
 */
export function redisCliOutput(
  reply: BytesReply,
  args: readonly Uint8Array[],
  isTerminal: boolean,
): string | Uint8Array | undefined {
  const isText = PRINTS_TEXT.test(`${nameOf(args)} ${nameOf(args.slice(1))}`) && reply instanceof Uint8Array;
  if (isText && reply.length === 0) return undefined;
  if (isText && isTerminal) return fromUtf8(reply).trimEnd().split(/\r?\n/).map(escapeControls).join("\n");
  if (isText) return reply.at(-1) === NEWLINE[0] ? reply.subarray(0, -1) : reply;
  if (!isTerminal) return plainBytes(reply);
  const quote = (bytes: Uint8Array): string => `"${Array.from(bytes, escapeByte).join("")}"`;
  return [...replyLines(reply, quote, returnsScores(nameOf(args)))].join("\n");
}

/**
 * The error reply for a failed command. Throws a failure of the connection or the cluster, so that it gets
 * its advice.
 */
export function errorReplyOf(error: Error, name: string): Error {
  if (!(error instanceof FlotillaError) || error.code === "UNAVAILABLE" || error.code === "TIMEOUT")
    throw error;
  // The prompt logs in with the binary protocol first, whose errors have other texts.
  if (!needsLogin(error) || /^(NOAUTH|WRONGPASS) /.test(error.message)) return error;
  return new Error(
    name === "auth" || name === "hello"
      ? "WRONGPASS invalid username-password pair or user is disabled."
      : "NOAUTH Authentication required.",
  );
}

function plainBytes(reply: BytesReply): Uint8Array {
  if (reply instanceof Uint8Array) return reply;
  if (reply instanceof Error) return utf8(`${reply.message}\n`);
  if (typeof reply === "boolean") return utf8(`(${reply})`);
  if (typeof reply !== "object" || reply === null)
    return utf8(typeof reply === "number" ? numberText(reply) : String(reply ?? ""));
  const items = Array.isArray(reply)
    ? Array.from(reply, plainBytes)
    : Array.from(reply, ([key, value]) => concatBytes([plainBytes(key), utf8(" "), plainBytes(value)]));
  return concatBytes(items.flatMap((item) => [NEWLINE, item]).slice(1));
}
