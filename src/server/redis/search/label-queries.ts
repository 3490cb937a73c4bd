/** The commands that select time series by their labels. Like searches, they run on the client's node. */
import { Accumulator, type Aggregator } from "../../../data/time-series/accumulator.ts";
import { type LabelFilter, type Labels, passes } from "../../../data/time-series/labels.ts";
import type { Range, Rows } from "../../../data/time-series/range.ts";
import { bytesOfName, nameOfBytes } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { fail } from "../../../redis/commands/module-parts.ts";
import {
  type FoundSeries,
  rangeOf,
  type SeriesQuery,
  seriesStep,
} from "../../../redis/commands/series-step.ts";
import { aggregatorNamed, Options, refuse } from "../../../redis/commands/time-series-options.ts";
import {
  RANGE_SYNTAX,
  writeEntry,
  writeLabels,
  writeLastSample,
  writeMapHeader,
  writeRows,
} from "../../../redis/commands/time-series-reads.ts";
import type { Reply } from "../../../redis/reply.ts";
import type { CommandRow } from "../commands/server-command.ts";
import type { CommandContext } from "../context.ts";
import { findSeries, readSeries } from "./labeled-series.ts";
import { READ, running } from "./search-commands.ts";

type Found = readonly [key: string, series: FoundSeries];

interface Query {
  readonly range: Range;
  readonly filters: readonly LabelFilter[];
  /** The names of the labels in the reply. */
  readonly shown: readonly string[] | "all";
  readonly grouping: readonly [label: string, reducer: Aggregator] | undefined;
}

const SHOWN_LABELS_MAX = 50;
const FILTERS = { countMax: 1000, valuesMax: 10_000, nameBytesMax: 1024 * 1024 } as const;
/** These end the names after SELECTED_LABELS. */
const KEYWORDS = /^(WITHLABELS|AGGREGATION|LIMIT|GROUPBY|REDUCE|FILTER(_BY_VALUE|_BY_TS)?|COUNT)$/;
const SELECTION = "[WITHLABELS | SELECTED_LABELS label ...] FILTER filter ...";
const ROW_US = 0.3;

export const LABEL_COMMANDS: readonly CommandRow[] = [
  {
    name: "ts.queryindex",
    arity: -2,
    ...READ,
    summary: "Returns the keys of the time series whose labels pass filters.",
    differences: ["The reply lacks the keys that the user may not read."],
    syntax: "filter ...",
    run: running((context, words, position) =>
      findSeries(context, parseFilters(words), async (keys) => {
        const readable = keys.filter(readableBy(context));
        const writer = context.begin(position);
        writer.setHeader(readable.length);
        for (const key of readable) writer.latin1(key);
        context.end(position);
      }),
    ),
  },
  queryRow("ts.mget", -3, "the last sample", `[LATEST] ${SELECTION}`),
  queryRow(
    "ts.mrange",
    -4,
    "an ascending range",
    `${RANGE_SYNTAX} ${SELECTION} [GROUPBY label REDUCE reducer]`,
  ),
  queryRow(
    "ts.mrevrange",
    -4,
    "a descending range",
    `${RANGE_SYNTAX} ${SELECTION} [GROUPBY label REDUCE reducer]`,
  ),
];

function queryRow(name: SeriesQuery, arity: number, result: string, syntax: string): CommandRow {
  const run = running(async (context, words, position) => {
    const args = [name, ...words].map(bytesOfName);
    const options = new Options(args, 1);
    const query = parseQuery(name, options);
    const stepArgs = args.slice(1, options.indexOf("FILTER"));
    await findSeries(context, query.filters, async (keys, memory) => {
      if (!keys.every(readableBy(context)))
        fail(
          "NOPERM TSDB: current user doesn't have read permission to one or more keys that match the specified filter",
        );
      const read = await readSeries(context, keys, (key) => seriesStep(name, key, stepArgs), memory);
      const found = keys.flatMap((key): Found[] => {
        const series = read.get(key);
        // The labels may have changed since the search.
        return series && query.filters.every((filter) => passes(series.labels, filter))
          ? [[key, series]]
          : [];
      });
      const charge = (): void => context.server.time.charge(ROW_US);
      const writer = context.begin(position);
      if (query.grouping !== undefined) writeGroups(writer, query, found, charge);
      else writeSeries(writer, query, found, name === "ts.mget" ? undefined : charge);
      context.end(position);
    });
  });
  return {
    name,
    arity,
    ...READ,
    summary: `Returns ${result} of each time series whose labels pass filters.`,
    syntax,
    run,
  };
}

function readableBy({ server: { access }, identity }: CommandContext): (key: string) => boolean {
  const permissions = access.isOpen ? undefined : access.permissionsOf(identity.user!);
  return (key) => permissions?.mayUseKey(bytesOfName(key), "read") ?? true;
}

function parseQuery(name: SeriesQuery, options: Options): Query {
  const { args } = options;
  const range = rangeOf(name, options, 1);
  const filterAt = options.indexOf("FILTER");
  if (filterAt < 0) return name === "ts.mget" ? options.failArity() : refuse("missing FILTER argument");
  const shown = parseShown(options);
  const groupAt = name === "ts.mget" ? -1 : options.indexOf("GROUPBY");
  if (groupAt > 0 && groupAt < filterAt) refuse("GROUPBY should always come after filter");
  const words: Arguments = args.slice(filterAt + 1, groupAt < 0 ? undefined : groupAt);
  if (words.length === 0 && name !== "ts.mget") refuse("missing labels for filter argument");
  const filters = parseFilters(words.map(nameOfBytes));
  if (groupAt < 0) return { range, filters, shown, grouping: undefined };
  if (args.length !== groupAt + 4 || options.nameAt(groupAt + 2) !== "REDUCE") options.failArity();
  const reducer = aggregatorNamed(options.nameAt(groupAt + 3));
  if (reducer === undefined || ["first", "last", "twa"].includes(reducer)) refuse("Invalid reducer type");
  if ((range.aggregation?.aggregators.length ?? 1) > 1)
    refuse("GROUPBY is not allowed when multiple aggregators are specified");
  return { range, filters, shown, grouping: [nameOfBytes(args[groupAt + 1]!), reducer] };
}

function parseShown(options: Options): Query["shown"] {
  const first = options.indexOf("SELECTED_LABELS") + 1;
  if (first === 0) return options.has("WITHLABELS") ? "all" : [];
  if (options.has("WITHLABELS")) refuse("cannot accept WITHLABELS and SELECT_LABELS together");
  let end = first;
  while (end < options.args.length && !KEYWORDS.test(options.nameAt(end))) end++;
  if (end - first > SHOWN_LABELS_MAX) refuse("reached max size for SELECT_LABELS");
  if (end === first) refuse("SELECT_LABELS should have at least 1 parameter");
  return options.args.slice(first, end).map(nameOfBytes);
}

function parseFilters(words: readonly string[]): readonly LabelFilter[] {
  const filters = words.map((word): LabelFilter => {
    const [, name, not, value] = /^([^=]+?)(!?)=(.*)$/s.exec(word) ?? refuse("failed parsing labels");
    if (value === "") return { name: name!, values: undefined, isNegated: not === "" };
    if (!value!.startsWith("(")) return { name: name!, values: [value!], isNegated: not !== "" };
    const values = value === "()" ? [] : value!.slice(1, -1).split(",");
    if (!value!.endsWith(")") || values.includes("")) refuse("failed parsing labels");
    return { name: name!, values, isNegated: not !== "" };
  });
  // The query for the index repeats the name of a label for each of its values.
  const names = filters.flatMap(({ name, values }) => values?.map(() => name) ?? name);
  const { countMax, valuesMax, nameBytesMax } = FILTERS;
  const nameBytes = names.reduce((sum, { length }) => sum + length, 0);
  if (filters.length > countMax || names.length > valuesMax || nameBytes > nameBytesMax)
    refuse(
      `a query may have at most ${countMax} filters, ${valuesMax} values and ${nameBytesMax} bytes of names`,
    );
  const hasMatcher = filters.some(({ values, isNegated }) => values !== undefined && !isNegated);
  return hasMatcher ? filters : refuse("please provide at least one matcher");
}

function writeShown(reply: Reply, { shown }: Query, labels: Labels): void {
  const find = (name: string): Labels[number] | undefined =>
    labels.find(([own]) => own === name) ?? labels.find(([own]) => own.toLowerCase() === name.toLowerCase());
  writeLabels(reply, shown === "all" ? labels : shown.map((name) => find(name) ?? [name]));
}

function writeNames(reply: Reply, title: string, names: readonly string[]): void {
  if (reply.protocolVersion === 2) return;
  reply.mapHeader(1);
  reply.text(title);
  reply.arrayHeader(names.length);
  for (const name of names) reply.bulk(bytesOfName(name));
}

/** Without `charge`, each series has only its last sample. */
function writeSeries(reply: Reply, query: Query, found: readonly Found[], charge?: () => void): void {
  writeMapHeader(reply, found.length);
  for (const [key, series] of found) {
    writeEntry(reply, key, charge !== undefined && reply.protocolVersion === 3 ? 3 : 2);
    writeShown(reply, query, series.labels);
    if (charge === undefined) writeLastSample(reply, series);
    else {
      writeNames(reply, "aggregators", query.range.aggregation?.aggregators ?? []);
      for (const _ of writeRows(reply, series)) charge();
    }
  }
}

function writeGroups(reply: Reply, query: Query, found: readonly Found[], charge: () => void): void {
  const [label, reducer] = query.grouping!;
  const groups = Map.groupBy(found, ([, { labels }]) => labels.find(([name]) => name === label)?.[1]);
  const values = [...groups.keys()].filter((value) => value !== undefined).sort();
  writeMapHeader(reply, values.length);
  for (const value of values) {
    const members = groups.get(value)!;
    const keys = members.map(([key]) => key);
    const labels: Labels = [
      [label, value],
      ["__reducer__", reducer],
      ["__source__", keys.join()],
    ];
    const isResp3 = reply.protocolVersion === 3;
    writeEntry(reply, `${label}=${value}`, isResp3 ? 4 : 2);
    writeShown(reply, query, isResp3 && query.shown === "all" ? labels.slice(0, 1) : labels);
    writeNames(reply, "reducers", [reducer]);
    writeNames(reply, "sources", keys);
    for (const _ of writeRows(reply, reduce(members, reducer, query.range, charge))) charge();
  }
}

/** Combines the values that have the same timestamp. */
function reduce(members: readonly Found[], reducer: Aggregator, range: Range, charge: () => void): Rows {
  const buckets = new Map<bigint, Accumulator>();
  for (const [, { times, values }] of members)
    for (const [at, time] of times.entries()) {
      buckets.getOrInsertComputed(time, () => new Accumulator()).add({ time, value: values[at]! });
      charge();
    }
  const sorted = new BigInt64Array(buckets.keys()).sort();
  const times = [...(range.isReverse ? sorted.reverse() : sorted)].slice(0, range.count);
  const valueAt = (time: bigint): number => {
    const bucket = buckets.get(time)!;
    return bucket.has(reducer) || reducer.startsWith("count") ? bucket.result(reducer) : Number.NaN;
  };
  return { times, values: times.map(valueAt) };
}
