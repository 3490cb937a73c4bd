/** Summarizes the samples of one bucket, for ranges, compaction rules and GROUPBY. */

export interface Sample {
  readonly time: bigint;
  readonly value: number;
}

/** Timestamps have 63 bits, so that they can also count nanoseconds. */
export const TIME_MAX = 2n ** 63n - 1n;
export const NO_TIME = -1n;

/** RDB and the stored rules number them in this order, from 1. */
export const AGGREGATORS = [
  "min",
  "max",
  "sum",
  "avg",
  "count",
  "first",
  "last",
  "range",
  "std.p",
  "std.s",
  "var.p",
  "var.s",
  "twa",
  "countnan",
  "countall",
] as const;
export type Aggregator = (typeof AGGREGATORS)[number];

export interface Buckets {
  readonly duration: bigint;
  readonly alignment: bigint;
}

/** The first time after the bucket of `time`. */
export function bucketEnd({ duration, alignment }: Buckets, time: bigint): bigint {
  const offset = (time - alignment) % duration;
  return time - offset + (offset < 0n ? 0n : duration);
}

/** The earliest bucket begins at 0, so it may be shorter than the others. */
export function bucketStart(buckets: Buckets, time: bigint): bigint {
  return later(0n, bucketEnd(buckets, time) - buckets.duration);
}

export function later(a: bigint, b: bigint): bigint {
  return a > b ? a : b;
}

export function earlier(a: bigint, b: bigint): bigint {
  return a < b ? a : b;
}

/** The value at `time` on the line through two samples. */
export function interpolate(a: Sample, b: Sample, time: bigint): number {
  if (a.time > b.time) return interpolate(b, a, time);
  return a.value + (Number(time - a.time) * (b.value - a.value)) / Number(b.time - a.time);
}

/** Takes samples in ascending or in descending order. Only `nans` counts the values that are NaN. */
export class Accumulator {
  count = 0;
  nans = 0;
  sum = 0;
  /** Only once `sum` has overflowed. */
  mean = 0;
  squares = 0;
  min = Number.POSITIVE_INFINITY;
  max = Number.NEGATIVE_INFINITY;
  /** In the order of arrival. Until a value arrives, `last` and `lastTime` are those of the neighbor. */
  first = 0;
  last: number;
  lastTime: bigint;
  /** The area under the line through the samples, between `from` and `lastTime`. */
  area = 0;
  from: bigint;

  /** `neighbor`: the nearest sample beyond `edge`, the side of the bucket at which the samples begin. */
  constructor(neighbor?: Sample, edge = NO_TIME) {
    this.last = neighbor?.value ?? 0;
    this.lastTime = neighbor?.time ?? NO_TIME;
    this.from = edge;
  }

  get lastSample(): Sample | undefined {
    return this.count === 0 ? undefined : { time: this.lastTime, value: this.last };
  }

  copy(): Accumulator {
    return Object.assign(new Accumulator(), this);
  }

  add(sample: Sample): void {
    const { time, value } = sample;
    if (Number.isNaN(value)) {
      this.nans++;
      return;
    }
    if (this.lastTime === NO_TIME) this.from = time;
    else if (this.count > 0) this.area += trapezoid(this.last, value, time - this.lastTime);
    else this.area = areaToEdge(sample, { time: this.lastTime, value: this.last }, this.from);
    const count = ++this.count;
    const sum = this.sum + value;
    if (!Number.isFinite(sum))
      this.mean =
        (Number.isFinite(this.sum) ? this.sum / count : this.mean * ((count - 1) / count)) + value / count;
    this.sum = sum;
    this.squares += value * value;
    if (value < this.min) this.min = value;
    if (value > this.max) this.max = value;
    if (count === 1) this.first = value;
    this.last = value;
    this.lastTime = time;
  }

  /** Whether any sample counts for the aggregator. */
  has(aggregator: Aggregator): boolean {
    if (aggregator === "countnan") return this.nans > 0;
    return this.count > 0 || (aggregator === "countall" && this.nans > 0);
  }

  /**
   * Apart from the counts, a result is valid only if `has` holds. `neighbor` and `edge` are like the
   * arguments of the constructor, for the other side of the bucket.
   */
  result(aggregator: Aggregator, neighbor?: Sample, edge = NO_TIME): number {
    const { count, sum } = this;
    switch (aggregator) {
      case "avg":
        return Number.isFinite(sum) ? sum / count : this.mean;
      case "range":
        return this.max - this.min;
      case "var.p":
        return Math.max(0, (this.squares - (2 * sum * sum) / count + (sum / count) ** 2 * count) / count);
      case "var.s":
        return count === 1 ? 0 : (this.result("var.p") * count) / (count - 1);
      case "std.p":
        return Math.sqrt(this.result("var.p"));
      case "std.s":
        return Math.sqrt(this.result("var.s"));
      case "twa": {
        const area = this.area + (neighbor === undefined ? 0 : areaToEdge(this.lastSample!, neighbor, edge));
        const width = Math.abs(Number((neighbor === undefined ? this.lastTime : edge) - this.from));
        return width === 0 ? this.last : area / width;
      }
      case "countnan":
        return this.nans;
      case "countall":
        return count + this.nans;
      default:
        return this[aggregator];
    }
  }
}

function areaToEdge(inner: Sample, outer: Sample, edge: bigint): number {
  return trapezoid(interpolate(inner, outer, edge), inner.value, inner.time - edge);
}

function trapezoid(a: number, b: number, width: bigint): number {
  return ((a + b) * Math.abs(Number(width))) / 2;
}
