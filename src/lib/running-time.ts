/**
 * Time without the stalls of this process. While a process is stalled, the messages of other nodes wait
 * unread in the operating system. A node that counted this time would take healthy nodes for dead as soon as
 * it resumes. See `docs/internals/decisions/time-and-memory.md#stalls`.
 */

/** A clock that stands still while its regular ticks are overdue. */
export class RunningTime {
  readonly #gapMsMax: number;
  #tickedMs: number;
  #runningMs = 0;

  /** The time between two ticks counts up to `gapMsMax`. The rest of it is a stall. */
  constructor(nowMs: number, gapMsMax: number) {
    this.#tickedMs = nowMs;
    this.#gapMsMax = gapMsMax;
  }

  /** The running time in milliseconds since the creation. `nowMs` is the current monotonic time. */
  at(nowMs: number): number {
    return this.#runningMs + Math.min(nowMs - this.#tickedMs, this.#gapMsMax);
  }

  /** Records that the process runs. */
  tick(nowMs: number): void {
    this.#runningMs = this.at(nowMs);
    this.#tickedMs = nowMs;
  }
}

interface Timer {
  cancel(): void;
}

const TIMEOUT_STEPS = 4;

/**
 * A timeout for the response of another node. It runs as several timers in a row, so a stall of any length
 * uses up only one of them.
 */
export function runningTimeout(
  clock: { timer(delayMs: number, callback: () => void): Timer },
  timeoutMs: number,
  callback: () => void,
): Timer {
  let timer: Timer;
  let steps = 0;
  const step = (): void => {
    timer = clock.timer(timeoutMs / TIMEOUT_STEPS, ++steps < TIMEOUT_STEPS ? step : callback);
  };
  step();
  return { cancel: () => timer.cancel() };
}
