import type { Clock } from "../../env/env.ts";

/**
 * Chooses the log time of a leader's next entry, in Unix milliseconds. That is the wall-clock time, but never
 * earlier than the time of a previous entry.
 *
 * The log may be ahead of the wall clock, if the wall clock was set back or another leader's clock was fast.
 * In that case, log time advances at half the speed of the monotonic clock until the wall clock has caught
 * up. `src/data/deadlines.ts` converts deadlines meanwhile, so that clients notice nothing.
 */
export class EntryClock {
  readonly #clock: Pick<Clock, "nowMs" | "wallMs">;
  /** When the half-speed period began: in log time (`#fromMs`), and by the monotonic clock (`#seenAtMs`). */
  #fromMs = 0;
  #seenAtMs = 0;
  /** The wall-clock time at the last call of `after`, in whole milliseconds. */
  wallMs = 0;

  constructor(clock: Pick<Clock, "nowMs" | "wallMs">) {
    this.#clock = clock;
  }

  /** Returns the time for the next entry. It is at least `latestMs`, the latest time of any known entry. */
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
