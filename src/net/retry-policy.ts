/**
 * Decides what a node sends again for its clients (`docs/internals/retries.md`). The functions change
 * nothing.
 *
 * A response first reaches the `ForwardingQueue`, which may resend the same request. Otherwise the queue
 * passes the response to the sender, such as a `SentBatch`, which may build a new request. A new request gets
 * a new sequence number, so a leader would execute it a second time. Therefore only the queue may repeat a
 * write whose outcome is unknown, and it reports TIMEOUT if it gives up on such a write.
 */
import { unreachable } from "../lib/assert.ts";
import type { Outcome, RetryReason } from "./outcome.ts";

/** A request in a `ForwardingQueue`, after the response to an attempt. */
export interface QueuedRequest {
  readonly isWrite: boolean;
  /** Whether this attempt or an earlier one of a write has an unknown outcome. */
  readonly mayHaveHappened: boolean;
  /** Whether the request is a read, or a write that a leader would recognize by its session. */
  readonly isRepeatable: boolean;
  /** Whether this node has numbered the write in its own session. */
  readonly usesOwnSession: boolean;
  /** Whether that session has used half of its window of unanswered writes. */
  readonly isSessionCrowded: boolean;
  /** Whether this node, and not the client, has chosen the time limit of a leaderless write. */
  readonly hasOwnLimit: boolean;
  /** Whether the write may have been applied, and its client waits until the outcome is known. */
  readonly isPatient: boolean;
  /** These two describe the sender: see `ReplySink`. */
  readonly ordersWrites: boolean;
  readonly defersReads: boolean;
}

/**
 * - `inOrder`: the queue pauses, and resends the request before all later ones, until its timeout.
 * - `withNewTimeout`: the request waits again, and delays no other request.
 */
export type Resend = "inOrder" | "withNewTimeout";

/** Returns `undefined` if the queue must pass the response to the sender. */
export function resendOf(reason: RetryReason, request: QueuedRequest): Resend | undefined {
  const { mayHaveHappened, ordersWrites } = request;
  switch (reason) {
    case "unavailable":
      return "inOrder";
    case "overloaded":
      // The client library retries after this error, but Redis clients do not.
      return mayHaveHappened || (ordersWrites && request.isWrite) ? "inOrder" : undefined;
    case "tooLate":
      // The next attempt gets a later limit only if this node chooses it.
      return request.hasOwnLimit ? "inOrder" : undefined;
    case "timedOut":
      return request.isRepeatable ? "inOrder" : undefined;
    case "sessionExpired":
      // The next session cannot recognize a write of the expired one.
      return request.usesOwnSession && !mayHaveHappened ? "inOrder" : undefined;
    case "responseDropped":
      // A long read would hold up the whole queue, so its sender repeats it if it can.
      return request.defersReads ? undefined : "inOrder";
    case "stillEvicting":
      // If the sender does not order its writes, a later write of the same key could overtake this one.
      return ordersWrites || outwaitsBlock(request) ? "withNewTimeout" : undefined;
    case "leaderBusy":
      // A write that may have been applied cannot wait in the backlog, which takes it for unexecuted.
      return (mayHaveHappened && ordersWrites) || outwaitsBlock(request) ? "withNewTimeout" : undefined;
    case "blocked":
      return outwaitsBlock(request) ? "withNewTimeout" : undefined;
    case "crossShard":
    case "tooLarge":
    case "mustRest":
    case "missingScript":
    case "staleAttempt":
    case "readFailed":
      return undefined;
    default:
      return unreachable(reason, "reason to retry");
  }
}

/**
 * Other writes succeed while a patient write is blocked. They would stall once its sequence number has used
 * up the window of the session, so the write gives up before that.
 */
function outwaitsBlock({ isPatient, isRepeatable, isSessionCrowded }: QueuedRequest): boolean {
  return isPatient && isRepeatable && !isSessionCrowded;
}

/** A batch of a Redis connection, after the response to an attempt. The flags concern its first command. */
export interface UnfinishedBatch {
  readonly length: number;
  readonly isReadOnly: boolean;
  readonly isStaleRead: boolean;
  /** Whether the command can be sent as requests that use one shard each. */
  readonly isTranslatable: boolean;
  /** Whether it is sent in that way if it is too large for one step, as MGET and DEL are. */
  readonly runsInParts: boolean;
  /** Whether the cluster has a coordinator that the command has not been sent to yet. */
  readonly mayCoordinate: boolean;
  readonly hasSeveralGroups: boolean;
  readonly isBlocking: boolean;
  /** How many attempts have had the reason `staleAttempt`, including this one. */
  readonly staleAttempts: number;
}

/**
 * How a batch is sent again. `afterOutage` holds only while its client keeps waiting. The last three send
 * only its first command, and queue the others again.
 */
export type Remedy =
  | "repeat"
  | "withScripts"
  | "backlog"
  | "afterRest"
  | "afterOutage"
  | "atLeader"
  | "atCoordinator"
  | "alone"
  | "inParts";

const STALE_ATTEMPTS_MAX = 2;

/** Returns `undefined` if the batch must fail. */
export function remedyOf(reason: RetryReason, batch: UnfinishedBatch): Remedy | undefined {
  switch (reason) {
    case "leaderBusy":
      // In the backlog, a blocking command's place among the waiters would not count.
      return batch.isBlocking ? "repeat" : "backlog";
    case "mustRest":
      return "afterRest";
    case "missingScript":
      return "withScripts";
    case "staleAttempt": {
      // If batch after batch locks the key, each attempt waits too long. The coordinator serves the command
      // in its turn.
      const isStarved = batch.staleAttempts >= STALE_ATTEMPTS_MAX && batch.hasSeveralGroups;
      return isStarved && batch.mayCoordinate ? "atCoordinator" : "repeat";
    }
    case "crossShard":
      // An atomic read of several shards must keep their group from splitting, which only the leader can.
      if (batch.isStaleRead && (batch.length > 1 || !batch.isTranslatable)) return "atLeader";
      // The keys are in several groups, perhaps after a split that this node has not heard of.
      if (batch.mayCoordinate) return "atCoordinator";
      return batch.runsInParts ? "inParts" : undefined;
    case "tooLarge":
      if (batch.length > 1) return "alone";
      return batch.runsInParts ? "inParts" : undefined;
    case "readFailed":
      // The read may only be too large for one step. Any other error occurs again.
      return "inParts";
    case "responseDropped":
      return "afterOutage";
    case "unavailable":
    case "overloaded":
    case "stillEvicting":
    case "blocked":
    case "timedOut":
      return mayOutwait(reason, batch.isReadOnly) ? "afterOutage" : undefined;
    case "tooLate":
    case "sessionExpired":
      return undefined;
    default:
      return unreachable(reason, "reason to retry");
  }
}

/**
 * Whether a new request may replace one that has failed for this reason, and may succeed after an outage.
 * `isRepeatable`: the request may run twice, as a read may.
 */
export function mayOutwait(reason: RetryReason, isRepeatable: boolean): boolean {
  return reason === "timedOut" ? isRepeatable : REFUSALS.has(reason);
}

const REFUSALS: ReadonlySet<RetryReason> = new Set([
  "unavailable",
  "overloaded",
  "stillEvicting",
  "leaderBusy",
  "blocked",
]);

/** Whether a sender with `defersReads` must repeat its read, once it has room for a long response. */
export function needsRoom(outcome: Outcome): boolean {
  return outcome.kind === "retry" && outcome.reason === "responseDropped";
}

/** Whether the commands of a `DoubleRead` go to the coordinator, after this outcome of one of its queries. */
export function needsCoordinator(outcome: Outcome): boolean {
  if (outcome.kind !== "retry") return false;
  return outcome.reason === "crossShard" || outcome.reason === "tooLarge" || needsRoom(outcome);
}
