/**
 * What a client knows of the clocks of leaderless keyspaces (`protocol/client/causal-clock.ts`). Its own wall
 * clock does not matter: the time comes from the nodes' answers, and goes on with the monotonic clock.
 */
import { limitAt } from "../../protocol/client/causal-clock.ts";

/**
 * No answer on its way makes the time later than it is, so the latest one counts; but not for longer than
 * this, since clocks drift apart.
 */
const MEMORY_MS = 60_000;
/**
 * An attempt has up to this many times the usual time to reach its node, if the ones before it came too late.
 */
const PATIENCE_MAX = 8;

export class ClusterTime {
  #highest = 0;
  /**
   * The nodes' time minus the client's monotonic clock, in milliseconds; infinite before the first answer.
   */
  #offsetMs = Number.NEGATIVE_INFINITY;
  #measuredMs = Number.NEGATIVE_INFINITY;

  /** Higher than all stamps that the client has seen, and those that its given up attempts may get. */
  get highest(): number {
    return this.#highest;
  }

  /** From now on all writes get stamps above `clock`. */
  passed(clock: number): void {
    if (clock > this.#highest) this.#highest = clock;
  }

  /** A node has told the time, in milliseconds since the epoch; 0: it does not know it. */
  heard(timeMs: number, nowMs: number): void {
    const offsetMs = timeMs - nowMs;
    if (timeMs === 0 || (offsetMs < this.#offsetMs && nowMs < this.#measuredMs + MEMORY_MS)) return;
    this.#offsetMs = offsetMs;
    this.#measuredMs = nowMs;
  }

  /**
   * The limit of an attempt that begins now, after `late` ones that came too late. A client that knows no
   * time learns it that way.
   */
  limit(nowMs: number, late: number): number {
    if (this.#offsetMs === Number.NEGATIVE_INFINITY) return 0;
    return limitAt(nowMs + this.#offsetMs, this.#highest, Math.min(2 ** late, PATIENCE_MAX));
  }
}
