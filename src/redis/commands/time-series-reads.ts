/** The commands that read one time series, and the parts of their replies. */
import { later, NO_TIME } from "../../data/time-series/accumulator.ts";
import type { Labels } from "../../data/time-series/labels.ts";
import { livingLinks } from "../../data/time-series/links.ts";
import { lastSampleRange, type Range, type Rows, readRange } from "../../data/time-series/range.ts";
import { Series } from "../../data/time-series/series.ts";
import type { Transaction } from "../../data/transaction.ts";
import { bytesOfName } from "../../lib/bytes.ts";
import { formatDouble } from "../../lib/format-number.ts";
import type { Arguments } from "../arguments.ts";
import type { Resumable } from "../command.ts";
import { keyAt } from "../key-specs.ts";
import { type Reply, writeValue } from "../reply.ts";
import type { CollectionRow } from "./collection-parts.ts";
import { READING } from "./module-parts.ts";
import { Options, parseRange, refuse } from "./time-series-options.ts";

/** A function writes its value itself. */
type Fields = Record<string, number | bigint | string | (() => void)>;

const STORED_BYTES = { series: 128, sample: 20 } as const;

export const RANGE_SYNTAX =
  "fromTimestamp toTimestamp [LATEST] [FILTER_BY_TS timestamp:integer ...] [FILTER_BY_VALUE min:double max:double] " +
  "[COUNT count:integer] [ALIGN align] [AGGREGATION aggregators bucketDuration:integer [BUCKETTIMESTAMP bt] [EMPTY]]";

export const SERIES_READS: readonly CollectionRow[] = [
  {
    name: "ts.get",
    arity: -2,
    ...READING,
    summary: "Returns the last sample of a time series.",
    syntax: "key [LATEST]",
    *execute(transaction, args, reply): Resumable {
      const options = new Options(args, 2);
      if (args.length > 3) options.failArity();
      const series = openSeries(transaction, args[1]!);
      if (args.length === 3 && !options.has("LATEST")) refuse("wrong 3rd argument");
      writeLastSample(reply, yield* readRange(transaction, series, lastSampleRange(args.length === 3)));
    },
  },
  ...[false, true].map(
    (isReverse): CollectionRow => ({
      name: isReverse ? "ts.revrange" : "ts.range",
      arity: -4,
      flags: ["readonly"],
      keys: [keyAt(1, "RO", "access")],
      summary: `Returns the samples of a time series within a range, or their aggregates, in ${isReverse ? "descending" : "ascending"} order.`,
      syntax: `key ${RANGE_SYNTAX}`,
      execute: (transaction, args, reply) => {
        const series = openSeries(transaction, args[1]!);
        return writeRange(transaction, series, parseRange(new Options(args, 4), 2, isReverse), reply);
      },
    }),
  ),
  {
    name: "ts.info",
    arity: -2,
    ...READING,
    summary: "Returns the size, settings, labels and rules of a time series.",
    differences: [
      "The reply describes all samples as one chunk. `memoryUsage` follows from their number; `MEMORY USAGE` has the stored size.",
    ],
    syntax: "key [DEBUG]",
    execute: info,
  },
];

export function openSeries(transaction: Transaction, key: Uint8Array): Series {
  return Series.open(transaction, key) ?? refuse("the key does not exist");
}

export function writeLastSample(reply: Reply, { times, values }: Rows): void {
  if (times.length === 0) reply.arrayHeader(0);
  else writeRow(reply, times[0]!, values);
}

export function* writeRows(reply: Reply, { times, values }: Rows): Resumable {
  const width = values.length / times.length;
  reply.arrayHeader(times.length);
  for (const [at, time] of times.entries())
    yield writeRow(reply, time, values.slice(at * width, (at + 1) * width));
}

/** A map in RESP3. In RESP2, `writeEntry` makes each entry an array. */
export function writeMapHeader(reply: Reply, count: number): void {
  if (reply.protocolVersion === 3) reply.mapHeader(count);
  else reply.arrayHeader(count);
}

/** The caller then writes `count` items. */
export function writeEntry(reply: Reply, name: string, count: number): void {
  if (reply.protocolVersion === 2) reply.arrayHeader(1 + count);
  reply.bulk(bytesOfName(name));
  if (reply.protocolVersion === 3 && count > 1) reply.arrayHeader(count);
}

export function writeLabels(reply: Reply, labels: readonly (Labels[number] | readonly [string])[]): void {
  writeMapHeader(reply, labels.length);
  for (const [name, value] of labels) {
    writeEntry(reply, name, 1);
    writeName(reply, value);
  }
}

function writeName(reply: Reply, name: string | undefined): void {
  writeValue(reply, name === undefined ? undefined : bytesOfName(name));
}

function writeRow(reply: Reply, time: bigint, values: readonly number[]): void {
  reply.arrayHeader(1 + values.length);
  reply.integer(time);
  for (const value of values)
    if (reply.protocolVersion === 3) reply.double(value, Number.isNaN(value) ? "nan" : formatDouble(value));
    else reply.simple(textOf(value));
}

/** As Redis prints the values of samples in RESP2. */
function textOf(value: number): string {
  if (value === 0) return Object.is(value, -0) ? "-0" : "0";
  const size = Math.abs(value);
  return size >= 1 && size < 2 ** 56 ? String(value) : value.toExponential().replace(/e\+?/, "E");
}

/** The number of plain samples is known in advance, so they need not be held in memory. */
function* writeRange(transaction: Transaction, series: Series, range: Range, reply: Reply): Resumable {
  const { from, to, isReverse, isLatest, times, values, aggregation } = range;
  if (isLatest || times || values || aggregation)
    return yield* writeRows(reply, yield* readRange(transaction, series, range));
  const count = Math.min(range.count, series.count(from, to));
  reply.arrayHeader(count);
  for (const { time, value } of series.samples(from, to, isReverse).take(count))
    yield writeRow(reply, time, [value]);
}

function info(transaction: Transaction, args: Arguments, reply: Reply): void {
  const options = new Options(args, 2);
  if (args.length > 3) options.failArity();
  const series = openSeries(transaction, args[1]!);
  const { settings, lastTime } = series;
  const { source, rules } = livingLinks(transaction, series);
  const count = series.count();
  const bytes = STORED_BYTES.series + STORED_BYTES.sample * count;
  const firstTime = series.samples().next().value?.time ?? NO_TIME;
  const fields: Fields = {
    totalSamples: count,
    memoryUsage: bytes,
    firstTimestamp: later(0n, firstTime),
    lastTimestamp: later(0n, lastTime),
    retentionTime: settings.retention,
    chunkCount: 1,
    chunkSize: settings.chunkBytes,
    chunkType: settings.isCompressed ? "compressed" : "uncompressed",
    duplicatePolicy: settings.policy,
    labels: () => writeLabels(reply, series.labels),
    sourceKey: () => writeName(reply, source),
    rules: () => {
      writeMapHeader(reply, rules.length);
      for (const { destination, duration, aggregator, alignment } of rules) {
        writeEntry(reply, destination, 3);
        reply.integer(duration);
        reply.simple(aggregator.toUpperCase());
        reply.integer(alignment);
      }
    },
    ignoreMaxTimeDiff: settings.ignoredTime,
    ignoreMaxValDiff: () => reply.double(settings.ignoredValue),
  };
  if (options.has("DEBUG")) {
    fields.keySelfName = () => reply.bulk(args[1]!);
    fields.Chunks = () => {
      reply.arrayHeader(1);
      const bytesPerSample = (): void => reply.double(count === 0 ? 0 : bytes / count);
      writeFields(reply, {
        startTimestamp: firstTime,
        endTimestamp: lastTime,
        samples: count,
        size: bytes,
        bytesPerSample,
      });
    };
  }
  writeFields(reply, fields);
}

function writeFields(reply: Reply, fields: Fields): void {
  reply.mapHeader(Object.keys(fields).length);
  for (const [name, value] of Object.entries(fields)) {
    reply.simple(name);
    if (typeof value === "function") value();
    else if (typeof value === "string") reply.simple(value);
    else reply.integer(value);
  }
}
