/**
 * What a client knows of the clocks of leaderless keyspaces (`protocol/client/causal-clock.ts`). The client's
 * wall clock is not used: the time comes from the nodes' responses, and advances with the monotonic clock.
 */
import { limitAt } from "../../protocol/client/causal-clock.ts";

/**
 * Network delay can only make a reported time too early, so the highest measured offset is the most accurate.
 * It is kept for at most this long, because clocks drift apart.
 */
const MEMORY_MS = 60_000;
/**
 * The time that an attempt has to reach its node doubles after each attempt that arrived too late, up to this
 * factor.
 */
const PATIENCE_MAX = 8;

export class ClusterTime {
  #highest = 0;
  /**
   * The nodes' time minus the client's monotonic clock, in milliseconds; `-Infinity` before the first
   * response.
   */
  #offsetMs = Number.NEGATIVE_INFINITY;
  #measuredMs = Number.NEGATIVE_INFINITY;

  /** The highest timestamp that the client has seen, or that one of its abandoned attempts may still get. */
  get highest(): number {
    return this.#highest;
  }

  /** Ensures that all later writes get timestamps above `clock`. */
  passed(clock: number): void {
    if (clock > this.#highest) this.#highest = clock;
  }

  /**
   * Records the time that a node has reported, in milliseconds since the Unix epoch. `timeMs` is 0 if the
   * node has no reliable time.
   */
  heard(timeMs: number, nowMs: number): void {
    const offsetMs = timeMs - nowMs;
    if (timeMs === 0 || (offsetMs < this.#offsetMs && nowMs < this.#measuredMs + MEMORY_MS)) return;
    this.#offsetMs = offsetMs;
    this.#measuredMs = nowMs;
  }

  /**
   * Returns the highest timestamp that an attempt may get if it begins now. `late` counts the earlier
   * attempts that arrived too late. Returns 0 if the client knows no time yet: the node then refuses the
   * attempt, and its response reports the time.
   */
  limit(nowMs: number, late: number): number {
    if (this.#offsetMs === Number.NEGATIVE_INFINITY) return 0;
    return limitAt(nowMs + this.#offsetMs, this.#highest, Math.min(2 ** late, PATIENCE_MAX));
  }
}
