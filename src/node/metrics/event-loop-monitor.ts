import { DurationHistogram } from "../../lib/duration-histogram.ts";

/** Measures the delay of the event loop as the lateness of each tick, which needs no timer of its own. */
export class EventLoopMonitor {
  readonly delays = new DurationHistogram();
  readonly #tickMs: number;
  #dueMs: number | undefined;

  constructor(tickMs: number) {
    this.#tickMs = tickMs;
  }

  tick(nowMs: number): void {
    if (this.#dueMs !== undefined) this.delays.record(Math.max(0, Math.round((nowMs - this.#dueMs) * 1000)));
    this.#dueMs = nowMs + this.#tickMs;
  }
}
