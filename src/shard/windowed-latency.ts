import { createHistogram, type RecordableHistogram } from "node:perf_hooks";
import type { LatencyStatus } from "../../protocol/messages.ts";
import { DurationHistogram } from "../lib/duration-histogram.ts";

/** Latencies of the last minute or less: two histograms in microseconds that take turns. */
export class WindowedLatency {
  /** All latencies since the start. */
  readonly total = new DurationHistogram();
  #current: RecordableHistogram = createHistogram();
  #previous: RecordableHistogram = createHistogram();
  #both: RecordableHistogram | undefined;

  record(latencyMs: number): void {
    const microseconds = Math.max(1, Math.round(latencyMs * 1000));
    this.#current.record(microseconds);
    this.total.record(microseconds);
  }

  /** Begins a new window. Figures cover it and the one before it. */
  rotate(): void {
    const oldest = this.#previous;
    oldest.reset();
    this.#previous = this.#current;
    this.#current = oldest;
  }

  status(): LatencyStatus | null {
    if (this.#current.count === 0 && this.#previous.count === 0) return null;
    // A histogram is large, and `status` is called often while an operator watches a node.
    this.#both ??= createHistogram();
    const both = this.#both;
    both.reset();
    both.add(this.#previous);
    both.add(this.#current);
    return { p50: both.percentile(50) / 1000, p99: both.percentile(99) / 1000, max: both.max / 1000 };
  }
}
