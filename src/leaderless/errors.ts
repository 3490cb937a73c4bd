/** The errors with which a coordinator responds. */
import { errorResponse, errorWithReason } from "../../protocol/errors.ts";
import type { ErrorResponse, QuorumLevel } from "../../protocol/messages.ts";
import { type QuorumSets, repliesNeeded } from "./core/replica-sets.ts";
import type { WriteFailure } from "./write-coordinator.ts";

export const REPLICAS_UNKNOWN = errorResponse(
  "UNAVAILABLE",
  "this node does not know the replicas of the key yet; try again",
);
export const REFILLING = errorResponse(
  "UNAVAILABLE",
  "this node is rebuilding its replica of the key; try again",
);
/** Clients get this error only if the key has no other replica. */
export const UNREADABLE = errorWithReason("damagedRecord");
export const STOPPED = errorResponse("SHUTTING_DOWN", "this node is stopping; try again");
export const TIMESTAMP_ERRORS = {
  noTime: errorResponse("UNAVAILABLE", "this node does not know the time of the cluster yet; try again"),
  tooLate: errorResponse("TOO_LATE", "the write reached this node after its limit; nothing was done"),
} as const;

export function unreachable(sets: QuorumSets, level: QuorumLevel, next: string): ErrorResponse {
  const needed = repliesNeeded(level, sets.nodes.length);
  return errorResponse(
    "UNAVAILABLE",
    `fewer than ${needed} of the key's ${sets.nodes.length} replicas can be reached; ${next}`,
  );
}

export function failureOf(failure: WriteFailure, sets: QuorumSets, level: QuorumLevel): ErrorResponse {
  const needed = repliesNeeded(level, sets.nodes.length);
  const what = {
    unreachable: "a replica was lost",
    slow: "a replica did not respond in time",
    readOnly: "the disk of a replica is full",
  }[failure];
  return errorResponse(
    "TIMEOUT",
    `${what}, so fewer than ${needed} replicas have acknowledged the write; it may still take effect`,
  );
}

/** The error for a batch that may have written some keys, while another key failed with `cause`. */
export function partlyWritten(cause: ErrorResponse): ErrorResponse {
  return errorResponse(
    "TIMEOUT",
    `a part of the batch may have been written; for one of its keys: ${cause.message}`,
  );
}

export const NO_FEED = errorResponse(
  "BAD_REQUEST",
  "a leaderless keyspace cannot be watched, because its writes have no order; use a keyspace of the mode raft",
);
