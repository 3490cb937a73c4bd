/** What the forwarder can conclude about a write from a response. */

import { isWrite } from "../../protocol/client/request-kinds.ts";
import { ERRORS, type ErrorName, errorResponse } from "../../protocol/errors.ts";
import type { ClientResponse } from "../../protocol/messages.ts";
import { equalBytes } from "../lib/bytes.ts";
import type { ShardRequest } from "./mode.ts";
import type { PendingRequest } from "./pending-requests.ts";

export const UNKNOWN_OUTCOME = errorResponse(
  "TIMEOUT",
  "the shard's leader was lost before it responded; the write may have happened or may still happen",
);
export const WITHDRAWN = errorResponse(
  "UNAVAILABLE",
  "the request was withdrawn, because the client closed the connection or the node is stopping; nothing was done",
);
export const OVERTAKEN = errorResponse(
  "UNAVAILABLE",
  "the shard's leader refused this write and then took a later one of the same key; nothing was done",
);

/** The permanent errors that a node may return without consulting the session. */
const BEFORE_SESSION_LOOKUP: ReadonlySet<ErrorName> = new Set([
  "SESSION_EXPIRED",
  "NO_KEYSPACE",
  "UNAUTHENTICATED",
  "DENIED",
  "RESTORING",
]);

/**
 * Whether only this attempt was rejected. Any other error is the write's result, which the session remembers
 * for all attempts.
 */
export function isRejection(response: ClientResponse): boolean {
  if (response.kind !== "error" || response.error === "TIMEOUT") return false;
  return ERRORS[response.error].retryable || BEFORE_SESSION_LOOKUP.has(response.error);
}

/**
 * Whether a retry of `waiting` could reverse two pipelined writes of one key, now that `executed` may have
 * been applied.
 */
export function isOvertaken(waiting: PendingRequest, executed: PendingRequest): boolean {
  if (waiting.order > executed.order || waiting.sink.ordersWrites === true) return false;
  const [a, b] = [waiting.request, executed.request];
  // A connection orders a call that uses several shards by itself.
  if (mayWriteAnyKey(a) || mayWriteAnyKey(b))
    return waiting.shard === executed.shard && isWrite(a) && isWrite(b);
  const others = keysWritten(b);
  return keysWritten(a).some((key) => others.some((other) => equalBytes(key, other)));
}

function mayWriteAnyKey({ kind }: ShardRequest): boolean {
  return kind === "clear" || kind === "call" || kind === "transaction";
}

function keysWritten(request: ShardRequest): readonly Uint8Array[] {
  if (
    !isWrite(request) ||
    request.kind === "openSession" ||
    request.kind === "clear" ||
    request.kind === "restoreData"
  )
    return [];
  return request.kind === "batch" ? request.entries.map(({ key }) => key) : [request.key];
}
