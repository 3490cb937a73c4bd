/**
 * Parses the options of time series. As in Redis, an option may stand anywhere, also among the labels, and
 * other words are ignored. Client libraries rely on both.
 */
import { parseInt64 } from "../../data/integer.ts";
import { AGGREGATORS, type Aggregator, TIME_MAX } from "../../data/time-series/accumulator.ts";
import { areWithinLimits, LABEL_BYTES_MAX, LABELS_MAX, type Labels } from "../../data/time-series/labels.ts";
import type { Aggregation, Range } from "../../data/time-series/range.ts";
import { POLICIES, type Policy, type Settings } from "../../data/time-series/series.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import { type Arguments, optionName, parseDouble } from "../arguments.ts";
import { wrongArity } from "../errors.ts";
import { fail } from "./module-parts.ts";

const CHUNK_BYTES = { min: 48n, max: 1_048_576n } as const;
const AGGREGATORS_MAX = 16;
const FILTERED_TIMES_MAX = 10_000;

export function refuse(reason: string): never {
  return fail(`ERR TSDB: ${reason}`);
}

export class Options {
  readonly args: Arguments;
  /** In upper case. The arguments before the first option are empty. */
  readonly #names: readonly string[];

  constructor(args: Arguments, first: number) {
    this.args = args;
    this.#names = args.map((word, at) => (at < first ? "" : optionName(word)));
  }

  /** -1 if the option is missing. */
  indexOf(name: string, from = 0): number {
    return this.#names.indexOf(name, from);
  }

  has(name: string): boolean {
    return this.#names.includes(name);
  }

  /** The argument in upper case. The command fails without one. */
  nameAt(at: number): string {
    return this.#names[at] ?? this.failArity();
  }

  integerAt(at: number): bigint | undefined {
    return at < this.args.length ? parseInt64(this.args[at]!) : undefined;
  }

  timeAt(at: number): bigint | undefined {
    const time = this.integerAt(at);
    return time !== undefined && time >= 0n ? time : undefined;
  }

  doubleAt(at: number): number | undefined {
    return at < this.args.length ? parseDouble(this.args[at]!) : undefined;
  }

  /** `parse` gets the index after the option's name. */
  get<Value>(name: string, parse: (at: number) => Value): Value | undefined {
    const at = this.indexOf(name);
    return at < 0 ? undefined : parse(at + 1);
  }

  failArity(): never {
    return fail(wrongArity(optionName(this.args[0]!).toLowerCase()));
  }
}

/** `undefined`: the option is missing. */
export function parseLabels(options: Options): Labels | undefined {
  return options.get("LABELS", (first) => {
    const words = options.args.slice(first, first + 2 * (LABELS_MAX + 1)).map(nameOfBytes);
    const labels = Array.from({ length: words.length >> 1 }, (_, at) => {
      const [name, value] = [words[2 * at]!, words[2 * at + 1]!];
      return name !== "" && /^[^(),]+$/.test(value)
        ? ([name, value] as const)
        : refuse("Couldn't parse LABELS");
    });
    if (areWithinLimits(labels)) return labels;
    return refuse(`a series may have at most ${LABELS_MAX} labels, of ${LABEL_BYTES_MAX} bytes together`);
  });
}

/** The settings that the options do not name are those of `base`. */
export function parseSettings(options: Options, base: Settings): Settings {
  const retention = options.get("RETENTION", (at) => {
    const value = options.integerAt(at) ?? refuse("Couldn't parse RETENTION");
    return value < 0n ? fail("TSDB: Couldn't parse RETENTION") : value;
  });
  const chunkBytes = options.get("CHUNK_SIZE", (at) => {
    const bytes = options.integerAt(at) ?? refuse("Couldn't parse CHUNK_SIZE");
    const { min, max } = CHUNK_BYTES;
    if (bytes >= min && bytes <= max && bytes % 8n === 0n) return Number(bytes);
    return refuse(`CHUNK_SIZE value must be a multiple of 8 in the range [${min} .. ${max}]`);
  });
  const isCompressed = options.get("ENCODING", (at) => {
    const name = options.nameAt(at);
    return name === "COMPRESSED" || (name === "UNCOMPRESSED" ? false : refuse("unknown ENCODING parameter"));
  });
  const policy = parsePolicy(options, "DUPLICATE_POLICY");
  const ignored = options.get("IGNORE", (at) => {
    const [ignoredTime, ignoredValue] = [options.integerAt(at), options.doubleAt(at + 1)];
    if (ignoredTime === undefined || ignoredValue === undefined) refuse("Couldn't parse IGNORE");
    if (ignoredTime < 0n || ignoredValue < 0) refuse("IGNORE arguments cannot be negative");
    return { ignoredTime, ignoredValue };
  });
  return {
    ...base,
    retention: retention ?? base.retention,
    policy: policy ?? base.policy,
    chunkBytes: chunkBytes ?? base.chunkBytes,
    isCompressed: isCompressed ?? !options.has("UNCOMPRESSED"),
    ...ignored,
  };
}

export function parsePolicy(options: Options, name: string): Policy | undefined {
  return options.get(name, (at) => {
    if (at === options.args.length) refuse("Couldn't parse DUPLICATE_POLICY");
    const policy = options.nameAt(at).toLowerCase();
    return POLICIES.find((known) => known === policy) ?? refuse("Unknown DUPLICATE_POLICY");
  });
}

export function aggregatorNamed(name: string): Aggregator | undefined {
  return AGGREGATORS.find((known) => known === name.toLowerCase());
}

/** Parses `aggregators duration`. */
export function parseBuckets(options: Options, at: number): Pick<Aggregation, "aggregators" | "duration"> {
  const duration = options.integerAt(at + 1) ?? refuse("Couldn't parse AGGREGATION");
  const names = nameOfBytes(options.args[at]!).split(",", AGGREGATORS_MAX + 1);
  const aggregators = names.map((name, index) => {
    if (name === "" && names.length > 1) refuse("Empty aggregation type in list");
    if (index === AGGREGATORS_MAX) refuse("Too many aggregation types");
    return aggregatorNamed(name) ?? refuse("Unknown aggregation type");
  });
  return duration > 0n ? { aggregators, duration } : refuse("bucketDuration must be greater than zero");
}

/** `first`: the index of the earliest time. */
export function parseRange(options: Options, first: number, isReverse: boolean): Range {
  const isOpen = (at: number, sign: string): boolean => optionName(options.args[at]!) === sign;
  const from = isOpen(first, "-") ? undefined : (options.timeAt(first) ?? refuse("wrong fromTimestamp"));
  const to = isOpen(first + 1, "+") ? undefined : (options.timeAt(first + 1) ?? refuse("wrong toTimestamp"));
  const count = parseCount(options);
  const aggregation = options.get("AGGREGATION", (at) => parseAggregation(options, at));
  const alignment = options.get("ALIGN", (at) => {
    const name = options.nameAt(at);
    const end = ["START", "-"].includes(name) ? "start" : ["END", "+"].includes(name) ? "end" : undefined;
    const time = end === undefined ? options.timeAt(at) : end === "start" ? from : to;
    if (end === undefined && time === undefined) refuse("unknown ALIGN parameter");
    if (aggregation === undefined) refuse("ALIGN parameter can only be used with AGGREGATION");
    return time ?? refuse(`${end} alignment can only be used with explicit ${end} timestamp`);
  });
  const values = options.get("FILTER_BY_VALUE", (at) => {
    if (at + 1 >= options.args.length) refuse("FILTER_BY_VALUE one or more arguments are missing");
    const min = options.doubleAt(at) ?? refuse("Couldn't parse MIN");
    return [min, options.doubleAt(at + 1) ?? refuse("Couldn't parse MAX")] as const;
  });
  return {
    from: from ?? 0n,
    to: to ?? TIME_MAX,
    isReverse,
    count,
    isLatest: options.has("LATEST"),
    values,
    times: options.get("FILTER_BY_TS", (at) => parseTimes(options, at)),
    aggregation: aggregation && { ...aggregation, alignment: alignment ?? 0n },
  };
}

function parseCount(options: Options): number {
  let at = options.indexOf("COUNT");
  while (at > 0 && ["AGGREGATION", "REDUCE"].includes(options.nameAt(at - 1)))
    at = options.indexOf("COUNT", at + 1);
  if (at < 0) return Number.POSITIVE_INFINITY;
  if (at + 1 === options.args.length) refuse("COUNT argument is missing");
  const count = options.integerAt(at + 1) ?? refuse("Couldn't parse COUNT");
  return count < 1n ? refuse("Invalid COUNT value") : Number(count);
}

function parseAggregation(options: Options, first: number): Omit<Aggregation, "alignment"> {
  const buckets = parseBuckets(options, first);
  const reportsEmpty = options.has("EMPTY");
  if (reportsEmpty && ![2, 4].includes(options.indexOf("EMPTY") - first))
    refuse("EMPTY flag should be the 3rd or 5th flag after AGGREGATION flag");
  const shift = options.get("BUCKETTIMESTAMP", (at) => {
    if (![3, 4].includes(at - first))
      refuse("BUCKETTIMESTAMP flag should be the 3rd or 4th flag after AGGREGATION flag");
    const halves = ["START", "MID", "END", "-", "~", "+"].indexOf(options.nameAt(at)) % 3;
    return halves < 0
      ? refuse("unknown BUCKETTIMESTAMP parameter")
      : (BigInt(halves) * buckets.duration) / 2n;
  });
  return { ...buckets, reportsEmpty, shift: shift ?? 0n };
}

function parseTimes(options: Options, first: number): readonly bigint[] {
  const times = new Set<bigint>();
  for (let at = first, time = options.timeAt(at); time !== undefined; time = options.timeAt(++at))
    if (times.add(time).size > FILTERED_TIMES_MAX)
      refuse(`FILTER_BY_TS may have at most ${FILTERED_TIMES_MAX} timestamps`);
  if (times.size === 0) refuse("FILTER_BY_TS one or more arguments are missing");
  return [...new BigInt64Array(times).sort()];
}
