/** The commands of t-digests, with the replies and error texts of RedisBloom 8.8. */
import type { Distribution } from "../../data/sketches/centroids.ts";
import {
  CENTROID_BYTES,
  COMPRESSION_MAX,
  capacityOf,
  TDigest,
  WEIGHT_MAX,
} from "../../data/sketches/t-digest.ts";
import type { Transaction } from "../../data/transaction.ts";
import { type Arguments, optionName, parseCount, parseDouble } from "../arguments.ts";
import type { Execute, Resumable } from "../command.ts";
import { wrongArity } from "../errors.ts";
import { keyAt, keysCountedAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { type CollectionRow, collectionCommands } from "./collection-parts.ts";
import { CREATING, fail, IN_BATCHES, READING, WRITING, writeFigures } from "./module-parts.ts";

const DEFAULT_COMPRESSION = 100;
/** The size of Redis' structure, which TDIGEST.INFO adds to the bytes of the centroids. */
const OVERHEAD_BYTES = 80;

const ROWS: readonly CollectionRow[] = [
  {
    name: "tdigest.create",
    arity: -2,
    ...CREATING,
    summary: "Creates an empty t-digest.",
    syntax: "key [COMPRESSION compression:integer]",
    execute: (transaction, args, reply) => {
      if (args.length !== 2 && args.length !== 4) fail(wrongArity("tdigest.create"));
      if (TDigest.open(transaction, args[1]!) !== undefined) refuse("key already exists");
      if (args.length === 4 && !args.slice(2).map(optionName).includes("COMPRESSION"))
        refuse("wrong keyword");
      const compression = args.length === 4 ? parseCompression(args[3]!) : DEFAULT_COMPRESSION;
      if (compression > COMPRESSION_MAX) refuse("allocation failed");
      TDigest.create(transaction, args[1]!, compression).save("tdigest.create");
      reply.simple("OK");
    },
  },
  {
    name: "tdigest.reset",
    arity: 2,
    ...CREATING,
    keys: [keyAt(1, "RW", "update")],
    summary: "Removes all values from a t-digest.",
    syntax: "key",
    execute: (transaction, args, reply) => {
      const { state, deadline } = open(transaction, args[1]!);
      TDigest.create(transaction, args[1]!, state.compression, deadline).save("tdigest.reset");
      reply.simple("OK");
    },
  },
  {
    name: "tdigest.add",
    arity: -3,
    ...WRITING,
    summary: "Adds values to a t-digest.",
    syntax: "key value:double ...",
    howToDivide: IN_BATCHES,
    execute: (transaction, args, reply) => {
      const digest = open(transaction, args[1]!);
      const centroids = args.slice(2).map((argument) => {
        const mean = parseNumber(argument, "val parameter");
        return Number.isFinite(mean)
          ? { mean, weight: 1 }
          : refuse("val parameter needs to be a finite number");
      });
      if (digest.weight + centroids.length > WEIGHT_MAX) refuse("overflow detected");
      digest.add(centroids);
      digest.save("tdigest.add");
      reply.simple("OK");
    },
  },
  {
    name: "tdigest.merge",
    arity: -4,
    flags: WRITING.flags,
    keys: [keyAt(1, "RW", "update"), keysCountedAt(2, "RO", "access")],
    summary: "Adds the values of t-digests to another one.",
    differences: ["The destination keeps its expiry time. Redis removes it."],
    syntax: "destination:key numkeys:integer source:key ... [COMPRESSION compression:integer] [OVERRIDE]",
    execute: merge,
  },
  ...(["min", "max"] as const).map(
    (end): CollectionRow => ({
      name: `tdigest.${end}`,
      arity: 2,
      ...READING,
      summary: `Returns the ${end === "min" ? "lowest" : "highest"} value of a t-digest.`,
      syntax: "key",
      execute: (transaction, args, reply) => {
        const digest = open(transaction, args[1]!);
        reply.double(digest.weight > 0 ? digest.state[end] : Number.NaN);
      },
    }),
  ),
  {
    name: "tdigest.quantile",
    arity: -3,
    ...READING,
    summary: "Estimates for each share the value below which that share of a t-digest lies.",
    syntax: "key quantile:double ...",
    execute: asking(
      (argument) => {
        const share = parseNumber(argument, "quantile");
        return share >= 0 && share <= 1 ? share : refuse("quantile should be in [0,1]");
      },
      (distribution, share, reply) => reply.double(distribution.quantile(share)),
    ),
  },
  {
    name: "tdigest.cdf",
    arity: -3,
    ...READING,
    summary: "Estimates for each value the share of a t-digest that lies below it.",
    syntax: "key value:double ...",
    execute: asking(
      (argument) => parseNumber(argument, "cdf"),
      (distribution, value, reply) => reply.double(distribution.shareBelow(value)),
    ),
  },
  ...[false, true].flatMap((isReverse): CollectionRow[] => [
    {
      name: isReverse ? "tdigest.revrank" : "tdigest.rank",
      arity: -3,
      ...READING,
      summary: `Estimates for each value how many values of a t-digest are ${isReverse ? "higher" : "lower"}.`,
      syntax: "key value:double ...",
      execute: asking(
        (argument) => parseNumber(argument, "value"),
        (distribution, value, reply) => reply.integer(rankOf(distribution, value, isReverse)),
      ),
    },
    {
      name: isReverse ? "tdigest.byrevrank" : "tdigest.byrank",
      arity: -3,
      ...READING,
      summary: `Estimates the values of a t-digest at ranks that count from its ${isReverse ? "highest" : "lowest"} value.`,
      syntax: "key rank:integer ...",
      execute: asking(
        (argument) => {
          const rank = parseCount(argument) ?? refuse("error parsing rank");
          return rank >= 0 ? rank : refuse("rank needs to be non negative");
        },
        (distribution, rank, reply) => reply.double(valueAt(distribution, rank, isReverse)),
      ),
    },
  ]),
  {
    name: "tdigest.trimmed_mean",
    arity: 4,
    ...READING,
    flags: ["readonly"],
    summary: "Estimates the mean of the values of a t-digest between two quantiles.",
    syntax: "key low_cut_quantile:double high_cut_quantile:double",
    execute: (transaction, args, reply) => {
      const digest = open(transaction, args[1]!);
      const [low, high] = [
        parseNumber(args[2]!, "low_cut_percentile"),
        parseNumber(args[3]!, "high_cut_percentile"),
      ];
      if (Math.min(low, high) < 0 || Math.max(low, high) > 1)
        refuse("low_cut_percentile and high_cut_percentile should be in [0,1]");
      if (low >= high) refuse("low_cut_percentile should be lower than high_cut_percentile");
      reply.double(digest.distribution().trimmedMean(low, high));
    },
  },
  {
    name: "tdigest.info",
    arity: 2,
    ...READING,
    summary: "Returns the compression, size and number of values of a t-digest.",
    differences: [
      "Reads do not change a digest here, so it may have more unmerged nodes and fewer compressions than in Redis.",
      "`Memory usage` is the memory that Redis would need. `MEMORY USAGE` returns the stored size.",
    ],
    syntax: "key",
    execute: (transaction, args, reply) => {
      const { state, weight } = open(transaction, args[1]!);
      const capacity = capacityOf(state.compression);
      writeFigures(reply, {
        Compression: state.compression,
        Capacity: capacity,
        "Merged nodes": state.merged,
        "Unmerged nodes": state.unmerged,
        "Merged weight": state.mergedWeight,
        "Unmerged weight": state.unmergedWeight,
        Observations: weight,
        "Total compressions": state.compressions,
        "Memory usage": OVERHEAD_BYTES + CENTROID_BYTES * capacity,
      });
    },
  },
];

export const T_DIGEST_COMMANDS = collectionCommands("tdigest", "tdigest", ROWS);

function refuse(reason: string): never {
  return fail(`ERR T-Digest: ${reason}`);
}

function open(transaction: Transaction, key: Uint8Array): TDigest {
  return TDigest.open(transaction, key) ?? refuse("key does not exist");
}

function parseNumber(argument: Uint8Array, name: string): number {
  return parseDouble(argument) ?? refuse(`error parsing ${name}`);
}

function parseCompression(argument: Uint8Array): number {
  const compression = parseCount(argument) ?? refuse("error parsing compression parameter");
  return compression > 0 ? compression : refuse("compression parameter needs to be a positive integer");
}

function asking(
  parse: (argument: Uint8Array) => number,
  answer: (distribution: Distribution, value: number, reply: Reply) => void,
): Execute {
  return function* (transaction, args, reply): Resumable {
    const digest = open(transaction, args[1]!);
    const values = args.slice(2).map(parse);
    const distribution = digest.distribution();
    reply.arrayHeader(values.length);
    for (const value of values) yield answer(distribution, value, reply);
  };
}

/** -1 for a value beyond the end from which the ranks count, and -2 if the digest is empty. */
function rankOf(distribution: Distribution, value: number, isReverse: boolean): number {
  const { min, max, total } = distribution;
  if (total === 0) return -2;
  if (value < min || value > max) return value < min === isReverse ? total : -1;
  const below = distribution.shareBelow(value) * total;
  return isReverse ? total - Math.round(below) : Math.max(0, Math.ceil(below - 0.5));
}

function valueAt(distribution: Distribution, rank: number, isReverse: boolean): number {
  const { min, max, total } = distribution;
  if (total === 0) return Number.NaN;
  if (rank === 0) return isReverse ? max : min;
  if (rank >= total) return isReverse ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  return distribution.quantile((isReverse ? total - rank - 1 : rank) / total);
}

function merge(transaction: Transaction, args: Arguments, reply: Reply): void {
  const destination = TDigest.open(transaction, args[1]!);
  const count = parseCount(args[2]!) ?? refuse("error parsing numkeys");
  if (count <= 0) refuse("numkeys needs to be a positive integer");
  if (count > args.length - 3) fail(wrongArity("tdigest.merge"));
  const options = args.slice(3 + count).map(optionName);
  const at = options.indexOf("COMPRESSION");
  const given =
    at < 0 ? undefined : parseCompression(args[4 + count + at] ?? fail(wrongArity("tdigest.merge")));
  const kept = options.includes("OVERRIDE") ? undefined : destination;
  if (options.length > 0 && at < 0 && !options.includes("OVERRIDE")) refuse("wrong keyword");
  const sources = args.slice(3, 3 + count).map((key) => open(transaction, key));
  const compression =
    given ??
    kept?.state.compression ??
    sources.reduce((most, { state }) => Math.max(most, state.compression), 0);
  if (compression > COMPRESSION_MAX) refuse("allocation of destination digest failed");
  if (kept !== undefined) sources.unshift(kept);
  if (sources.reduce((sum, { weight }) => sum + weight, 0) > WEIGHT_MAX) refuse("overflow detected");
  const merged = TDigest.create(transaction, args[1]!, compression, destination?.deadline);
  for (const source of sources) {
    const { centroids, min, max } = source.distribution();
    merged.compress();
    merged.add(centroids);
    merged.widen(min, max);
  }
  merged.save("tdigest.merge");
  reply.simple("OK");
}
