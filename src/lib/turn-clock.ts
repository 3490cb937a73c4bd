interface Clock {
  nowMs(): number;
  endOfTurn(callback: () => void): void;
}

/**
 * Caches the monotonic clock for one turn of the event loop. Reading the clock takes 40 nanoseconds, so the
 * events of a turn, such as the commands of a pipeline, share one reading. The cached time may be as old as
 * the turn, so do not use it for leases.
 */
export class TurnClock {
  readonly #clock: Clock;
  #latestMs = 0;
  #firstMs = 0;
  #isCurrent = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the latest clock reading of this turn. Reads the clock if this turn has no reading yet. */
  nowMs(): number {
    if (this.#isCurrent) return this.#latestMs;
    this.#isCurrent = true;
    this.#clock.endOfTurn(this.#turnEnded);
    this.#latestMs = this.#clock.nowMs();
    this.#firstMs = this.#latestMs;
    return this.#latestMs;
  }

  /** The first clock reading of this turn. */
  get firstMs(): number {
    this.nowMs();
    return this.#firstMs;
  }

  /** Reads the clock again, and updates the cached time. */
  look(): number {
    this.nowMs();
    this.#latestMs = this.#clock.nowMs();
    return this.#latestMs;
  }

  readonly #turnEnded = (): void => {
    this.#isCurrent = false;
  };
}
