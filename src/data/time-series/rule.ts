/** A compaction rule, which the source of its samples stores. */
import { bytesOfName, nameOfSlice } from "../../lib/bytes.ts";
import {
  Accumulator,
  AGGREGATORS,
  type Aggregator,
  type Buckets,
  bucketEnd,
  bucketStart,
  NO_TIME,
  type Sample,
} from "./accumulator.ts";

export const RULES_MAX = 100;

export interface Rule extends Buckets {
  /** The `nameOfBytes` of the key. */
  readonly destination: string;
  readonly aggregator: Aggregator;
  /** The start of the open bucket, or `NO_TIME` before the rule's first sample. */
  start: bigint;
  bucket: Accumulator;
  /** The bucket without its last sample, which TS.INCRBY often replaces. RDB lacks it, so it may be empty. */
  earlier: Accumulator;
}

export function newRule(destination: string, aggregator: Aggregator, buckets: Buckets): Rule {
  const { duration, alignment } = buckets;
  const [bucket, earlier] = [new Accumulator(), new Accumulator()];
  return { destination, aggregator, duration, alignment, start: NO_TIME, bucket, earlier };
}

/** The sample that the open bucket would give the destination. `next`: the first sample after the bucket. */
export function resultOf(rule: Rule, next?: Sample): Sample | undefined {
  const { start, bucket, aggregator } = rule;
  if (start === NO_TIME || !bucket.has(aggregator)) return undefined;
  return { time: start, value: bucket.result(aggregator, next, bucketEnd(rule, start)) };
}

/** Takes the source's newest sample. Returns the result of the bucket that it closes. */
export function advance(rule: Rule, sample: Sample): Sample | undefined {
  const start = bucketStart(rule, sample.time);
  let closed: Sample | undefined;
  if (start > rule.start) {
    closed = resultOf(rule, Number.isNaN(sample.value) ? undefined : sample);
    rule.bucket = new Accumulator(rule.bucket.lastSample, start);
    rule.start = start;
  }
  rule.earlier = rule.bucket.copy();
  rule.bucket.add(sample);
  return closed;
}

/**
 * A stored rule has seven times, these figures for both accumulators, the number of its aggregator, and then
 * its destination.
 */
const FIGURES = ["count", "nans", "sum", "mean", "squares", "min", "max", "first", "last", "area"] as const;
const AGGREGATOR_AT = 2 * FIGURES.length;
const times = new BigInt64Array(new ArrayBuffer(8 * (8 + AGGREGATOR_AT)), 0, 7);
const figures = new Float64Array(times.buffer, times.byteLength);
const fixed = new Uint8Array(times.buffer);

export function encodeRule(rule: Rule): Uint8Array {
  const { destination, aggregator, duration, alignment, start, bucket, earlier } = rule;
  times.set([duration, alignment, start, bucket.lastTime, bucket.from, earlier.lastTime, earlier.from]);
  for (const [at, name] of FIGURES.entries()) {
    figures[2 * at] = bucket[name];
    figures[2 * at + 1] = earlier[name];
  }
  figures[AGGREGATOR_AT] = AGGREGATORS.indexOf(aggregator) + 1;
  const bytes = new Uint8Array(fixed.length + destination.length);
  bytes.set(fixed);
  bytes.set(bytesOfName(destination), fixed.length);
  return bytes;
}

export function decodeRule(bytes: Uint8Array): Rule {
  fixed.set(bytes.subarray(0, fixed.length));
  const [bucket, earlier] = [new Accumulator(undefined, times[4]), new Accumulator(undefined, times[6])];
  [bucket.lastTime, earlier.lastTime] = [times[3]!, times[5]!];
  for (const [at, name] of FIGURES.entries()) {
    bucket[name] = figures[2 * at]!;
    earlier[name] = figures[2 * at + 1]!;
  }
  return {
    destination: nameOfSlice(bytes, fixed.length, bytes.length),
    aggregator: AGGREGATORS[figures[AGGREGATOR_AT]! - 1]!,
    duration: times[0]!,
    alignment: times[1]!,
    start: times[2]!,
    bucket,
    earlier,
  };
}
