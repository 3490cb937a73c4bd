import type { Hold } from "../../data/command-runner.ts";
import type { Clock, Timer } from "../../env/env.ts";

/** A write waits at most this long, however many blocked clients are slow to repeat their commands. */
const HOLD_MS_MAX = 250;

/** The writes that wait until woken clients have repeated their blocking commands. */
export class HeldWrites {
  readonly #clock: Pick<Clock, "timer">;
  /** For each write, a function that releases it if its condition has ended. */
  readonly #reviews = new Set<() => void>();

  constructor(clock: Pick<Clock, "timer">) {
    this.#clock = clock;
  }

  holdWhile(condition: () => boolean): Hold {
    let timer: Timer | undefined;
    let onRelease: () => void;
    const cancel = (): void => {
      timer?.cancel();
      this.#reviews.delete(review);
    };
    const release = (): void => {
      cancel();
      onRelease();
    };
    const review = (): void => {
      if (!condition()) release();
    };
    const whenOver = (listener: () => void): void => {
      onRelease = listener;
      timer = this.#clock.timer(HOLD_MS_MAX, release);
      this.#reviews.add(review);
    };
    return { whenOver, cancel };
  }

  /** Call it whenever a condition may have ended. */
  review(): void {
    for (const review of this.#reviews) review();
  }
}
