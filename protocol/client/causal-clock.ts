/**
 * The hybrid logical clock values that clients exchange with the replicas of leaderless keyspaces.
 *
 * With each request, a client sends the highest clock value that it has seen. Its next write therefore gets a
 * later timestamp than everything that it has seen, whichever replica coordinates the write.
 *
 * Each attempt of a write also carries a _limit_: the highest timestamp that a replica may give it. When a
 * client gives up on an attempt, it advances its own clock to that limit. A node that was paused or
 * partitioned may still execute the attempt, but the attempt then loses against every later write of that
 * client.
 */

/** A clock value counts _moments_ since the Unix epoch. One millisecond has this many moments. */
export const MOMENTS_PER_MS = 2048;
/**
 * How long a write may take to reach a replica, before `limitAt` multiplies it by `patience`.
 *
 * A client that gives up on a write moves its logical clock up to that product ahead of real time, and the
 * nodes adopt that clock value. So keep this value far below the clock skew that nodes tolerate
 * (`AHEAD_MS_MAX`, 10 s).
 */
const ATTEMPT_MS = 1_000;
/**
 * A write's limit (its highest allowed timestamp) is at least this far ahead of the client's logical clock.
 * That leaves room for a timestamp even if the logical clock is ahead of real time. Keep the value small,
 * because a client that gives up on a write advances its clock to the limit.
 */
const ATTEMPT_AHEAD_MS = 100;

/** What the response of a leaderless replica carries besides its body, if the request has a clock. */
export interface ResponseClock {
  /** The node's hybrid logical clock value. */
  clock?: number | undefined;
  /**
   * The node's estimate of real time, in milliseconds since the Unix epoch, or 0 if it has no reliable
   * estimate. The logical clock may be ahead of this time. It is sent only together with `clock`.
   */
  timeMs?: number | undefined;
}

/**
 * Returns the highest timestamp that a write sent at `nowMs` (Unix time) may get. `clock` is the highest
 * clock value that the sender has seen. `patience` multiplies the time that the write has to reach a replica.
 */
export function limitAt(nowMs: number, clock: number, patience = 1): number {
  const ahead = clock + ATTEMPT_AHEAD_MS * MOMENTS_PER_MS;
  return Math.max(Math.floor((nowMs + patience * ATTEMPT_MS) * MOMENTS_PER_MS), ahead);
}
