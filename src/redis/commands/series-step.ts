/** The internal step with which a node reads one series for TS.MGET, TS.MRANGE or TS.MREVRANGE. */
import { bytesOfDoubles, doublesOf } from "../../data/sketches/sketch.ts";
import { decodeLabels, encodeLabels, type Labels } from "../../data/time-series/labels.ts";
import { lastSampleRange, type Range, type Rows, readRange } from "../../data/time-series/range.ts";
import { Series } from "../../data/time-series/series.ts";
import { equalBytes, utf8 } from "../../lib/bytes.ts";
import type { Arguments } from "../arguments.ts";
import { type Command, internalCommand, type Resumable } from "../command.ts";
import { keyAt } from "../key-specs.ts";
import { ignoringWrongType } from "./module-parts.ts";
import { Options, parseRange } from "./time-series-options.ts";

export type SeriesQuery = "ts.mget" | "ts.mrange" | "ts.mrevrange";

export interface FoundSeries extends Rows {
  readonly labels: Labels;
}

const STEPS = (["ts.mget", "ts.mrange", "ts.mrevrange"] as const).map((name) => ({
  name: utf8(`read series ${name}`),
  command: internalCommand({
    name,
    arity: -2,
    flags: ["readonly"],
    keys: [keyAt(1, "RO", "access")],
    summary: "Returns the labels, the times and the values of a series, or an empty list if it is gone.",
    *execute(transaction, args, reply): Resumable {
      const series = ignoringWrongType(() => Series.open(transaction, args[1]!));
      if (series === undefined) return reply.arrayHeader(0);
      const { times, values } = yield* readRange(transaction, series, rangeOf(name, new Options(args, 2), 2));
      reply.arrayHeader(3);
      reply.bulk(encodeLabels(series.labels));
      reply.bulk(new Uint8Array(new BigInt64Array(times).buffer));
      reply.bulk(bytesOfDoubles(values));
    },
  }),
}));

export function findSeriesStep(name: Uint8Array): Command | undefined {
  return STEPS.find((step) => equalBytes(step.name, name))?.command;
}

/** `first`: the index of the query's first argument. */
export function rangeOf(query: SeriesQuery, options: Options, first: number): Range {
  if (query === "ts.mget") return lastSampleRange(options.has("LATEST"));
  return parseRange(options, first, query === "ts.mrevrange");
}

/** `args`: the arguments of the query, between its name and its filters. */
export function seriesStep(query: SeriesQuery, key: Uint8Array, args: Arguments): Arguments {
  return [STEPS.find(({ command }) => command.name === query)!.name, key, ...args];
}

/** `items`: the encoded items of the step's reply. */
export function foundSeriesOf(items: readonly Uint8Array[]): FoundSeries | undefined {
  const [labels, times, values] = items.map((item) => item.subarray(item.indexOf(0x0a) + 1, -2));
  if (labels === undefined) return undefined;
  return {
    labels: decodeLabels(labels),
    times: [...new BigInt64Array(new Uint8Array(times!).buffer)],
    values: [...doublesOf(values!)],
  };
}
