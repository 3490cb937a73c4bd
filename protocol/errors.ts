import { type ErrorReason, REASONS, reasonInText } from "./error-reasons.ts";
import type { NodeId } from "./ids.ts";

/**
 * All errors of requests. A number is never given a second meaning.
 *
 * `outcome` tells a client what happened to its write. `notDone`: nothing, and nothing will. `unknown`: it
 * may have been applied, or may still be. `retryable`: the same request may succeed later or at another node.
 * A write with an unknown outcome may be sent again only with the same session stamp, so that it happens
 * once.
 */
export const ERRORS = {
  BAD_REQUEST: { code: 1, retryable: false, outcome: "notDone" },
  TOO_LARGE: { code: 2, retryable: false, outcome: "notDone" },
  /** This node does not lead the shard. The answer names the leader, if this node knows it. */
  NOT_LEADER: { code: 3, retryable: true, outcome: "notDone" },
  /** This node knows no leader of the shard, or no majority can be reached. */
  UNAVAILABLE: { code: 4, retryable: true, outcome: "notDone" },
  /** No answer in time, or the leader lost its leadership before it could answer. */
  TIMEOUT: { code: 5, retryable: true, outcome: "unknown" },
  /** Too much work is waiting. */
  OVERLOADED: { code: 6, retryable: true, outcome: "notDone" },
  NOT_AN_INTEGER: { code: 7, retryable: false, outcome: "notDone" },
  /** The shard does not know the session any more, and so not whether an earlier attempt happened. */
  SESSION_EXPIRED: { code: 8, retryable: false, outcome: "unknown" },
  /** The request uses shards that cannot be used together. */
  CROSS_SHARD: { code: 9, retryable: false, outcome: "notDone" },
  SHUTTING_DOWN: { code: 10, retryable: true, outcome: "notDone" },
  /** The node's disk is full. It only serves reads. */
  READ_ONLY: { code: 11, retryable: true, outcome: "notDone" },
  UNSUPPORTED_VERSION: { code: 12, retryable: false, outcome: "notDone" },
  WRONG_CLUSTER: { code: 13, retryable: false, outcome: "notDone" },
  /** The node's data directory is not the one that the cluster knows under its id. */
  WRONG_INCARNATION: { code: 14, retryable: false, outcome: "notDone" },
  BAD_FRAME: { code: 15, retryable: false, outcome: "notDone" },
  /** The keyspace does not exist. It may have been dropped. */
  NO_KEYSPACE: { code: 17, retryable: false, outcome: "notDone" },
  /** The node was removed from the cluster. */
  REMOVED: { code: 18, retryable: false, outcome: "notDone" },
  /** The node does not have this snapshot. Its lease may have ended. */
  SNAPSHOT_GONE: { code: 19, retryable: false, outcome: "notDone" },
  /** The caller must prove its identity first, or must use TLS. */
  UNAUTHENTICATED: { code: 20, retryable: false, outcome: "notDone" },
  /** The user may not do this. */
  DENIED: { code: 21, retryable: false, outcome: "notDone" },
  /**
   * This attempt of a write to a leaderless keyspace has reached the node after its limit: see
   * `causal-clock.ts`.
   */
  TOO_LATE: { code: 22, retryable: true, outcome: "notDone" },
  /** The request needs a string, and the key holds a collection. */
  WRONG_TYPE: { code: 23, retryable: false, outcome: "notDone" },
  /**
   * Other writes changed the keys of a transaction in each of its attempts. Only clients raise this and the
   * next error.
   */
  CONFLICT: { code: 26, retryable: true, outcome: "notDone" },
  /** The client no longer holds its lock, or cannot be sure that it does. */
  LOCK_LOST: { code: 27, retryable: false, outcome: "notDone" },
  /** A restore is filling the cluster, or was interrupted. */
  RESTORING: { code: 24, retryable: false, outcome: "notDone" },
  /** The changes after a position are no longer kept, or the position belongs to another history. */
  COMPACTED: { code: 30, retryable: false, outcome: "notDone" },
  /**
   * The request waits for a transaction across groups that cannot proceed, for an eviction, or for a busy
   * leader. Unlike with UNAVAILABLE, the node that has forwarded the request neither doubts the leader nor
   * retries the request, except after `STILL_EVICTING`. Clients get UNAVAILABLE instead: see
   * `errorForClients`.
   */
  BLOCKED: { code: 31, retryable: true, outcome: "notDone" },
  /** The write could add data to a keyspace that is at its size limit. */
  KEYSPACE_FULL: { code: 32, retryable: false, outcome: "notDone" },
  /** Only `import --follow` may write until its cut-over. */
  READ_ONLY_COPY: { code: 33, retryable: false, outcome: "notDone" },
  INTERNAL: { code: 16, retryable: false, outcome: "unknown" },
} as const satisfies Record<string, { code: number; retryable: boolean; outcome: "notDone" | "unknown" }>;

export type ErrorName = keyof typeof ERRORS;

const NAMES = new Map<number, ErrorName>(
  Object.entries(ERRORS).map(([name, { code }]) => [code, name as ErrorName]),
);

/** The name of an error number. An unknown number, from a newer node, is INTERNAL. */
export function errorName(code: number): ErrorName {
  return NAMES.get(code) ?? "INTERNAL";
}

/** `leader`: with NOT_LEADER, the leader, if it is known. */
export function errorResponse(error: ErrorName, message: string, leader?: LeaderHint): ErrorResponse {
  return { kind: "error", error, message, leader };
}

/** Returns an error that has arrived or was stored as a code and a text, with the reason that they imply. */
export function decodedError(error: ErrorName, message: string, leader?: LeaderHint): ErrorResponse {
  const response = errorResponse(error, message, leader);
  const reason = reasonInText(error, message);
  return reason === undefined ? response : { ...response, reason };
}

/** Returns the error that has this reason, with its text. */
export function errorWithReason(reason: ErrorReason, detail = ""): ErrorResponse {
  const { error, text } = REASONS[reason];
  return { ...errorResponse(error, text + detail), reason };
}

/** The response to a write that has waited for room for half of its timeout, while eviction made progress. */
export const STILL_EVICTING = errorWithReason("stillEvicting");

/** A leader or the coordinator returns a call or query that has waited behind other commands. */
export const LEADER_BUSY = errorWithReason("leaderBusy");

/** A leader has dropped the long response of a forwarded read. */
export const RESPONSE_DROPPED = errorWithReason("responseDropped");

/** Only nodes know the code BLOCKED. Clients get UNAVAILABLE instead. */
export function errorForClients(response: ErrorResponse): ErrorResponse {
  return response.error === "BLOCKED" ? errorWithReason("blocked", response.message) : response;
}

/** A message breaks the protocol or exceeds its limits. */
export class ProtocolError extends Error {
  override readonly name = "ProtocolError";
  readonly error: ErrorName;
  constructor(error: ErrorName, message: string) {
    super(message);
    this.error = error;
  }
}

export interface ErrorResponse {
  readonly kind: "error";
  readonly error: ErrorName;
  readonly message: string;
  /** With NOT_LEADER: the leader, if this node knows it. */
  readonly leader: LeaderHint | undefined;
  readonly reason?: ErrorReason;
}

export interface LeaderHint {
  readonly node: NodeId;
  /** `host:port`. */
  readonly address: string;
}
