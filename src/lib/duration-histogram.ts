/** Durations since the start of the process, in buckets that double in size. */
export interface DurationCounts {
  /**
   * Bucket `n` counts the durations of at most 2^n microseconds that no lower bucket counts. The last bucket
   * has no upper limit.
   */
  readonly buckets: ArrayLike<number>;
  readonly microseconds: number;
}

const DURATION_BUCKETS = 32;

export class DurationHistogram implements DurationCounts {
  readonly buckets = new Float64Array(DURATION_BUCKETS);
  microseconds = 0;

  /** Records one duration, which must be a whole number of microseconds. */
  record(microseconds: number): void {
    this.microseconds += microseconds;
    this.buckets[microseconds <= 1 ? 0 : 32 - Math.clz32(Math.min(microseconds - 1, 2 ** 30))]!++;
  }
}

/**
 * Estimates a quantile by interpolating within its bucket, as Prometheus does. Needs at least one duration.
 */
export function quantileMs(buckets: Float64Array, quantile: number): number {
  let rank = quantile * buckets.reduce((sum, count) => sum + count);
  let bucket = 0;
  while (rank > buckets[bucket]!) rank -= buckets[bucket++]!;
  return (2 ** (bucket - 1) * (1 + rank / buckets[bucket]!)) / 1000;
}
