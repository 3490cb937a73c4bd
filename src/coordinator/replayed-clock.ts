import type { Clock } from "../env/env.ts";

/** Later readings are not repeated. A script that reads the clock this often is waiting for it. */
const READINGS_MAX = 4096;

/**
 * The clock of TIME for the runs of one request. A repeated run gets the readings of the earlier ones, and so
 * computes the same keys.
 */
export class ReplayedClock {
  latestMs = 0;
  readonly #clock: Pick<Clock, "wallMs">;
  readonly #readings: number[] = [];
  #next = 0;

  constructor(clock: Pick<Clock, "wallMs">) {
    this.#clock = clock;
  }

  /**
   * Begins a run. It follows runs of other requests that have read `earliestMs`, and time must not go
   * backward.
   */
  rewind(earliestMs: number): void {
    this.#next = 0;
    this.latestMs = earliestMs;
  }

  read(): number {
    this.latestMs = Math.max(this.latestMs, this.#readings[this.#next] ?? this.#clock.wallMs());
    if (this.#next < READINGS_MAX) this.#readings[this.#next++] = this.latestMs;
    return this.latestMs;
  }
}
