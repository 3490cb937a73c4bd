import type { LatencyStatus } from "../../protocol/messages.ts";
import { DurationHistogram } from "../lib/duration-histogram.ts";

/** Each power of two has 2^7 buckets, so a percentile is less than 1% too high. */
const PRECISION_BITS = 7;
const MICROSECONDS_MAX = 2 ** 30;

interface Window {
  readonly counts: Uint32Array;
  max: number;
}

/**
 * Percentiles of recent latencies, over the current time window and the previous one. The histograms of
 * `node:perf_hooks` are not used, because each sample would cost a native call.
 */
export class WindowedLatency {
  /** All latencies since the start. */
  readonly total = new DurationHistogram();
  #current = emptyWindow();
  #previous = emptyWindow();

  record(latencyMs: number): void {
    const microseconds = Math.min(Math.max(1, Math.round(latencyMs * 1000)), MICROSECONDS_MAX) | 0;
    const window = this.#current;
    window.counts[bucketOf(microseconds)]!++;
    if (microseconds > window.max) window.max = microseconds;
    this.total.record(microseconds);
  }

  /** Begins a new time window. `status` covers only the new window and the one before it. */
  rotate(): void {
    this.#previous = this.#current;
    this.#current = emptyWindow();
  }

  status(): LatencyStatus | null {
    const max = Math.max(this.#current.max, this.#previous.max);
    if (max === 0) return null;
    let count = 0;
    const cumulative = this.#current.counts.subarray(0, bucketOf(max) + 1).map((inCurrent, bucket) => {
      count += inCurrent + this.#previous.counts[bucket]!;
      return count;
    });
    const percentileMs = (percent: number): number =>
      Math.min(max, highestIn(cumulative.findIndex((sum) => sum * 100 >= percent * count))) / 1000;
    return { p50: percentileMs(50), p99: percentileMs(99), max: max / 1000 };
  }
}

function emptyWindow(): Window {
  return { counts: new Uint32Array(bucketOf(MICROSECONDS_MAX) + 1), max: 0 };
}

function bucketOf(microseconds: number): number {
  const shift = Math.max(0, 31 - Math.clz32(microseconds) - PRECISION_BITS);
  return (shift << PRECISION_BITS) + (microseconds >> shift);
}

function highestIn(bucket: number): number {
  const shift = Math.max(0, (bucket >> PRECISION_BITS) - 1);
  return ((bucket - (shift << PRECISION_BITS) + 1) << shift) - 1;
}
