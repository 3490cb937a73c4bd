import { DurationHistogram } from "../../lib/duration-histogram.ts";

/**
 * Measures the delay of the event loop by how late each tick arrives. It reuses the node's ticks, so it needs
 * no timer.
 */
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
