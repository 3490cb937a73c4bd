import type { Clock } from "../../env/env.ts";

/**
 * The time of a leader's next entry: the wall clock's, in milliseconds since the epoch, but never earlier
 * than an entry before it.
 *
 * The log may be ahead of the wall clock, if that was set back or another leader's clock was fast. Then log
 * time goes on at half the speed of the monotonic clock until the wall clock has caught up.
 * `src/data/deadlines.ts` converts deadlines meanwhile, so that clients notice nothing.
 */
export class EntryClock {
  readonly #clock: Pick<Clock, "nowMs" | "wallMs">;
  /** Log time goes at half speed from `#fromMs` on, since the monotonic clock said `#seenAtMs`. */
  #fromMs = 0;
  #seenAtMs = 0;
  /** The wall-clock time at the last call of `after`, in whole milliseconds. */
  wallMs = 0;

  constructor(clock: Pick<Clock, "nowMs" | "wallMs">) {
    this.#clock = clock;
  }

  /**
   * `latestMs`: the latest time of any entry that this node knows. Returns the next time, which is not
   * earlier.
   */
  after(latestMs: number): number {
    const wallMs = Math.floor(this.#clock.wallMs());
    this.wallMs = wallMs;
    if (wallMs >= latestMs) return wallMs;
    const nowMs = this.#clock.nowMs();
    const slowMs = this.#fromMs + Math.floor((nowMs - this.#seenAtMs) / 2);
    if (slowMs >= latestMs) return Math.max(wallMs, slowMs);
    this.#fromMs = latestMs;
    this.#seenAtMs = nowMs;
    return latestMs;
  }
}
