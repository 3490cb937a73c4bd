import { type ErrorName, errorResponse } from "../../protocol/errors.ts";
import { LEVEL_10 } from "../../protocol/feature-level.ts";
import type { ErrorResponse } from "../../protocol/messages.ts";
import type { StepLimits } from "../../protocol/step-limits.ts";

/** Fails one command. The other commands of its transaction still take effect, as in Redis. */
export class DataError extends Error {
  override readonly name = "DataError";
  readonly response: ErrorResponse;

  constructor(code: ErrorName, message: string) {
    super(message);
    this.response = errorResponse(code, message);
  }
}

/** Fails a whole transaction, whose writes are rolled back. A script cannot catch it. */
export class TransactionAborted extends Error {
  override readonly name = "TransactionAborted";
  readonly response: ErrorResponse;

  constructor(code: ErrorName, message: string) {
    super(message);
    this.response = errorResponse(code, message);
  }
}

/** A step has reached a limit on its time or memory. */
export class LimitExceeded extends TransactionAborted {}

/** Whether a step was aborted by a limit on its size, time or memory. */
export function isLimit(error: unknown): boolean {
  return (
    error instanceof LimitExceeded ||
    (error instanceof TransactionAborted && error.response.error === "TOO_LARGE")
  );
}

export function wrongType(): DataError {
  return new DataError(
    "WRONG_TYPE",
    "the key holds another type of value; the Redis command TYPE returns it",
  );
}

export function keyspaceFull(): TransactionAborted {
  return new TransactionAborted(
    "KEYSPACE_FULL",
    "the keyspace is at its size limit; delete keys, or raise the limit with flotilla keyspace change",
  );
}

export function readOnlyCopy(): TransactionAborted {
  return new TransactionAborted(
    "READ_ONLY_COPY",
    "flotilla import --follow copies Redis into this cluster; complete its cut-over, or end it with --detach",
  );
}

/** Pass `replyBytes` if the reply is the main cause. */
export function transactionTooLarge(
  { stepBytesMax, remedy }: StepLimits,
  replyBytes?: number,
): TransactionAborted {
  const advice =
    replyBytes === undefined
      ? "Divide the work into commands with fewer elements"
      : `The cause is the reply, which has ${replyBytes} bytes including published messages. Fetch less at a time`;
  return new TransactionAborted(
    "TOO_LARGE",
    `the writes and replies of a command or transaction may have at most ${stepBytesMax} bytes; nothing was changed. ${advice}${remedy}`,
  );
}

/** `subject`: what a node of the previous release lacks. */
export function needsUpgrade(subject: string): TransactionAborted {
  return new TransactionAborted(
    "BAD_REQUEST",
    `${subject} needs Flotilla ${LEVEL_10.since} on all nodes; nothing was changed`,
  );
}
