/**
 * An unexpected exception or a damaged table fails the request that met it. Only a broken invariant or a
 * failing disk stops the node.
 */
import { errorResponse } from "../../protocol/errors.ts";
import type { ErrorResponse } from "../../protocol/messages.ts";
import { INTERNAL_MESSAGE } from "../../protocol/resp/single-command.ts";
import { DataError, TransactionAborted } from "../data/errors.ts";
import type { Log } from "../env/env.ts";
import { FatalError } from "../lib/fatal-error.ts";
import { damageOf } from "../storage/storage-error.ts";

/** The text of an exception may hold the data of other users, so only the log gets it. */
export const INTERNAL = errorResponse("INTERNAL", INTERNAL_MESSAGE);

export const DAMAGED = errorResponse(
  "INTERNAL",
  "the request needs data that is damaged on the node's disk; nothing was changed. Run: flotilla doctor",
);

/**
 * Returns the response to a request that threw. Logs an unexpected exception, and throws it again if the node
 * must stop.
 */
export function failureResponse(error: unknown, log: Pick<Log, "error">): ErrorResponse {
  if (error instanceof DataError || error instanceof TransactionAborted) return error.response;
  if (damageOf(error) !== undefined) return DAMAGED;
  if (error instanceof FatalError && error.stopsNode) throw error;
  log.error("a request failed because of a bug in Flotilla", {
    error,
    stack: error instanceof Error ? error.stack : undefined,
  });
  return INTERNAL;
}
