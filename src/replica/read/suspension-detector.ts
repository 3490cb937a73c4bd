import type { Clock } from "../../env/env.ts";

/**
 * Detects that this machine was suspended. During a suspension the monotonic clock may stand still, so an
 * expired lease would still seem valid. The sign of a suspension is that the wall clock has jumped ahead of
 * the monotonic clock.
 *
 * Setting the wall clock forward causes a false alarm, which costs only one extra ReadIndex round. A
 * suspension is missed if the wall clock stood still too, or was set back at the same moment.
 */
export class SuspensionDetector {
  readonly #clock: Pick<Clock, "nowMs" | "wallMs">;
  readonly #toleranceMs: number;
  /**
   * How far the wall clock is ahead of the monotonic clock: the lowest value seen since the last suspension.
   */
  #aheadMs: number;
  #suspensions = 0;

  /**
   * Ignores suspensions of up to `toleranceMs`: the two clocks are not read at the same instant, and the wall
   * clock may be slewed.
   */
  constructor(clock: Pick<Clock, "nowMs" | "wallMs">, toleranceMs: number) {
    this.#clock = clock;
    this.#toleranceMs = toleranceMs;
    this.#aheadMs = clock.wallMs() - clock.nowMs();
  }

  /** Compares the clocks. Returns the number of suspensions so far. */
  check(): number {
    const aheadMs = this.#clock.wallMs() - this.#clock.nowMs();
    if (aheadMs > this.#aheadMs + this.#toleranceMs) {
      this.#suspensions++;
      this.#aheadMs = aheadMs;
    } else if (aheadMs < this.#aheadMs) this.#aheadMs = aheadMs;
    return this.#suspensions;
  }
}
