import { createHistogram } from "node:perf_hooks";

/** Latencies in milliseconds. */
export interface Percentiles {
  readonly p50: number;
  readonly p99: number;
  readonly p999: number;
  readonly max: number;
}

/** The figures since the last call of `look`. */
export interface Interval extends Percentiles {
  readonly opsPerSecond: number;
  readonly errors: number;
}

/** The figures of a whole measurement. */
export interface Summary extends Percentiles {
  /** Successful operations per second during the measurement. */
  readonly opsPerSecond: number;
  readonly succeeded: number;
  /** Reads that found nothing. They count as successful. */
  readonly misses: number;
  readonly errors: number;
  /** By name: the number of errors, and the message of the first one. */
  readonly errorKinds: ReadonlyMap<string, ErrorCount>;
}

export interface ErrorCount {
  readonly count: number;
  readonly example: string;
}

const NS_PER_MS = 1e6;
const LATENCY_NS_MAX = 3600 * 1e9;

/**
 * Counts and times operations from `begin` on. A latency costs one histogram record (three significant
 * figures). Each call of `look` adds the current interval's histogram to the total.
 */
export class Recorder {
  readonly #total = newHistogram();
  readonly #current = newHistogram();
  readonly #errors = new Map<string, { count: number; example: string }>();
  #beginMs = Number.POSITIVE_INFINITY;
  #endMs = Number.POSITIVE_INFINITY;
  #intervalBeginMs = 0;
  #errorCount = 0;
  #errorsBeforeInterval = 0;
  #succeeded = 0;
  #inTime = 0;
  #misses = 0;

  /** Starts the measurement. Earlier operations, the warm-up, are not counted. */
  begin(nowMs: number): void {
    this.#beginMs = nowMs;
    this.#intervalBeginMs = nowMs;
  }

  /**
   * Ends the measurement. Operations that started before and are answered later still count with their
   * latency, because they may be the slowest ones, but not in the rate.
   */
  end(nowMs: number): void {
    this.#endMs = nowMs;
  }

  succeeded(startMs: number, found: boolean, nowMs: number): void {
    if (nowMs < this.#beginMs) return;
    const ns = Math.round((nowMs - startMs) * NS_PER_MS);
    this.#current.record(Math.min(Math.max(ns, 1), LATENCY_NS_MAX));
    this.#succeeded++;
    if (nowMs <= this.#endMs) this.#inTime++;
    if (!found) this.#misses++;
  }

  /** Counts `count` operations that failed in the same way. */
  failed(error: string, message: string, nowMs: number, count = 1): void {
    if (nowMs < this.#beginMs) return;
    this.#errorCount += count;
    const known = this.#errors.get(error);
    if (known === undefined) this.#errors.set(error, { count, example: message });
    else known.count += count;
  }

  /** The figures since the last call. The next interval starts now. */
  look(nowMs: number): Interval {
    const current = this.#current;
    const seconds = Math.max(1e-9, (nowMs - this.#intervalBeginMs) / 1000);
    const interval = {
      ...percentiles(current),
      opsPerSecond: current.count / seconds,
      errors: this.#errorCount - this.#errorsBeforeInterval,
    };
    this.#absorb();
    this.#intervalBeginMs = nowMs;
    this.#errorsBeforeInterval = this.#errorCount;
    return interval;
  }

  /** The total figures. Call `end` first. */
  summary(): Summary {
    this.#absorb();
    const seconds = Math.max(1e-9, (this.#endMs - this.#beginMs) / 1000);
    return {
      ...percentiles(this.#total),
      opsPerSecond: this.#inTime / seconds,
      succeeded: this.#succeeded,
      misses: this.#misses,
      errors: this.#errorCount,
      errorKinds: this.#errors,
    };
  }

  #absorb(): void {
    if (this.#current.count === 0) return;
    this.#total.add(this.#current);
    this.#current.reset();
  }
}

function newHistogram() {
  return createHistogram({ lowest: 1, highest: LATENCY_NS_MAX, figures: 3 });
}

function percentiles(histogram: ReturnType<typeof newHistogram>): Percentiles {
  if (histogram.count === 0) return { p50: 0, p99: 0, p999: 0, max: 0 };
  // A percentile is the upper bound of its bucket, which can exceed the maximum.
  const at = (percent: number): number => Math.min(histogram.percentile(percent), histogram.max) / NS_PER_MS;
  return { p50: at(50), p99: at(99), p999: at(99.9), max: histogram.max / NS_PER_MS };
}
