import type { Clock } from "../env/env.ts";

/** A connection whose input can be held back. */
export interface HeldInput {
  /** Resumes reading. May be called after the connection has closed. */
  release(): void;
}

/** A chunk of input counts as large from this size on. Smaller chunks never pause their connection. */
const LARGE_BYTES = 64 * 1024;
/**
 * Paused connections resume one at a time, at this interval. The interval is long enough for the node to
 * process 512 KiB of a connection's input.
 */
const RELEASE_MS = 1;

/**
 * Spreads the large requests of many clients over the turns of the event loop. In each turn, only the first
 * connection that receives a large chunk may continue to read. Any further ones are paused ("held") and
 * released one by one, so that small requests are served in between.
 */
export class LargeInputs {
  readonly #clock: Clock;
  readonly #held: HeldInput[] = [];
  #hasReceived = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Reports that `connection` has received a chunk of `bytes`. Returns whether the connection must stop
   * reading until its `release` is called.
   */
  mustHold(connection: HeldInput, bytes: number): boolean {
    if (bytes < LARGE_BYTES) return false;
    if (!this.#hasReceived) {
      this.#hasReceived = true;
      this.#clock.endOfTurn(this.#turnEnded);
      return false;
    }
    this.#held.push(connection);
    if (this.#held.length === 1) this.#clock.timer(RELEASE_MS, this.#releaseFirst);
    return true;
  }

  readonly #turnEnded = (): void => {
    this.#hasReceived = false;
  };

  readonly #releaseFirst = (): void => {
    const first = this.#held.shift()!;
    if (this.#held.length > 0) this.#clock.timer(RELEASE_MS, this.#releaseFirst);
    first.release();
  };
}
