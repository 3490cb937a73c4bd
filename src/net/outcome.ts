/**
 * What a response means for the node that has sent the request on behalf of a client. Nodes say
 * "send it again" with error codes, numeric reasons and special results. This file turns all of them into one
 * union, and `retry-policy.ts` decides what follows.
 */
import type { Blocked, CallResult } from "../../protocol/client/call-codec.ts";
import type { ErrorResponse } from "../../protocol/errors.ts";
import type { ClientResponse } from "../../protocol/messages.ts";
import { isErrorReply } from "../redis/errors.ts";

/** `docs/internals/retries.md` explains each reason. */
export const RETRY_REASONS = [
  "unavailable",
  "overloaded",
  "tooLate",
  "timedOut",
  "sessionExpired",
  "stillEvicting",
  "leaderBusy",
  "blocked",
  "responseDropped",
  "crossShard",
  "tooLarge",
  "mustRest",
  "missingScript",
  "staleAttempt",
  "readFailed",
] as const;
export type RetryReason = (typeof RETRY_REASONS)[number];

export type Outcome =
  | { readonly kind: "done" }
  /** The leader has ended the batch after `executed` steps. */
  | { readonly kind: "partlyDone"; readonly left: "steps"; readonly executed: number }
  /** The first step has a long reply, of which the result holds the first part. No other step has run. */
  | { readonly kind: "partlyDone"; readonly left: "parts" }
  /** The step is a blocking command that has found nothing. */
  | { readonly kind: "partlyDone"; readonly left: "wait"; readonly blocked: Blocked }
  | Retry
  | { readonly kind: "failed" };

/** Another attempt may succeed. If the policy allows none, the request fails with the response. */
export interface Retry {
  readonly kind: "retry";
  readonly reason: RetryReason;
  /** With `mustRest`, how long the leader rests. Otherwise 0. */
  readonly restMs: number;
}

/** The batch that a result belongs to. */
export interface SentSteps {
  readonly length: number;
  /** Whether any step may block. */
  readonly isBlocking: boolean;
  /** Whether the first step is a read of several keys that can also be sent as smaller requests. */
  readonly isDivisibleRead: boolean;
}

const DONE: Outcome = { kind: "done" };
const FAILED: Outcome = { kind: "failed" };

/** Does not look into the result of a call or query: see `outcomeOfResult`. */
export function outcomeOf(response: ClientResponse): Outcome {
  if (response.kind !== "error") return DONE;
  const reason = retryReasonOf(response);
  return reason === undefined ? FAILED : retry(reason);
}

export function outcomeOfResult({ replies, blocked, part, restMs }: CallResult, steps: SentSteps): Outcome {
  if (blocked !== undefined) return { kind: "partlyDone", left: "wait", blocked };
  if (part !== undefined) return { kind: "partlyDone", left: "parts" };
  if (restMs !== undefined) return retry("mustRest", restMs);
  // An empty result has two meanings. A batch with a blocking command is repeated without it first.
  if (replies.length === 0) return retry(steps.isBlocking ? "staleAttempt" : "missingScript");
  if (steps.isDivisibleRead && isErrorReply(replies[0]!)) return retry("readFailed");
  return replies.length < steps.length
    ? { kind: "partlyDone", left: "steps", executed: replies.length }
    : DONE;
}

function retry(reason: RetryReason, restMs = 0): Retry {
  return { kind: "retry", reason, restMs };
}

function retryReasonOf({ error, reason }: ErrorResponse): RetryReason | undefined {
  switch (error) {
    case "NOT_LEADER":
    case "SHUTTING_DOWN":
      return "unavailable";
    case "UNAVAILABLE":
      return reason === "responseDropped" ? reason : "unavailable";
    case "BLOCKED":
      return reason === "leaderBusy" || reason === "stillEvicting" ? reason : "blocked";
    case "OVERLOADED":
      return "overloaded";
    case "TOO_LATE":
      return "tooLate";
    case "TIMEOUT":
      return "timedOut";
    case "SESSION_EXPIRED":
      return "sessionExpired";
    case "CROSS_SHARD":
      return "crossShard";
    case "TOO_LARGE":
      return "tooLarge";
    default:
      return undefined;
  }
}
