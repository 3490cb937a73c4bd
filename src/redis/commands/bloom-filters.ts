/** The commands of Bloom filters, with the replies and error texts of RedisBloom 8.8. */
import { type AddResult, BloomFilter } from "../../data/bloom/filter.ts";
import {
  bytesOf,
  DEFAULT_SETTINGS,
  decodeLayout,
  encodeLayout,
  type FilterSettings,
  newLayout,
  OPTION,
  totalOf,
} from "../../data/bloom/layout.ts";
import type { Transaction } from "../../data/transaction.ts";
import { formatNumber } from "../../lib/format-number.ts";
import { type Arguments, optionName, parseCount, parseDouble } from "../arguments.ts";
import type { Execute, Resumable } from "../command.ts";
import type { Environment } from "../environment.ts";
import { CommandError, wrongArity } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { NOT_FOUND } from "./chunks.ts";
import { type CollectionRow, collectionCommands } from "./collection-parts.ts";
import { CREATING, fail, IN_BATCHES, ignoringWrongType, READING, WRITING } from "./module-parts.ts";

const CAPACITY_MAX = 2 ** 30;
const EXPANSION_MAX = 32_768;
/** A higher error rate is lowered to this one. */
const ERROR_RATE_CAP = 0.25;
/** The sizes of Redis' structures, which BF.INFO adds to the bytes of the subfilters. */
const FILTER_OVERHEAD_BYTES = 32;
const SUBFILTER_OVERHEAD_BYTES = 64;

const BAD_DATA = "ERR received bad data";
const ADD_ERRORS: Partial<Record<AddResult, string>> = {
  full: "ERR non scaling filter is full",
  cannotGrow: "ERR problem inserting into filter",
};

const ROWS: readonly CollectionRow[] = [
  {
    name: "bf.reserve",
    arity: -4,
    ...CREATING,
    summary: "Creates an empty Bloom filter with an error rate and a capacity.",
    differences: [
      "The filter takes space only as items are added, so a size limit may refuse a later `BF.ADD`.",
      "A key may be named `NONSCALING` or `EXPANSION`. Redis 8.8 also takes such a key for the option.",
    ],
    syntax: "key error_rate:double capacity:integer [EXPANSION expansion:integer] [NONSCALING]",
    execute: (transaction, args, reply) => {
      const settings = parseReserve(args);
      if (BloomFilter.open(transaction, args[1]!) !== undefined) throw new CommandError("ERR item exists");
      create(transaction, args[1]!, settings).save("bf.reserve");
      reply.simple("OK");
    },
  },
  {
    name: "bf.add",
    arity: 3,
    elements: () => [2, 1],
    ...WRITING,
    summary: "Adds an item to a Bloom filter, and returns whether it is new.",
    syntax: "key item",
    execute: (transaction, args, reply, environment) => {
      const [result] = addItems(transaction, args, { first: 2, settings: DEFAULT_SETTINGS }, environment);
      const error = ADD_ERRORS[result!];
      if (error !== undefined) throw new CommandError(error);
      reply.boolean(result === "added");
    },
  },
  {
    name: "bf.madd",
    arity: -3,
    elements: () => [2, 1],
    ...WRITING,
    summary: "Adds items to a Bloom filter, and returns for each whether it is new.",
    syntax: "key item ...",
    howToDivide: IN_BATCHES,
    execute: inserting(() => ({ first: 2, settings: DEFAULT_SETTINGS })),
  },
  {
    name: "bf.insert",
    arity: -4,
    elements: (args) => [args.findIndex((word, at) => at > 1 && optionName(word) === "ITEMS") + 1, 1],
    ...WRITING,
    summary: "Adds items to a Bloom filter, and creates a missing one with the given settings.",
    syntax:
      "key [CAPACITY capacity:integer] [ERROR error:double] [EXPANSION expansion:integer] [NOCREATE] [NONSCALING] ITEMS item ...",
    howToDivide: IN_BATCHES,
    execute: inserting(parseInsert),
  },
  {
    name: "bf.exists",
    arity: 3,
    elements: () => [2, 1],
    ...READING,
    summary: "Returns whether an item may be in a Bloom filter.",
    syntax: "key item",
    execute: (transaction, args, reply) =>
      reply.boolean(openAnyType(transaction, args[1]!)?.has(args[2]!) ?? false),
  },
  {
    name: "bf.mexists",
    arity: -3,
    elements: () => [2, 1],
    ...READING,
    summary: "Returns for each item whether it may be in a Bloom filter.",
    syntax: "key item ...",
    *execute(transaction, args, reply): Resumable {
      const filter = openAnyType(transaction, args[1]!);
      reply.arrayHeader(args.length - 2);
      for (let i = 2; i < args.length; i++) yield reply.boolean(filter?.has(args[i]!) ?? false);
    },
  },
  {
    name: "bf.card",
    arity: 2,
    ...READING,
    summary: "Returns the number of items that a Bloom filter has accepted as new.",
    syntax: "key",
    execute: (transaction, args, reply) => {
      const filter = BloomFilter.open(transaction, args[1]!);
      reply.integer(filter === undefined ? 0 : totalOf(filter.layout, "items"));
    },
  },
  {
    name: "bf.info",
    arity: -2,
    ...READING,
    summary: "Returns the capacity, size and number of items of a Bloom filter.",
    differences: ["`SIZE` is the memory that Redis would need. `MEMORY USAGE` returns the stored size."],
    syntax: "key [CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION]",
    execute: info,
  },
  {
    name: "bf.debug",
    arity: 2,
    ...READING,
    summary: "Describes each subfilter of a Bloom filter.",
    syntax: "key",
    execute: (transaction, args, reply) => {
      const { layout } = openExisting(transaction, args[1]!);
      const width = layout.options & OPTION.wideHash ? 64 : 32;
      reply.arrayHeader(1 + layout.subfilters.length);
      reply.text(`size:${totalOf(layout, "items")}`);
      for (const { bytes, hashes, capacity, items, errorRate } of layout.subfilters) {
        reply.text(
          `bytes:${bytes} bits:${8 * bytes} hashes:${hashes} hashwidth:${width} capacity:${capacity}` +
            ` size:${items} ratio:${formatNumber(errorRate, 6)}`,
        );
      }
    },
  },
  {
    name: "bf.scandump",
    arity: 3,
    ...READING,
    summary: "Returns the next chunk of a Bloom filter for BF.LOADCHUNK.",
    differences: [
      "A chunk has at most 1 MiB instead of 16 MiB. In a subfilter above 1 MiB, long runs of zeros are skipped.",
    ],
    syntax: "key iterator:integer",
    execute: scanDump,
  },
  {
    name: "bf.loadchunk",
    arity: 4,
    ...WRITING,
    keys: [keyAt(1, "RW", "update")],
    summary: "Restores a chunk of a Bloom filter that BF.SCANDUMP returned.",
    differences: [
      "A chunk may have at most 8 MiB, so [divide a larger one](bloom-filters.md#copying-a-filter).",
    ],
    syntax: "key iterator:integer data",
    execute: loadChunk,
  },
];

export const BLOOM_COMMANDS = collectionCommands("bloom", "bloom", ROWS);

function create(transaction: Transaction, key: Uint8Array, settings: FilterSettings): BloomFilter {
  const layout = newLayout(settings);
  if (layout === undefined) throw new CommandError("ERR could not create filter");
  return BloomFilter.create(transaction, key, layout);
}

function openExisting(transaction: Transaction, key: Uint8Array): BloomFilter {
  const filter = BloomFilter.open(transaction, key);
  if (filter === undefined) throw new CommandError(NOT_FOUND);
  return filter;
}

function openAnyType(transaction: Transaction, key: Uint8Array): BloomFilter | undefined {
  return ignoringWrongType(() => BloomFilter.open(transaction, key));
}

interface Insertion {
  /** The index of the first item among the arguments. */
  readonly first: number;
  /** For a missing filter. `undefined`: the filter must exist. */
  readonly settings: FilterSettings | undefined;
}

function inserting(parse: (args: Arguments) => Insertion): Execute {
  return (transaction, args, reply, environment) => {
    const results = addItems(transaction, args, parse(args), environment);
    reply.arrayHeader(results.length);
    for (const result of results) {
      const error = ADD_ERRORS[result];
      if (error === undefined) reply.boolean(result === "added");
      else reply.error(error);
    }
  };
}

/** Returns a result for each item, up to the first one that finds the filter full. */
function addItems(
  transaction: Transaction,
  args: Arguments,
  { first, settings }: Insertion,
  environment: Environment,
): AddResult[] {
  const key = args[1]!;
  const filter =
    settings === undefined
      ? openExisting(transaction, key)
      : (BloomFilter.open(transaction, key) ?? create(transaction, key, settings));
  const results: AddResult[] = [];
  for (let i = first; i < args.length && results.at(-1) !== "full"; i++) results.push(filter.add(args[i]!));
  if (results.includes("added")) filter.save("bf.add");
  // Redis also replicates a command whose items it refused, and an error would stop the import.
  return environment.isImport ? results.map((result) => (result === "added" ? result : "present")) : results;
}

/** As in Redis, the options may have any order, and other words are ignored. */
function parseReserve(args: Arguments): FilterSettings {
  if (args.length > 7) throw new CommandError(wrongArity("bf.reserve"));
  const errorRate = parseErrorRate(
    args[2]!,
    "ERR bad error rate",
    "ERR error rate must be in the range (0.000000, 1.000000)",
  );
  const capacity = parseCapacity(
    args[3]!,
    "ERR bad capacity",
    `ERR capacity must be in the range [1, ${CAPACITY_MAX}]`,
  );
  const options = args.slice(4).map(optionName);
  const isScaling = !options.includes("NONSCALING");
  if (!options.includes("EXPANSION")) return { ...DEFAULT_SETTINGS, errorRate, capacity, isScaling };
  const argument = args[5 + options.indexOf("EXPANSION")] ?? fail("ERR no expansion");
  const expansion = parseCount(argument) ?? fail("ERR bad expansion");
  if (expansion !== 0 && !isScaling) fail("Nonscaling filters cannot expand");
  if (expansion < 0 || expansion > EXPANSION_MAX)
    fail(`ERR expansion must be in the range [0, ${EXPANSION_MAX}]`);
  return { errorRate, capacity, expansion, isScaling: expansion !== 0 };
}

/** As in Redis, the first letters of an option identify it. */
function parseInsert(args: Arguments): Insertion {
  let { capacity, errorRate, expansion, isScaling } = DEFAULT_SETTINGS;
  let mayCreate = true;
  let at = 2;
  const next = (): Uint8Array => args[at++] ?? fail(wrongArity("bf.insert"));
  for (let option = optionName(next()); option[0] !== "I"; option = optionName(next())) {
    if (option.startsWith("ER")) errorRate = parseErrorRate(next(), "Bad error rate");
    else if (option[0] === "C") capacity = parseCapacity(next(), "Bad capacity");
    else if (option[0] === "N" && option[2] === "C") mayCreate = false;
    else if (option[0] === "N") isScaling = false;
    else if (option[0] === "E") {
      expansion = parseCount(next()) ?? -1;
      if (expansion < 0 || expansion > EXPANSION_MAX) fail("Bad expansion");
    } else fail("Unknown argument received");
  }
  if (at === args.length) fail(wrongArity("bf.insert"));
  isScaling &&= expansion !== 0;
  return { first: at, settings: mayCreate ? { capacity, errorRate, expansion, isScaling } : undefined };
}

function parseErrorRate(argument: Uint8Array, invalid: string, outOfRange = invalid): number {
  const rate = parseDouble(argument) ?? fail(invalid);
  return rate > 0 && rate < 1 ? Math.min(rate, ERROR_RATE_CAP) : fail(outOfRange);
}

function parseCapacity(argument: Uint8Array, invalid: string, outOfRange = invalid): number {
  const capacity = parseCount(argument) ?? fail(invalid);
  return capacity >= 1 && capacity <= CAPACITY_MAX ? capacity : fail(outOfRange);
}

function info(transaction: Transaction, args: Arguments, reply: Reply): void {
  if (args.length > 3) fail(wrongArity("bf.info"));
  const { layout } = openExisting(transaction, args[1]!);
  const { length } = layout.subfilters;
  const wanted = args[2] && optionName(args[2]);
  const facts = (
    [
      ["CAPACITY", "Capacity", totalOf(layout, "capacity")],
      ["SIZE", "Size", FILTER_OVERHEAD_BYTES + SUBFILTER_OVERHEAD_BYTES * length + bytesOf(layout)],
      ["FILTERS", "Number of filters", length],
      ["ITEMS", "Number of items inserted", totalOf(layout, "items")],
      ["EXPANSION", "Expansion rate", layout.options & OPTION.nonScaling ? undefined : layout.expansion],
    ] as const
  ).filter(([option]) => wanted === undefined || option === wanted);
  if (facts.length === 0) fail("Invalid information value");
  const hasLabels = wanted === undefined || reply.protocolVersion === 3;
  if (hasLabels) reply.mapHeader(facts.length);
  else reply.arrayHeader(1);
  for (const [, label, value] of facts) {
    if (hasLabels) reply.simple(label);
    if (value === undefined) reply.nullBulk();
    else reply.integer(value);
  }
}

/** The iterator 0 asks for the header. Any later iterator is 1 plus the offset of the next byte. */
function scanDump(transaction: Transaction, args: Arguments, reply: Reply): void {
  const filter = openExisting(transaction, args[1]!);
  const iterator = parseCount(args[2]!) ?? fail("Second argument must be numeric");
  const header = iterator === 0 ? { data: encodeLayout(filter.layout), end: 0 } : undefined;
  const chunk = iterator > 0 ? filter.bits.readChunk(filter.layout.subfilters, iterator - 1) : header;
  reply.arrayHeader(2);
  reply.integer(chunk === undefined ? 0 : chunk.end + 1);
  reply.bulk(chunk?.data ?? new Uint8Array(0));
}

function loadChunk(transaction: Transaction, args: Arguments, reply: Reply): void {
  const iterator = parseCount(args[2]!) ?? fail("ERR Second argument must be numeric");
  const data = args[3]!;
  let filter = BloomFilter.open(transaction, args[1]!);
  if (filter === undefined) {
    if (iterator !== 1) fail(NOT_FOUND);
    filter = BloomFilter.create(transaction, args[1]!, decodeLayout(data) ?? fail(BAD_DATA));
  } else {
    if (iterator <= 0 || iterator < data.length) fail(BAD_DATA);
    const offset = iterator - 1 - data.length;
    const subfilter =
      filter.layout.subfilters.find(({ start, bytes }) => offset >= start && offset < start + bytes) ??
      fail("ERR invalid offset - no link found");
    if (offset + data.length > subfilter.start + subfilter.bytes)
      fail("ERR invalid chunk - Too big for current filter");
    filter.bits.write(offset, data);
  }
  filter.save("bf.loadchunk");
  reply.simple("OK");
}
