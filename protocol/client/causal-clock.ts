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
 * How long an attempt of a write may take to reach the replica that coordinates it. A client that gives up
 * sooner advances its clock to the attempt's limit, which pushes the nodes' clocks up to this far ahead of
 * real time. So this value must be far below the clock skew that nodes tolerate (`AHEAD_MS_MAX`).
 */
const ATTEMPT_MS = 1_000;
/**
 * Replaces `ATTEMPT_MS` when the client's clock is already ahead of real time. It is small, so that a series
 * of failed attempts advances the clocks only a little.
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

/** Modifies `message` in place, so other code must not share it. */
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

/** The time is only sent if the response also has a clock. */
export function setTime(response: ClientResponse, timeMs: number): void {
  (response as Clocked).timeMs = timeMs;
}

/**
 * Returns the highest timestamp that this attempt of a write may get, or `undefined` if there is no limit.
 */
export function limitOf(request: ClientRequest): number | undefined {
  return (request as Clocked).limit;
}

/** The limit is only sent if the request also has a clock. */
export function setLimit(request: ClientRequest, limit: number): void {
  (request as Clocked).limit = limit;
}

/** Removes the clock and the limit from a request, because they are valid for only one attempt. */
export function clearClock(request: ClientRequest): void {
  (request as Clocked).clock = undefined;
  (request as Clocked).limit = undefined;
}

/**
 * Returns the limit for an attempt that is sent at `nowMs` since the Unix epoch. `clock` is the highest clock
 * value that the sender has seen. `patience` multiplies `ATTEMPT_MS`, and is above 1 if the previous attempt
 * arrived too late.
 */
export function limitAt(nowMs: number, clock: number, patience = 1): number {
  const ahead = clock + ATTEMPT_AHEAD_MS * MOMENTS_PER_MS;
  return Math.max(Math.floor((nowMs + patience * ATTEMPT_MS) * MOMENTS_PER_MS), ahead);
}
