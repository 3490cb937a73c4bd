import type { Clock } from "../env/env.ts";

/** A connection whose input can be held back. */
export interface HeldInput {
  /** Reads on. The connection may have closed meanwhile. */
  release(): void;
}

/** A shorter chunk takes no time worth speaking of. */
const LARGE_BYTES = 64 * 1024;
/** How often a connection is released. That is time for a chunk of half a megabyte. */
const RELEASE_MS = 1;

/**
 * Spreads the large requests of many clients over the turns of the event loop: in each turn one connection
 * may receive a large chunk and read on. The others are held, and released one by one, so that small requests
 * come through in between.
 */
export class LargeInputs {
  readonly #clock: Clock;
  readonly #held: HeldInput[] = [];
  #hasReceived = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Whether `connection`, which has received a chunk of `bytes`, must read nothing until `release` is called.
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
