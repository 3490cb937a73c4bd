import type { Clock } from "../../env/env.ts";

/**
 * Detects that this machine was suspended. The monotonic clock may stand still then, while the wall clock
 * moves on: a lease measured by the monotonic clock would seem to hold for too long.
 *
 * A wall clock that is set forward looks the same and costs only one extra ReadIndex round. A pause is missed
 * if the wall clock stood still too, or was set back at the same moment.
 */
export class PauseDetector {
  readonly #clock: Pick<Clock, "nowMs" | "wallMs">;
  readonly #toleranceMs: number;
  /** The smallest difference of wall clock minus monotonic clock since the last pause. */
  #aheadMs: number;
  #pauses = 0;

  /**
   * Ignores pauses of up to `toleranceMs`: the two clocks are not read at the same instant, and the wall
   * clock may be slewed.
   */
  constructor(clock: Pick<Clock, "nowMs" | "wallMs">, toleranceMs: number) {
    this.#clock = clock;
    this.#toleranceMs = toleranceMs;
    this.#aheadMs = clock.wallMs() - clock.nowMs();
  }

  /** Compares the clocks. Returns the number of pauses so far. */
  check(): number {
    const aheadMs = this.#clock.wallMs() - this.#clock.nowMs();
    if (aheadMs > this.#aheadMs + this.#toleranceMs) {
      this.#pauses++;
      this.#aheadMs = aheadMs;
    } else if (aheadMs < this.#aheadMs) this.#aheadMs = aheadMs;
    return this.#pauses;
  }
}
