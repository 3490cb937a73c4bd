/**
 * What precedes the samples of a time series in RDB: its key, settings, last sample, number of samples,
 * source, labels and rules. In the newest encoding, these items are also the header of its chunks.
 */
import { ByteWriter } from "../../../protocol/cbor.ts";
import { KEY_BYTES_MAX } from "../../../protocol/limits.ts";
import {
  type Accumulator,
  AGGREGATORS,
  type Aggregator,
  bucketEnd,
  later,
  NO_TIME,
  type Sample,
  TIME_MAX,
} from "../../data/time-series/accumulator.ts";
import { areWithinLimits, LABELS_MAX, type Labels } from "../../data/time-series/labels.ts";
import { newRule, RULES_MAX, type Rule } from "../../data/time-series/rule.ts";
import { type Links, POLICIES, type Settings } from "../../data/time-series/series.ts";
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import { ArraySource } from "./byte-source.ts";
import {
  beginString,
  readDouble,
  readUnsigned,
  unsupportedParameters,
  writeDouble,
  writeUnsigned,
} from "./module-items.ts";
import { RdbInput } from "./primitives.ts";
import { MODULE_TAG, malformed } from "./value.ts";

export interface Head extends Links {
  /** The key. Redis takes the name in replies from here, and the links count only under this key. */
  readonly name: string;
  readonly settings: Settings;
  readonly labels: Labels;
  /** Zeros if there are no samples. */
  readonly last: Sample;
  readonly count: number;
}

/** The encodings that have added or removed items. */
export const SINCE = {
  options: 1,
  chunks: 2,
  policy: 3,
  overflow: 4,
  alignment: 6,
  noFlagOfSingles: 7,
  ignore: 8,
  nans: 9,
} as const;
export const ENCODING = SINCE.nans;
export const NOUN = "time series";
export const SAMPLE_BYTES = 16;
/** With both bits, Redis expects plain chunks, and a reader still learns the setting of the series. */
const OPTION = { plain: 1, compressed: 2 } as const;

/** The field of the accumulator that the aggregators with a single figure store. */
const SINGLES: Partial<Record<Aggregator, "sum" | "count" | "nans" | "last" | "first">> = {
  sum: "sum",
  count: "count",
  countall: "count",
  countnan: "nans",
  last: "last",
  first: "first",
};

export function readBits(input: RdbInput): bigint {
  return input.tagged(MODULE_TAG.unsigned).uint64();
}

/** Before `SINCE.chunks`, the head has neither the last sample nor their number. */
export function readHead(input: RdbInput, encoding: number): Head & { readonly hasPlainChunks: boolean } {
  const hasChunks = encoding >= SINCE.chunks;
  const name = readName(input);
  const retention = readTime(input);
  const chunkBytes = readUnsigned(input) * (hasChunks ? 1 : SAMPLE_BYTES);
  const options = encoding >= SINCE.options ? readUnsigned(input) : OPTION.plain;
  const last = hasChunks ? { time: readTime(input), value: readDouble(input) } : { time: 0n, value: 0 };
  const count = hasChunks ? readUnsigned(input) : 0;
  // 0 stands for the default of the server.
  const policy = POLICIES[encoding >= SINCE.policy ? Math.max(0, readUnsigned(input) - 1) : 0];
  const source = hasChunks && readUnsigned(input) > 0 ? readName(input) : undefined;
  const [ignoredTime, ignoredValue] =
    encoding >= SINCE.ignore ? [readTime(input), readDouble(input)] : [0n, 0];
  const labels = readList(input, LABELS_MAX, () => [readText(input), readText(input)] as const);
  const rules = readList(input, RULES_MAX, () => readRule(input, encoding));
  if (policy === undefined || chunkBytes === 0 || chunkBytes >= 2 ** 32 || !areWithinLimits(labels))
    unsupportedParameters(NOUN);
  // A write would otherwise open one key twice, or have to follow a chain of rules.
  const keys = new Set([name, ...rules.map(({ destination }) => destination)]);
  if (keys.size <= rules.length || (source !== undefined && rules.length > 0)) unsupportedParameters(NOUN);
  const hasPlainChunks = (options & OPTION.plain) !== 0;
  const isCompressed = !hasPlainChunks || (options & OPTION.compressed) !== 0;
  const settings = { retention, policy, ignoredTime, ignoredValue, chunkBytes, isCompressed };
  return { name, settings, labels, last, count, source, rules, hasPlainChunks };
}

export function decodeHead(header: Uint8Array): Head {
  const source = new ArraySource(header);
  const head = readHead(new RdbInput(source, 0), ENCODING);
  return source.remaining === 0 && head.hasPlainChunks ? head : malformed("the header is invalid");
}

export function encodeHead({ name, settings, labels, last, count, source, rules }: Head): Uint8Array {
  const writer = new ByteWriter(256);
  writeText(writer, name);
  const options = OPTION.plain | (settings.isCompressed ? OPTION.compressed : 0);
  writeUnsigned(writer, settings.retention, settings.chunkBytes, options, last.time);
  writeDouble(writer, last.value);
  writeUnsigned(writer, count, POLICIES.indexOf(settings.policy) + 1, Number(source !== undefined));
  if (source !== undefined) writeText(writer, source);
  writeUnsigned(writer, settings.ignoredTime);
  writeDouble(writer, settings.ignoredValue);
  writeUnsigned(writer, labels.length);
  for (const text of labels.flat()) writeText(writer, text);
  writeUnsigned(writer, rules.length);
  for (const rule of rules) writeRule(writer, rule);
  return writer.copy();
}

function readList<Item>(input: RdbInput, lengthMax: number, read: () => Item): Item[] {
  const length = readUnsigned(input);
  return length > lengthMax ? unsupportedParameters(NOUN) : Array.from({ length }, read);
}

function readText(input: RdbInput): string {
  return nameOfBytes(input.tagged(MODULE_TAG.string).string());
}

function readName(input: RdbInput): string {
  const name = readText(input);
  return name.length > KEY_BYTES_MAX ? unsupportedParameters(NOUN) : name;
}

function readTime(input: RdbInput): bigint {
  const time = readBits(input);
  return time > TIME_MAX ? unsupportedParameters(NOUN) : time;
}

function writeText(writer: ByteWriter, text: string): void {
  beginString(writer, text.length);
  writer.append(bytesOfName(text));
}

function readRule(input: RdbInput, encoding: number): Rule {
  const [destination, duration] = [readName(input), readTime(input)];
  const alignment = encoding >= SINCE.alignment ? readTime(input) : 0n;
  const aggregator = AGGREGATORS[readUnsigned(input) - 1];
  if (aggregator === undefined || duration === 0n) unsupportedParameters(NOUN);
  const start = BigInt.asIntN(64, readBits(input));
  const rule = { ...newRule(destination, aggregator, { duration, alignment }), start };
  // Most aggregators store no count, and need only know whether there is a sample.
  rule.bucket.count = encoding >= SINCE.nans ? readUnsigned(input) : 1;
  readBucket(input, encoding, rule);
  return start < 0n ? newRule(destination, aggregator, rule) : rule;
}

function readBucket(input: RdbInput, encoding: number, { aggregator, bucket, start }: Rule): void {
  const single = SINGLES[aggregator];
  if (single !== undefined) {
    bucket[single] = readDouble(input);
    const hasFlag = encoding >= SINCE.policy && (aggregator === "first" || encoding < SINCE.noFlagOfSingles);
    const isReset = hasFlag && readUnsigned(input) > 0;
    if (aggregator === "first" && hasFlag) bucket.count = Number(!isReset);
  } else if (aggregator === "avg") {
    [bucket.sum, bucket.count] = [readDouble(input), readDouble(input)];
    if (encoding >= SINCE.overflow && readUnsigned(input) > 0)
      [bucket.mean, bucket.sum] = [bucket.sum, Number.POSITIVE_INFINITY];
  } else if (aggregator === "twa") readArea(input, bucket, start);
  else if (hasSquares(aggregator))
    [bucket.sum, bucket.squares, bucket.count] = [readDouble(input), readDouble(input), readUnsigned(input)];
  else {
    [bucket.max, bucket.min] = [readDouble(input), readDouble(input)];
    if (encoding < SINCE.alignment) input.tagged(MODULE_TAG.string).skipString();
  }
}

function readArea(input: RdbInput, bucket: Accumulator, start: bigint): void {
  [bucket.area, bucket.lastTime, bucket.last] = [readDouble(input), readTime(input), readDouble(input)];
  const [, , from, , lacksNeighbor, count] = Array.from({ length: 7 }, () => readBits(input));
  bucket.count = Number(count);
  bucket.from = count === 0n ? start : from!;
  if (count === 0n && lacksNeighbor !== 0n) bucket.lastTime = NO_TIME;
}

function writeRule(writer: ByteWriter, rule: Rule): void {
  const { destination, aggregator, duration, alignment, start, bucket } = rule;
  const { count, sum, lastTime } = bucket;
  writeText(writer, destination);
  const number = AGGREGATORS.indexOf(aggregator) + 1;
  writeUnsigned(writer, duration, alignment, number, start, Number(bucket.has(aggregator)));
  const writeDoubles = (...values: readonly number[]): void => {
    for (const value of values) writeDouble(writer, value);
  };
  if (aggregator in SINGLES) {
    writeDoubles(bucket.result(aggregator));
    if (aggregator === "first") writeUnsigned(writer, Number(count === 0));
  } else if (aggregator === "avg") {
    writeDoubles(Number.isFinite(sum) ? sum : bucket.mean, count);
    writeUnsigned(writer, Number(!Number.isFinite(sum)));
  } else if (aggregator === "twa") {
    const [time, from] = [later(0n, lastTime), later(0n, bucket.from)];
    writeDoubles(bucket.area);
    writeUnsigned(writer, time);
    writeDoubles(bucket.last);
    writeUnsigned(writer, start, bucketEnd(rule, start), from, time, Number(lastTime === NO_TIME), count, 0);
  } else if (hasSquares(aggregator)) {
    writeDoubles(sum, bucket.squares);
    writeUnsigned(writer, count);
  } else writeDoubles(bucket.max, bucket.min);
}

function hasSquares(aggregator: Aggregator): boolean {
  return aggregator.includes(".");
}
