/**
 * The clocks that clients and the replicas of leaderless keyspaces tell each other.
 *
 * A client passes on the highest clock that it has heard of. So its next write is later than all that it has
 * seen, whichever replica coordinates it.
 *
 * An attempt of a write also has a limit: no replica gives it a later stamp. When a client gives an attempt
 * up, the limit counts as a clock that it has heard of. So a node that was paused, or behind a cut link, may
 * still execute the attempt, but that loses against all that the client has written since.
 */
import type { ClientRequest, ClientResponse } from "../messages.ts";

/** A clock counts this many moments in a millisecond, from the Unix epoch on. */
export const MOMENTS_PER_MS = 2048;
/**
 * How long an attempt of a write may take to reach its coordinator. If it is given up earlier, the nodes'
 * clocks get ahead of the time by the rest. So this is much less than what they accept from each other.
 */
const ATTEMPT_MS = 1_000;
/**
 * The same where the clocks are ahead already: attempts that fail one after the other hardly move them on.
 */
const ATTEMPT_AHEAD_MS = 100;

type Clocked = { clock?: number | undefined; limit?: number | undefined; timeMs?: number | undefined };

/**
 * Of a hybrid logical clock; 0 if the client has not heard of any. `undefined`: the client does not want to
 * know.
 */
export function clockOf(message: ClientRequest | ClientResponse): number | undefined {
  return (message as Clocked).clock;
}

/** Notes a clock in a message, which must not be shared with others. */
export function setClock(message: ClientRequest | ClientResponse, clock: number): void {
  (message as Clocked).clock = clock;
}

/**
 * What the node that answers takes for the time, in milliseconds since the epoch; 0: it is not sure. Its
 * clock may be ahead of that.
 */
export function timeOf(response: ClientResponse): number {
  return (response as Clocked).timeMs ?? 0;
}

/** Only a response with a clock can have a time. */
export function setTime(response: ClientResponse, timeMs: number): void {
  (response as Clocked).timeMs = timeMs;
}

/** The highest stamp that this attempt of a write may get; `undefined`: any. */
export function limitOf(request: ClientRequest): number | undefined {
  return (request as Clocked).limit;
}

/** Only a request with a clock can have a limit. */
export function setLimit(request: ClientRequest, limit: number): void {
  (request as Clocked).limit = limit;
}

/** Takes both back from a request, whose next attempt is another one. */
export function clearClock(request: ClientRequest): void {
  (request as Clocked).clock = undefined;
  (request as Clocked).limit = undefined;
}

/**
 * The limit of an attempt that is sent at `nowMs` since the epoch. `clock`: the highest one that its sender
 * has heard of. `patience`: 1, and more if the last attempt came too late.
 */
export function limitAt(nowMs: number, clock: number, patience = 1): number {
  const ahead = clock + ATTEMPT_AHEAD_MS * MOMENTS_PER_MS;
  return Math.max(Math.floor((nowMs + patience * ATTEMPT_MS) * MOMENTS_PER_MS), ahead);
}
