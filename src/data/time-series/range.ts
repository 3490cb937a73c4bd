/** Reads the samples of a series within a range, filters them, and aggregates them in buckets. */
import type { Transaction } from "../transaction.ts";
import { HELD_ITEM_BYTES, type Work } from "../work-meter.ts";
import {
  Accumulator,
  type Aggregator,
  type Buckets,
  bucketEnd,
  bucketStart,
  earlier,
  interpolate,
  later,
  type Sample,
  TIME_MAX,
} from "./accumulator.ts";
import { originOf } from "./links.ts";
import { resultOf } from "./rule.ts";
import type { Series } from "./series.ts";

export interface Range {
  /** Both ends are included. */
  readonly from: bigint;
  readonly to: bigint;
  readonly isReverse: boolean;
  /** The most rows. */
  readonly count: number;
  /** Whether a destination also has the open bucket of its rule. */
  readonly isLatest: boolean;
  /** In ascending order. */
  readonly times?: readonly bigint[] | undefined;
  readonly values?: readonly [min: number, max: number] | undefined;
  readonly aggregation?: Aggregation | undefined;
}

export interface Aggregation extends Buckets {
  readonly aggregators: readonly Aggregator[];
  readonly reportsEmpty: boolean;
  /** What a row adds to the start of its bucket. */
  readonly shift: bigint;
}

/** `values` has the same number of items for each time: one for each aggregator, or else one. */
export interface Rows {
  readonly times: bigint[];
  readonly values: number[];
}

const SAMPLES_PER_YIELD = 16;

export function lastSampleRange(isLatest: boolean): Range {
  return { from: 0n, to: TIME_MAX, isReverse: true, count: 1, isLatest };
}

/** It opens all keys before it first yields. */
export function* readRange(transaction: Transaction, series: Series, range: Range): Generator<void, Rows> {
  const rows = new RowList(transaction.work, range);
  const writer = range.aggregation && new BucketWriter(series, range, rows);
  const { values } = range;
  let count = 0;
  for (const sample of samplesOf(transaction, series, range)) {
    if (values === undefined || (sample.value >= values[0] && sample.value <= values[1])) {
      if (writer === undefined) rows.add(sample.time, [sample.value]);
      else if (!writer.add(sample)) yield* writer.moveTo(sample);
      if (rows.room === 0) return rows;
    }
    if (++count % SAMPLES_PER_YIELD === 0) yield;
  }
  if (writer !== undefined) yield* writer.moveTo(undefined);
  return rows;
}

function* samplesOf(transaction: Transaction, series: Series, range: Range): Generator<Sample, void> {
  const { from, to, isReverse, times } = range;
  const origin = range.isLatest && to > series.lastTime ? originOf(transaction, series) : undefined;
  const open = origin && resultOf(origin[1]);
  const isWanted = (time: bigint): boolean => time >= from && time <= to && (times?.includes(time) ?? true);
  const latest = open !== undefined && open.time > series.lastTime && isWanted(open.time) ? [open] : [];
  if (isReverse) yield* latest;
  if (times === undefined) yield* series.samples(from, to, isReverse);
  else
    for (const time of isReverse ? times.toReversed() : times)
      yield* series.samples(later(from, time), earlier(to, time));
  if (!isReverse) yield* latest;
}

class RowList implements Rows {
  readonly times: bigint[] = [];
  readonly values: number[] = [];
  /** How many more rows are wanted. */
  room: number;
  readonly #work: Work;
  readonly #rowBytes: number;

  constructor(work: Work, { count, aggregation }: Range) {
    this.room = count;
    this.#work = work;
    this.#rowBytes = HELD_ITEM_BYTES + 8 * (aggregation?.aggregators.length ?? 1);
  }

  add(time: bigint, values: readonly number[]): void {
    this.#work.hold(this.#rowBytes);
    this.times.push(time);
    this.values.push(...values);
    this.room--;
  }

  /** Fails at once if this many further rows would take too much memory. */
  expect(count: number): void {
    const bytes = Math.min(count, this.room) * this.#rowBytes;
    this.#work.hold(bytes);
    this.#work.hold(-bytes);
  }
}

/** Turns samples, in the order of the range, into one row for each bucket. */
class BucketWriter {
  readonly #series: Series;
  readonly #range: Range;
  readonly #aggregation: Aggregation;
  readonly #rows: RowList;
  /** Only the time-weighted average looks at the samples around a bucket. */
  readonly #weighs: boolean;
  #bucket: Accumulator | undefined;
  #start = 0n;
  #end = 0n;
  /** The last value before the current bucket, which an empty bucket repeats. */
  #carried = Number.NaN;

  constructor(series: Series, range: Range, rows: RowList) {
    this.#series = series;
    this.#range = range;
    this.#aggregation = range.aggregation!;
    this.#rows = rows;
    this.#weighs = this.#aggregation.aggregators.includes("twa");
  }

  /** Returns `false` if the sample belongs to another bucket. */
  add(sample: Sample): boolean {
    const fits = sample.time >= this.#start && sample.time < this.#end;
    if (fits) this.#bucket!.add(sample);
    return fits;
  }

  /** Writes the buckets before that of `next`, which it then begins. `undefined`: no sample is left. */
  *moveTo(next: Sample | undefined): Generator<void, void> {
    const { from, to, isReverse } = this.#range;
    const bucket = this.#bucket;
    if (bucket !== undefined) this.#write(bucket, next ?? this.#outside(!isReverse));
    // Empty buckets at either end are reported only for the time-weighted average.
    if (this.#aggregation.reportsEmpty && (this.#weighs || (bucket !== undefined && next !== undefined))) {
      const near = bucket === undefined ? (isReverse ? to : from) : isReverse ? this.#start - 1n : this.#end;
      const step = isReverse ? -1n : 1n;
      const far = next === undefined ? (isReverse ? from : to) : this.#edgeOf(next.time) - step;
      yield* this.#writeGap(isReverse ? far : near, isReverse ? near : far);
    }
    if (next === undefined) return;
    this.#enter(next.time);
    const previous = bucket === undefined ? this.#outside(isReverse) : bucket.lastSample;
    this.#bucket = new Accumulator(previous, this.#edge(isReverse));
    this.#bucket.add(next);
  }

  /** The time in the bucket of `time` that the range reaches first. */
  #edgeOf(time: bigint): bigint {
    const aggregation = this.#aggregation;
    return this.#range.isReverse ? bucketEnd(aggregation, time) - 1n : bucketStart(aggregation, time);
  }

  /** Writes the empty buckets that cover the times from `low` to `high`. */
  *#writeGap(low: bigint, high: bigint): Generator<void, void> {
    const { isReverse } = this.#range;
    if (low > high) return;
    const around = this.#weighs ? this.#around(low, low) : undefined;
    if (this.#weighs && around === undefined) return;
    this.#rows.expect(Number((high - low) / this.#aggregation.duration));
    if (isReverse) this.#carried = this.#series.neighbor(low, true)?.value ?? Number.NaN;
    for (let time = isReverse ? high : low; time >= low && time <= high && this.#rows.room > 0; yield) {
      this.#enter(time);
      this.#writeRow((aggregator) => this.#emptyValue(aggregator, around));
      time = isReverse ? this.#start - 1n : this.#end;
    }
  }

  #enter(time: bigint): void {
    this.#start = bucketStart(this.#aggregation, time);
    this.#end = bucketEnd(this.#aggregation, time);
  }

  /** Where the current bucket begins or ends within the range. */
  #edge(isEnd: boolean): bigint {
    return isEnd ? earlier(this.#end, this.#range.to) : later(this.#start, this.#range.from);
  }

  /** The nearest sample after or before the part of the current bucket that is within the range. */
  #outside(isAfter: boolean): Sample | undefined {
    if (!this.#weighs) return undefined;
    const time = isAfter ? earlier(this.#end, this.#range.to + 1n) : this.#edge(false) - 1n;
    return this.#series.neighbor(time, !isAfter);
  }

  #around(low: bigint, high: bigint): readonly [Sample, Sample] | undefined {
    const before = this.#series.neighbor(low - 1n, true);
    const after = this.#series.neighbor(high, false);
    return before && after && [before, after];
  }

  #write(bucket: Accumulator, next: Sample | undefined): void {
    const { aggregators, reportsEmpty } = this.#aggregation;
    const { isReverse } = this.#range;
    if (!reportsEmpty && !aggregators.some((aggregator) => bucket.has(aggregator))) return;
    const neighbor = next === undefined || Number.isNaN(next.value) ? undefined : next;
    const isEmpty = bucket.count === 0;
    const around = isEmpty && this.#weighs ? this.#around(this.#edge(false), this.#edge(true)) : undefined;
    if (!isEmpty) this.#carried = bucket.last;
    else if (isReverse && aggregators.includes("last"))
      this.#carried = this.#series.neighbor(this.#start, true)?.value ?? Number.NaN;
    this.#writeRow((aggregator) => {
      if (!bucket.has(aggregator)) return this.#emptyValue(aggregator, around);
      if (isReverse && aggregator === "first") return bucket.last;
      if (isReverse && aggregator === "last") return bucket.first;
      return bucket.result(aggregator, neighbor, this.#edge(!isReverse));
    });
  }

  #emptyValue(aggregator: Aggregator, around: readonly [Sample, Sample] | undefined): number {
    if (aggregator === "sum" || aggregator.startsWith("count")) return 0;
    if (aggregator === "last") return this.#carried;
    if (aggregator !== "twa" || around === undefined) return Number.NaN;
    return (interpolate(...around, this.#edge(false)) + interpolate(...around, this.#edge(true))) / 2;
  }

  #writeRow(valueFor: (aggregator: Aggregator) => number): void {
    const { aggregators, shift } = this.#aggregation;
    this.#rows.add(earlier(this.#start + shift, TIME_MAX), aggregators.map(valueFor));
  }
}
