import type { Clock, Timer } from "../env/env.ts";
import type { PendingClientRequest } from "./pending-request.ts";

/**
 * The polling interval is this share of the time waited so far, so polling adds little to a failover of any
 * length.
 */
const INTERVAL_SHARE = 0.05;
const INTERVAL_MS_MIN = 3;
const INTERVAL_MS_MAX = 250;
/**
 * The maximum number of waiting requests that keep retrying. More would slow down the nodes that are electing
 * a leader.
 */
const PROBES_MAX = 128;

/**
 * Tracks the requests that wait for a leader. While there are any, it calls `look` repeatedly to refresh the
 * topology. One refresh serves all requests, so the client can poll more often than it could retry each
 * request.
 */
export class LeaderSearch {
  readonly #clock: Clock;
  readonly #look: () => void;
  readonly #pendingRequests = new Set<PendingClientRequest>();
  readonly #probes = new Set<PendingClientRequest>();
  #waitedMs = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, look: () => void) {
    this.#clock = clock;
    this.#look = look;
  }

  get pendingRequests(): Iterable<PendingClientRequest> {
    return this.#pendingRequests;
  }

  add(pending: PendingClientRequest): void {
    this.#pendingRequests.add(pending);
    if (this.#probes.size < PROBES_MAX) this.#probes.add(pending);
    if (this.#timer === undefined) this.#lookLater();
  }

  /**
   * Whether the request should not retry until a leader is known, because `PROBES_MAX` others were already
   * retrying.
   */
  isHeld(pending: PendingClientRequest): boolean {
    return this.#pendingRequests.has(pending) && !this.#probes.has(pending);
  }

  delete(pending: PendingClientRequest): void {
    this.#pendingRequests.delete(pending);
    this.#probes.delete(pending);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #lookLater(): void {
    const delayMs = Math.min(INTERVAL_MS_MAX, Math.max(INTERVAL_MS_MIN, this.#waitedMs * INTERVAL_SHARE));
    this.#waitedMs += delayMs;
    this.#timer = this.#clock.timer(delayMs, () => {
      this.#timer = undefined;
      if (this.#pendingRequests.size === 0) {
        this.#waitedMs = 0;
        return;
      }
      this.#look();
      this.#lookLater();
    });
  }
}
