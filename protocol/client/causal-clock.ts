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
import type { ClientRequest, ClientResponse } from "../messages.ts";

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

type Clocked = { clock?: number | undefined; limit?: number | undefined; timeMs?: number | undefined };

/**
 * Returns the hybrid logical clock value in a message. A client that has seen no clock yet sends 0. Returns
 * `undefined` if the client does not track clocks.
 */
export function clockOf(message: ClientRequest | ClientResponse): number | undefined {
  return (message as Clocked).clock;
}

/** Attaches a clock value to `message` in place, so other code must not share the message. */
export function setClock(message: ClientRequest | ClientResponse, clock: number): void {
  (message as Clocked).clock = clock;
}

/**
 * Returns the responding node's estimate of real time, in milliseconds since the Unix epoch, or 0 if the node
 * has no reliable estimate. The node's logical clock may be ahead of this time.
 */
export function timeOf(response: ClientResponse): number {
  return (response as Clocked).timeMs ?? 0;
}

/** Attaches the node's estimate of real time. It is sent only if `setClock` is also called on `response`. */
export function setTime(response: ClientResponse, timeMs: number): void {
  (response as Clocked).timeMs = timeMs;
}

/**
 * Returns the highest timestamp that this attempt of a write may get, or `undefined` if there is no limit.
 */
export function limitOf(request: ClientRequest): number | undefined {
  return (request as Clocked).limit;
}

/**
 * Sets the highest timestamp that the write may get. This limit is sent only if `setClock` is also called.
 */
export function setLimit(request: ClientRequest, limit: number): void {
  (request as Clocked).limit = limit;
}

/** Removes the clock and the limit from a request, because they are valid for only one attempt. */
export function clearClock(request: ClientRequest): void {
  (request as Clocked).clock = undefined;
  (request as Clocked).limit = undefined;
}

/**
 * Returns the highest timestamp that a write sent at `nowMs` (Unix time) may get. `clock` is the highest
 * clock value that the sender has seen. `patience` multiplies the time that the write has to reach a replica.
 */
export function limitAt(nowMs: number, clock: number, patience = 1): number {
  const ahead = clock + ATTEMPT_AHEAD_MS * MOMENTS_PER_MS;
  return Math.max(Math.floor((nowMs + patience * ATTEMPT_MS) * MOMENTS_PER_MS), ahead);
}
