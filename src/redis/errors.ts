/**
 * Errors as Redis clients read them. Clients look at the first word, the code:
 *
 * | error of the node | code | reason |
 * |---|---|---|
 * | NOT_LEADER, UNAVAILABLE, SHUTTING_DOWN, BLOCKED | CLUSTERDOWN | Redis Cluster's code when no node serves a slot: nothing was done |
 * | TIMEOUT | TIMEOUT | Redis has no such code: the write may have happened, or may still happen |
 * | OVERLOADED | TRYAGAIN | Redis Cluster's code for a temporary refusal: nothing was done, and clients retry |
 * | READ_ONLY | MISCONF | Redis' code for writes while its disk is full |
 * | KEYSPACE_FULL | OOM | Redis' code and text for writes at `maxmemory` |
 * | READ_ONLY_COPY | READONLY | Redis' code and text for writes to a replica |
 * | UNAUTHENTICATED, DENIED | NOAUTH, NOPERM | the same meanings |
 * | CROSS_SHARD | CROSSSLOT | the same meaning |
 * | WRONG_TYPE | WRONGTYPE | the same meaning |
 * | NOT_AN_INTEGER | ERR | with Redis' own texts |
 * | all others | ERR | |
 */
import { ERRORS, type ErrorName, errorForClients } from "../../protocol/errors.ts";
import type { ClientResponse } from "../../protocol/messages.ts";

/** Fails one command. The message is the error reply, and begins with its code. */
export class CommandError extends Error {
  override readonly name = "CommandError";
}

const CODES: Partial<Record<ErrorName, string>> = {
  NOT_LEADER: "CLUSTERDOWN",
  UNAVAILABLE: "CLUSTERDOWN",
  SHUTTING_DOWN: "CLUSTERDOWN",
  TIMEOUT: "TIMEOUT",
  OVERLOADED: "TRYAGAIN",
  READ_ONLY: "MISCONF",
  RESTORING: "LOADING",
  UNAUTHENTICATED: "NOAUTH",
  DENIED: "NOPERM",
};

export const NOT_AN_INTEGER = "ERR value is not an integer or out of range";
export const NO_DATABASE = "ERR DB index is out of range";
export const SAME_OBJECTS = "ERR source and destination objects are the same";
export const SYNTAX_ERROR = "ERR syntax error";
export const CROSS_SLOT = "CROSSSLOT Keys in request don't hash to the same slot";
/**
 * While the node does not know the shards yet, because it has just started or joined. Clients wait and try
 * again.
 */
export const LOADING = "LOADING Redis is loading the dataset in memory";
export const OTHER_SHARD = `${CROSS_SLOT}; keys of several shards need --redirect forward. Give them a common {hash tag}, or use a database from 1 to 15 (redis://host:port/1)`;
export const WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value";
export const NO_SUCH_KEY = "ERR no such key";
export const OVERFLOW = "ERR increment or decrement would overflow";

/**
 * The error line, without its `-`, for a response that is an error, or of a kind that the command did not
 * expect.
 */
export function errorText(response: ClientResponse): string {
  if (response.kind !== "error") return `ERR the node responded with an unexpected ${response.kind}`;
  const { error, message, reason } = errorForClients(response);
  if (error === "NOT_AN_INTEGER") return reason === "overflow" ? OVERFLOW : NOT_AN_INTEGER;
  if (error === "CROSS_SHARD") return OTHER_SHARD;
  if (error === "WRONG_TYPE") return WRONG_TYPE;
  if (error === "KEYSPACE_FULL") return `OOM command not allowed when used memory > 'maxmemory': ${message}`;
  if (error === "READ_ONLY_COPY") return `READONLY You can't write against a read only replica: ${message}`;
  return `${CODES[error] ?? "ERR"} ${message}`;
}

/**
 * The error line for one failed write of a command whose other writes may have been applied. The codes of
 * retryable errors promise that nothing was done, so TIMEOUT replaces them. Other errors make that promise in
 * their text.
 */
export function partialWriteText(response: ClientResponse): string {
  const partial = "the command may have been applied in part";
  if (response.kind === "error" && ERRORS[response.error].retryable)
    return `TIMEOUT ${partial}: ${response.message}`;
  return errorText(response).replace("nothing was changed", partial);
}

/** `name`: the command, a subcommand with its container (`client|id`). */
export function wrongArity(name: string): string {
  // Redis registers the commands of vector sets in upper case, and no others begin with this letter.
  return `ERR wrong number of arguments for '${name.startsWith("v") ? name.toUpperCase() : name}' command`;
}

/** For a subcommand whose arguments are not as many as it takes, where the arity allows any number. */
export function wrongSubcommand(container: string, subcommand: string): string {
  return `ERR unknown subcommand or wrong number of arguments for '${subcommand}'. Try ${container} HELP.`;
}

/** For an option or feature of Redis that Flotilla does not have. It is refused, never ignored. */
export function notSupported(what: string): string {
  return `ERR ${what} is not supported`;
}

/** The reply to a command that would add to what the node keeps for a connection. */
export const OUT_OF_MEMORY =
  "OOM other clients hold too much of this node's memory (--memory-mib); nothing was done, try again";

/**
 * Whether a reply is a RESP error, `-...\r\n`. The last byte is checked too, because a reply may also be
 * a WATCH token that begins with "-".
 */
export function isErrorReply(reply: Uint8Array): boolean {
  return reply[0] === 0x2d && reply.at(-1) === 0x0a;
}
