/** An unexpected exception fails the request that caused it. Only a broken invariant or a failing disk stops the node. */
import { errorResponse } from "../../protocol/errors.ts";
import type { ErrorResponse } from "../../protocol/messages.ts";
import { INTERNAL_MESSAGE } from "../../protocol/single-command.ts";
import { TransactionAborted } from "../data/errors.ts";
import type { Log } from "../env/env.ts";

/** By name, because most of these classes belong to folders that the server may not import. */
const FATAL_ERRORS = [
  "AssertionError",
  "FileError",
  "StorageError",
  "LogDamageError",
  "LogSyncError",
  "NewerVersionError",
];

/** The text of an exception may hold the data of other users, so only the log gets it. */
export const INTERNAL = errorResponse("INTERNAL", INTERNAL_MESSAGE);

/** Returns the response to a request that threw. Logs an unexpected exception, and throws it again if the node must stop. */
export function failureResponse(error: unknown, log: Pick<Log, "error">): ErrorResponse {
  if (error instanceof TransactionAborted) return error.response;
  if (isFatal(error)) throw error;
  log.error("a request failed because of a bug in Flotilla", {
    error,
    stack: error instanceof Error ? error.stack : undefined,
  });
  return INTERNAL;
}

/** Whether an exception reports a broken invariant or a failing disk. */
export function isFatal(error: unknown): boolean {
  if (!(error instanceof Error) || !FATAL_ERRORS.includes(error.name)) return false;
  // The engine refuses an invalid argument before it changes anything.
  return !("code" in error && error.code === "INVALID");
}
