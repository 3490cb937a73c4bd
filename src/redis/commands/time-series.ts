/** The commands that write time series, with the replies and error texts of RedisTimeSeries 8.8. */
import { parseInt64, parseRounded, SAFE_DIGITS } from "../../data/integer.ts";
import { bucketStart, NO_TIME, type Sample } from "../../data/time-series/accumulator.ts";
import { livingLinks } from "../../data/time-series/links.ts";
import { newRule, RULES_MAX } from "../../data/time-series/rule.ts";
import { DEFAULT_SETTINGS, NO_LINKS, type Policy, Series } from "../../data/time-series/series.ts";
import { addSample, deleteSamples } from "../../data/time-series/writes.ts";
import type { Transaction } from "../../data/transaction.ts";
import { equalBytes, nameOfBytes } from "../../lib/bytes.ts";
import { type Arguments, parseDouble } from "../arguments.ts";
import type { Environment } from "../environment.ts";
import { CommandError, wrongArity } from "../errors.ts";
import { keyAt, keysFrom } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { type CollectionRow, collectionCommands } from "./collection-parts.ts";
import { CREATING, fail, ignoringWrongType, WRITING } from "./module-parts.ts";
import {
  Options,
  parseBuckets,
  parseLabels,
  parsePolicy,
  parseRange,
  parseSettings,
  refuse,
} from "./time-series-options.ts";
import { openSeries, SERIES_READS } from "./time-series-reads.ts";

const SETTINGS =
  "[RETENTION retentionPeriod:integer] [CHUNK_SIZE size:integer] [DUPLICATE_POLICY policy] " +
  "[IGNORE ignoreMaxTimeDiff:integer ignoreMaxValDiff:double]";
const ENCODING = "[ENCODING (COMPRESSED | UNCOMPRESSED)]";
const LABELS = "[LABELS (label value) ...]";
const UPDATING = { flags: WRITING.flags, keys: [keyAt(1, "RW", "update")] } as const;
/** The destination reveals the samples of the source. */
const RULE_KEYS = [keyAt(1, "RW", "access", "update"), keyAt(2, "RW", "update")];
const NOT_A_SERIES = "the key is not a TSDB key";
const DECIMAL = /^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i;
const STAR = 0x2a;

const WRITES: readonly CollectionRow[] = [
  {
    name: "ts.create",
    arity: -2,
    ...CREATING,
    summary: "Creates a time series.",
    syntax: `key ${ENCODING} ${SETTINGS} ${LABELS}`,
    execute: (transaction, args, reply) => {
      const series = create(transaction, new Options(args, 2));
      if (transaction.get(args[1]!, false) !== undefined) refuse("key already exists");
      series.save("ts.create");
      reply.simple("OK");
    },
  },
  {
    name: "ts.alter",
    arity: -2,
    ...UPDATING,
    summary: "Changes the settings or replaces the labels of a time series.",
    syntax: `key ${SETTINGS} ${LABELS}`,
    execute: (transaction, args, reply) => {
      const options = new Options(args, 2);
      const labels = parseLabels(options);
      const series = openSeries(transaction, args[1]!);
      const { settings } = series;
      series.configure({ ...parseSettings(options, settings), isCompressed: settings.isCompressed }, labels);
      series.save("ts.alter");
      reply.simple("OK");
    },
  },
  {
    name: "ts.add",
    arity: -4,
    ...UPDATING,
    summary: "Adds a sample to a time series, which it creates if necessary.",
    syntax: `key timestamp value:double ${ENCODING} ${SETTINGS} [ON_DUPLICATE policy] ${LABELS}`,
    execute: (transaction, args, reply) => {
      const sample = parseSample(transaction, args[2]!, args[3]!);
      const found = openForSample(transaction, args[1]!);
      const policy = found && args.length > 4 ? parsePolicy(new Options(args, 4), "ON_DUPLICATE") : undefined;
      const series = found ?? create(transaction, new Options(args, 4));
      reply.integer(add(transaction, series, sample, policy));
    },
  },
  {
    name: "ts.madd",
    arity: -4,
    flags: WRITING.flags,
    keys: [keysFrom(1, 3, "RW", "update")],
    summary: "Adds samples to existing time series.",
    syntax: "(key timestamp value:double) ...",
    howToDivide: "Add the samples in batches of 1000",
    execute: addMany,
  },
  ...(["ts.incrby", "ts.decrby"] as const).map(
    (name): CollectionRow => ({
      name,
      arity: -3,
      ...UPDATING,
      summary: `Adds a sample whose value is the last one ${name === "ts.incrby" ? "plus" : "minus"} a number.`,
      syntax: `key value:double [TIMESTAMP timestamp] ${ENCODING} ${SETTINGS} ${LABELS}`,
      execute: (transaction, args, reply) => reply.integer(increment(transaction, args, name)),
    }),
  ),
  {
    name: "ts.del",
    arity: 4,
    flags: ["write"],
    keys: [keyAt(1, "RW", "delete")],
    summary: "Deletes the samples of a time series within a range.",
    syntax: "key fromTimestamp toTimestamp",
    howToDivide: "Delete shorter ranges",
    execute: (transaction, args, reply) => {
      const { from, to } = parseRange(new Options(args, 4), 2, false);
      const series = openSeries(transaction, args[1]!);
      const isCut = series.links.rules.some((rule) => bucketStart(rule, from) < series.oldestTime);
      if (isCut && livingLinks(transaction, series).rules.length > 0)
        refuse(
          "When a series has compactions, deleting samples or compaction buckets beyond the series retention period is not possible",
        );
      reply.integer(deleteSamples(transaction, series, from, to));
    },
  },
  {
    name: "ts.createrule",
    arity: -6,
    flags: ["write", "fast"],
    keys: RULE_KEYS,
    summary: "Creates a compaction rule, which writes the aggregates of one time series to another.",
    syntax:
      "sourceKey:key destKey:key AGGREGATION aggregator bucketDuration:integer [alignTimestamp:integer]",
    execute: createRule,
  },
  {
    name: "ts.deleterule",
    arity: 3,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "delete"), keyAt(2, "RW", "delete")],
    summary: "Deletes a compaction rule.",
    syntax: "sourceKey:key destKey:key",
    execute: (transaction, [, from, to], reply) => {
      const source = openSeries(transaction, from!);
      const { rules } = livingLinks(transaction, source);
      const others = rules.filter(({ destination }) => destination !== nameOfBytes(to!));
      if (others.length === rules.length) refuse("compaction rule does not exist");
      const destination = openSeries(transaction, to!);
      source.link({ source: undefined, rules: others });
      source.save("ts.deleterule:src");
      destination.link(NO_LINKS);
      destination.save("ts.deleterule:dest");
      reply.simple("OK");
    },
  },
];

export const TIME_SERIES_COMMANDS = collectionCommands("timeseries", "timeseries", [
  ...WRITES,
  ...SERIES_READS,
]);

/** The caller saves the series. */
function create(transaction: Transaction, options: Options): Series {
  const labels = parseLabels(options) ?? [];
  return Series.create(transaction, options.args[1]!, parseSettings(options, DEFAULT_SETTINGS), labels);
}

function openForSample(transaction: Transaction, key: Uint8Array): Series | undefined {
  const series = ignoringWrongType(() => Series.open(transaction, key));
  return series ?? (transaction.get(key, false) && refuse(NOT_A_SERIES));
}

function parseTime(transaction: Transaction, word: Uint8Array | undefined): bigint {
  if (word === undefined || (word.length === 1 && word[0] === STAR))
    return BigInt(Math.floor(transaction.wallMs));
  const time = parseInt64(word) ?? refuse("invalid timestamp");
  return time < 0n ? refuse("invalid timestamp, must be a nonnegative integer") : time;
}

function parseSample(transaction: Transaction, time: Uint8Array, word: Uint8Array): Sample {
  let value = word.length <= SAFE_DIGITS ? parseRounded(word) : undefined;
  if (value === undefined) {
    const text = nameOfBytes(word);
    value = Number(text);
    if (!(DECIMAL.test(text) && Number.isFinite(value)) && !/^[+-]?nan$/i.test(text)) refuse("invalid value");
  }
  return { time: parseTime(transaction, time), value };
}

/** Returns the timestamp for the reply. */
function add(
  transaction: Transaction,
  series: Series,
  sample: Sample,
  policy: Policy = series.settings.policy,
  event: "ts.add" | "ts.incrby" | "ts.decrby" = "ts.add",
): bigint {
  const rejection = addSample(transaction, series, sample, policy, event);
  if (rejection === "expired") refuse("Timestamp is older than retention");
  if (rejection === "duplicate")
    refuse(
      "Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode, or either current or new value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM",
    );
  return rejection === "ignored" ? series.lastTime : sample.time;
}

function addMany(transaction: Transaction, args: Arguments, reply: Reply, { isImport }: Environment): void {
  if (args.length % 3 !== 1) fail(wrongArity("ts.madd"));
  reply.arrayHeader((args.length - 1) / 3);
  for (let at = 1; at < args.length; at += 3) {
    transaction.work.addedItem();
    transaction.work.chargeBytes();
    try {
      const sample = parseSample(transaction, args[at + 1]!, args[at + 2]!);
      reply.integer(add(transaction, openForSample(transaction, args[at]!) ?? refuse(NOT_A_SERIES), sample));
    } catch (error) {
      // Redis replicates only the samples that it has stored, so an import must stop at a refused one.
      if (!(error instanceof CommandError) || isImport) throw error;
      reply.error(error.message);
    }
  }
}

function increment(transaction: Transaction, args: Arguments, name: "ts.incrby" | "ts.decrby"): bigint {
  const found = Series.open(transaction, args[1]!);
  const amount = parseDouble(args[2]!) ?? refuse("invalid increase/decrease value");
  const options = new Options(args, 3);
  const [at, labelsAt] = [options.indexOf("TIMESTAMP"), options.indexOf("LABELS")];
  const hasTime = at > 0 && (labelsAt < 0 || at < labelsAt);
  const time = parseTime(transaction, hasTime ? (args[at + 1] ?? options.failArity()) : undefined);
  const series = found ?? create(transaction, options);
  const { lastTime } = series;
  if (time < lastTime) fail("TSDB: timestamp must be equal to or higher than the maximum existing timestamp");
  const last = lastTime === NO_TIME ? 0 : series.valueAt(lastTime)!;
  if (Number.isNaN(last)) refuse("cannot increment/decrement NaN value");
  return add(
    transaction,
    series,
    { time, value: name === "ts.incrby" ? last + amount : last - amount },
    "last",
    name,
  );
}

function createRule(transaction: Transaction, args: Arguments, reply: Reply): void {
  const options = new Options(args, 3);
  if (args.length > 7 || !options.has("AGGREGATION")) options.failArity();
  const at = options.indexOf("AGGREGATION");
  const { aggregators, duration } = parseBuckets(options, at + 1);
  const alignment =
    args.length === 7 ? (options.timeAt(at + 3) ?? refuse("Couldn't parse alignTimestamp")) : 0n;
  if (aggregators.length > 1) refuse("CREATERULE requires exactly one aggregation type");
  const [, from, to] = args as [Uint8Array, Uint8Array, Uint8Array];
  if (equalBytes(from, to)) refuse("the source key and destination key should be different");
  const source = openSeries(transaction, from);
  const { source: origin, rules } = livingLinks(transaction, source);
  if (origin !== undefined) refuse("the source key already has a source rule");
  const destination = openSeries(transaction, to);
  const links = livingLinks(transaction, destination);
  if (links.rules.length > 0) refuse("the destination key already has a dst rule");
  if (links.source !== undefined) refuse("the destination key already has a src rule");
  if (rules.length >= RULES_MAX) refuse(`a series may have at most ${RULES_MAX} rules`);
  const rule = newRule(nameOfBytes(to), aggregators[0]!, { duration, alignment });
  source.link({ source: undefined, rules: [...rules, rule] });
  source.save("ts.createrule:src");
  destination.link({ source: nameOfBytes(from), rules: [] });
  destination.save("ts.createrule:dest");
  reply.simple("OK");
}
