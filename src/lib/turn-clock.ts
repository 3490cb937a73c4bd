/** The part of a node's clock that `TurnClock` needs. */
interface Clock {
  nowMs(): number;
  endOfTurn(callback: () => void): void;
}

/**
 * The monotonic clock for many events in one turn of the event loop, such as the requests of a pipeline. A
 * look at the clock takes 40 nanoseconds, so all of them share one. The time may be as old as the turn: not
 * for leases.
 */
export class TurnClock {
  readonly #clock: Clock;
  #latestMs = 0;
  #firstMs = 0;
  #isCurrent = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The time of the latest look in this turn. */
  nowMs(): number {
    if (this.#isCurrent) return this.#latestMs;
    this.#isCurrent = true;
    this.#clock.endOfTurn(this.#turnEnded);
    this.#latestMs = this.#clock.nowMs();
    this.#firstMs = this.#latestMs;
    return this.#latestMs;
  }

  /** The time of the first look in this turn. */
  get firstMs(): number {
    this.nowMs();
    return this.#firstMs;
  }

  /** Looks again. */
  look(): number {
    this.nowMs();
    this.#latestMs = this.#clock.nowMs();
    return this.#latestMs;
  }

  readonly #turnEnded = (): void => {
    this.#isCurrent = false;
  };
}
