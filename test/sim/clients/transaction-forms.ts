/** The forms in which a Redis client sends a transaction: one command, MULTI, or a script. */
import type { ListOperation } from "../serializability/history.ts";
import type { ListCommand } from "./list-commands.ts";
import { ErrorReply, type Reply } from "./redis-replies.ts";

export interface TransactionRequest {
  readonly form: string;
  readonly commands: readonly (readonly string[])[];
  readonly message?: string | undefined;
  /** The operations if the reply is unknown. */
  readonly writes: readonly ListOperation[];
  /** The operations, given the reply to the last command. Throws if the reply is malformed. */
  readonly operationsOf: (reply: Reply) => readonly ListOperation[];
}

/** Longer than the replies that the session table holds itself. */
export const LONG_REPLY_BYTES = 17_000;

/** Runs the commands in ARGV[1] with the function ARGV[3], and adds ARGV[2] bytes to their replies. */
const SCRIPT = `
local rcall, replies = redis[ARGV[3]], {}
for i, words in ipairs(cjson.decode(ARGV[1])) do replies[i] = rcall(unpack(words)) end
table.insert(replies, string.rep('x', ARGV[2]))
return replies`;

/** The keys that FLUSHDB deletes are known only at the end of the run. */
export const FLUSH: TransactionRequest = {
  form: "FLUSHDB",
  commands: [["FLUSHDB"]],
  writes: [],
  operationsOf: () => [],
};

export function single({ words, message, writes, operationsOf }: ListCommand): TransactionRequest {
  return { form: words[0]!, commands: [words], message, writes, operationsOf };
}

export function multi(commands: readonly ListCommand[]): TransactionRequest {
  return {
    form: "MULTI",
    commands: [["MULTI"], ...commands.map(({ words }) => words), ["EXEC"]],
    message: commands.at(-1)!.message,
    writes: commands.flatMap(({ writes }) => writes),
    operationsOf: (reply) => operationsOfAll(commands, reply),
  };
}

/**
 * Without `declaresKeys`, the script names only its first key. With `pcall`, it must not get to see a lock or
 * an unfetched key as an error.
 */
export function script(
  commands: readonly ListCommand[],
  declaresKeys: boolean,
  paddingBytes: number,
  call: "call" | "pcall",
): TransactionRequest {
  const used = commands.flatMap((command) => command.keys);
  const keys = declaresKeys ? used : used.slice(0, 1);
  const writes = commands.flatMap((command) => command.writes);
  const name = writes.length === 0 && declaresKeys ? "EVAL_RO" : "EVAL";
  const argv = [JSON.stringify(commands.map(({ words }) => words)), String(paddingBytes), call];
  return {
    form: declaresKeys ? name : `${name} with undeclared keys`,
    commands: [[name, SCRIPT, String(keys.length), ...keys, ...argv]],
    message: commands.at(-1)!.message,
    writes,
    operationsOf: (reply) => {
      if (!Array.isArray(reply) || reply.at(-1) !== "x".repeat(paddingBytes)) throw malformed(reply);
      return operationsOfAll(commands, reply.slice(0, -1));
    },
  };
}

function operationsOfAll(commands: readonly ListCommand[], reply: Reply): readonly ListOperation[] {
  if (
    !Array.isArray(reply) ||
    reply.length !== commands.length ||
    reply.some((item) => item instanceof ErrorReply)
  ) {
    throw malformed(reply);
  }
  return commands.flatMap(({ operationsOf }, at) => operationsOf(reply[at]));
}

function malformed(reply: Reply): Error {
  return new Error(`a transaction got the malformed reply ${String(reply).slice(0, 300)}`);
}
