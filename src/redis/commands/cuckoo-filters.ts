/** The commands of cuckoo filters, with the replies and error texts of RedisBloom 8.8. */
import {
  BUCKET_SIZE_MAX,
  CUCKOO_HEADER_BYTES,
  CuckooFilter,
  type CuckooHeader,
  DEFAULT_CUCKOO,
  decodeCuckoo,
  EXPANSION_MAX,
  type Insertion,
  MOVES_MAX,
  sectionsOfCuckoo,
} from "../../data/sketches/cuckoo.ts";
import type { Transaction } from "../../data/transaction.ts";
import { type Arguments, optionName, parseCount } from "../arguments.ts";
import type { Execute, Resumable } from "../command.ts";
import { wrongArity } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import { endOf, isInSection } from "../rdb/array-chunks.ts";
import { HEADER_ITERATOR } from "../rdb/value.ts";
import { type Reply, writeValue } from "../reply.ts";
import { NOT_FOUND } from "./chunks.ts";
import { type CollectionRow, collectionCommands, integerFrom } from "./collection-parts.ts";
import {
  CREATING,
  fail,
  IN_BATCHES,
  ignoringWrongType,
  READING,
  WRITING,
  writeFigures,
} from "./module-parts.ts";

type Settings = Pick<CuckooHeader, "bucketSize" | "moves" | "expansion">;

const DEFAULT_CAPACITY = 1024;
const CAPACITY_MAX = 2 ** 30;
/** A filter with this many subfilters takes no further command that adds items. */
const EXPANSIONS_MAX = 32;
/** The sizes of Redis' structures, which CF.INFO adds to the bytes of the subfilters. */
const FILTER_OVERHEAD_BYTES = 40;
const SUBFILTER_OVERHEAD_BYTES = 16;
const EXISTS = "ERR item exists";
const BAD_POSITION = "Invalid position";
const ADD_ERRORS: Partial<Record<Insertion | "present", string>> = {
  full: "Filter is full",
  cannotGrow: "ERR Insufficient memory",
};

const ONE_ITEM = {
  arity: 3,
  elements: () => [2, 1],
  syntax: "key item",
} as const satisfies Partial<CollectionRow>;
const UPDATING = { flags: ["write", "fast"], keys: [keyAt(1, "RW", "delete")] } as const;
const INSERTING = {
  arity: -4,
  elements: (args: Arguments) => [
    args.findIndex((word, at) => at > 1 && optionName(word) === "ITEMS") + 1,
    1,
  ],
  ...WRITING,
  syntax: "key [CAPACITY capacity:integer] [NOCREATE] ITEMS item ...",
  howToDivide: IN_BATCHES,
} as const satisfies Partial<CollectionRow>;

const ROWS: readonly CollectionRow[] = [
  {
    name: "cf.reserve",
    arity: -3,
    ...CREATING,
    summary: "Creates an empty cuckoo filter with a capacity.",
    syntax:
      "key capacity:integer [BUCKETSIZE bucketsize:integer] [MAXITERATIONS maxiterations:integer] [EXPANSION expansion:integer]",
    execute: reserve,
  },
  {
    name: "cf.add",
    ...ONE_ITEM,
    ...WRITING,
    summary: "Adds an item to a cuckoo filter, even if it is present.",
    execute: adding(false),
  },
  {
    name: "cf.addnx",
    ...ONE_ITEM,
    ...WRITING,
    summary: "Adds an item to a cuckoo filter unless it seems present, and returns whether it was added.",
    execute: adding(true),
  },
  {
    name: "cf.insert",
    ...INSERTING,
    summary: "Adds items to a cuckoo filter, and creates a missing one with the given capacity.",
    execute: inserting(false),
  },
  {
    name: "cf.insertnx",
    ...INSERTING,
    summary: "Like CF.INSERT, but leaves out the items that seem present.",
    execute: inserting(true),
  },
  {
    name: "cf.exists",
    ...ONE_ITEM,
    ...READING,
    summary: "Returns whether an item may be in a cuckoo filter.",
    execute: (transaction, args, reply) =>
      reply.boolean(openAnyType(transaction, args)?.has(args[2]!) ?? false),
  },
  {
    name: "cf.mexists",
    arity: -3,
    elements: () => [2, 1],
    ...READING,
    summary: "Returns for each item whether it may be in a cuckoo filter.",
    syntax: "key item ...",
    *execute(transaction, args, reply): Resumable {
      const filter = openAnyType(transaction, args);
      reply.arrayHeader(args.length - 2);
      for (let i = 2; i < args.length; i++) yield reply.boolean(filter?.has(args[i]!) ?? false);
    },
  },
  {
    name: "cf.count",
    ...ONE_ITEM,
    ...READING,
    summary: "Returns how often an item may be in a cuckoo filter.",
    execute: (transaction, args, reply) =>
      reply.integer(openAnyType(transaction, args)?.countOf(args[2]!) ?? 0),
  },
  {
    name: "cf.del",
    ...ONE_ITEM,
    ...UPDATING,
    summary: "Deletes one occurrence of an item from a cuckoo filter, and returns whether it was found.",
    differences: [
      "The command compacts only a filter with at most 10,000 items. Use `CF.COMPACT` for a larger one.",
    ],
    execute: (transaction, args, reply) => {
      const filter = openAnyType(transaction, args) ?? fail("Not found");
      const isFound = filter.delete(args[2]!);
      if (isFound) filter.save("cf.del");
      reply.boolean(isFound);
    },
  },
  {
    name: "cf.compact",
    arity: 2,
    ...UPDATING,
    flags: ["write"],
    summary: "Moves the items of a cuckoo filter into its earlier subfilters, and drops the empty ones.",
    differences: ["The command counts as a write. Redis lists it as a read, although it changes the filter."],
    syntax: "key",
    execute: (transaction, args, reply) => {
      const filter = openAnyType(transaction, args) ?? fail("Cuckoo filter was not found");
      filter.compact(true);
      filter.save("cf.compact");
      reply.simple("OK");
    },
  },
  {
    name: "cf.info",
    arity: 2,
    ...READING,
    summary: "Returns the parameters, size and number of items of a cuckoo filter.",
    differences: ["`Size` is the memory that Redis would need. `MEMORY USAGE` returns the stored size."],
    syntax: "key",
    execute: (transaction, args, reply) => {
      const { settings } = open(transaction, args);
      const overheadBytes = FILTER_OVERHEAD_BYTES + SUBFILTER_OVERHEAD_BYTES * settings.subfilters;
      writeFigures(reply, {
        Size: overheadBytes + endOf(sectionsOfCuckoo(settings)),
        "Number of buckets": settings.buckets,
        "Number of filters": settings.subfilters,
        "Number of items inserted": settings.items,
        "Number of items deleted": settings.deletions,
        "Bucket size": settings.bucketSize,
        "Expansion rate": settings.expansion,
        "Max iterations": settings.moves,
      });
    },
  },
  {
    name: "cf.debug",
    arity: 2,
    ...READING,
    summary: "Describes a cuckoo filter in one line.",
    syntax: "key",
    execute: (transaction, args, reply) => {
      const { bucketSize, buckets, items, deletions, subfilters, moves, expansion } = open(
        transaction,
        args,
      ).settings;
      reply.text(
        `bktsize:${bucketSize} buckets:${buckets} items:${items} deletes:${deletions} filters:${subfilters}` +
          ` max_iterations:${moves} expansion:${expansion}`,
      );
    },
  },
  {
    name: "cf.scandump",
    arity: 3,
    ...READING,
    summary: "Returns the next chunk of a cuckoo filter for CF.LOADCHUNK.",
    differences: [
      "A chunk has at most 1 MiB instead of 16 MiB. In a subfilter above 1 MiB, long runs of zeros are skipped.",
    ],
    syntax: "key iterator:integer",
    execute: scanDump,
  },
  {
    name: "cf.loadchunk",
    arity: 4,
    ...WRITING,
    keys: [keyAt(1, "RW", "update")],
    summary: "Restores a chunk of a cuckoo filter that CF.SCANDUMP returned.",
    differences: [
      "A chunk may have at most 8 MiB, so [divide a larger one](bloom-filters.md#copying-a-filter).",
    ],
    syntax: "key iterator:integer data",
    execute: loadChunk,
  },
];

export const CUCKOO_COMMANDS = collectionCommands("cuckoo", "cuckoo", ROWS);

function open(transaction: Transaction, args: Arguments): CuckooFilter {
  return CuckooFilter.open(transaction, args[1]!) ?? fail(NOT_FOUND);
}

function openAnyType(transaction: Transaction, args: Arguments): CuckooFilter | undefined {
  return ignoringWrongType(() => CuckooFilter.open(transaction, args[1]!));
}

function create(
  transaction: Transaction,
  key: Uint8Array,
  capacity: number,
  settings: Settings,
): CuckooFilter {
  const roundUp = (value: number): number => 2 ** Math.ceil(Math.log2(value));
  const buckets = roundUp(Math.floor(capacity / settings.bucketSize));
  const sizes = { buckets, expansion: roundUp(settings.expansion), items: 0, deletions: 0, subfilters: 1 };
  return CuckooFilter.create(transaction, key, { ...settings, ...sizes });
}

/** As in Redis, the options may have any order, and other words are ignored. */
function reserve(transaction: Transaction, args: Arguments, reply: Reply): void {
  if (args.length % 2 === 0) fail(wrongArity("cf.reserve"));
  const capacity = parseCount(args[2]!) ?? fail("Bad capacity");
  const option = (name: string, min: number, max: number): number | undefined => {
    const at = args.findIndex((word, index) => index > 2 && optionName(word) === name);
    if (at < 0) return undefined;
    const value = (args[at + 1] && parseCount(args[at + 1]!)) ?? fail(`Couldn't parse ${name}`);
    return value >= min && value <= max
      ? value
      : fail(`${name}: value must be in the range [${min}, ${max}]`);
  };
  const settings = {
    moves: option("MAXITERATIONS", 1, MOVES_MAX) ?? DEFAULT_CUCKOO.moves,
    bucketSize: option("BUCKETSIZE", 1, BUCKET_SIZE_MAX) ?? DEFAULT_CUCKOO.bucketSize,
    expansion: option("EXPANSION", 0, EXPANSION_MAX) ?? DEFAULT_CUCKOO.expansion,
  };
  if (capacity < 2 * settings.bucketSize || capacity > CAPACITY_MAX)
    fail(`Capacity must be in the range [2 * BUCKETSIZE, ${CAPACITY_MAX}]`);
  if (CuckooFilter.open(transaction, args[1]!) !== undefined) fail(EXISTS);
  create(transaction, args[1]!, capacity, settings).save("cf.reserve");
  reply.simple("OK");
}

/** `capacity`: for a missing filter. `undefined`: the filter must exist. */
function addItems(
  transaction: Transaction,
  [, key, ...items]: Arguments,
  capacity: number | undefined,
  isUnique: boolean,
): (Insertion | "present")[] {
  const filter =
    CuckooFilter.open(transaction, key!) ??
    create(transaction, key!, capacity ?? fail(NOT_FOUND), DEFAULT_CUCKOO);
  if (filter.settings.subfilters >= EXPANSIONS_MAX) fail("Maximum expansions reached");
  const results = items.map((item) => (isUnique && filter.has(item) ? "present" : filter.add(item)));
  if (results.includes("added")) filter.save("cf.add");
  return results;
}

function adding(isUnique: boolean): Execute {
  return (transaction, args, reply) => {
    const [result] = addItems(transaction, args, DEFAULT_CAPACITY, isUnique);
    const error = ADD_ERRORS[result!];
    if (error !== undefined) fail(error);
    reply.boolean(result === "added");
  };
}

/** As in Redis, the first letter of an option identifies it. */
function inserting(isUnique: boolean): Execute {
  const arityError = wrongArity(isUnique ? "cf.insertnx" : "cf.insert");
  return (transaction, args, reply) => {
    let [at, capacity, mayCreate] = [2, DEFAULT_CAPACITY, true];
    const next = (): Uint8Array => args[at++] ?? fail(arityError);
    for (let letter = optionName(next())[0]; letter !== "I"; letter = optionName(next())[0]) {
      if (letter === "N") mayCreate = false;
      else if (letter === "C") capacity = parseCount(next()) ?? fail("Bad capacity");
      else fail("Unknown argument received");
      if (capacity < 2 * DEFAULT_CUCKOO.bucketSize || capacity > CAPACITY_MAX)
        fail(`Capacity must be in the range [cf-bucket-size * 2, ${CAPACITY_MAX}]`);
    }
    if (at === args.length) fail(arityError);
    const results = addItems(
      transaction,
      args.toSpliced(2, at - 2),
      mayCreate ? capacity : undefined,
      isUnique,
    );
    reply.arrayHeader(results.length);
    for (const result of results)
      if (reply.protocolVersion === 3 && !isUnique) reply.boolean(result === "added");
      else reply.integer(result === "added" ? 1 : result === "present" ? 0 : -1);
  };
}

/** As in Redis, a filter without items has no chunks, not even a header. */
function scanDump(transaction: Transaction, args: Arguments, reply: Reply): void {
  const iterator = integerFrom(0, args[2]!, BAD_POSITION);
  const filter = open(transaction, args);
  const { settings } = filter;
  const read = (): { readonly data: Uint8Array; readonly end: number } | undefined =>
    iterator === 0
      ? { data: filter.header(), end: 0 }
      : filter.bits.readChunk(sectionsOfCuckoo(settings), iterator - 1);
  const chunk = settings.items === 0 ? undefined : read();
  reply.arrayHeader(2);
  reply.integer(chunk === undefined ? 0 : chunk.end + 1);
  writeValue(reply, chunk?.data);
}

function loadChunk(transaction: Transaction, args: Arguments, reply: Reply): void {
  const iterator = parseCount(args[2]!) || fail(BAD_POSITION);
  const data = args[3]!;
  if (iterator === HEADER_ITERATOR) {
    if (CuckooFilter.open(transaction, args[1]!) !== undefined) fail(EXISTS);
    if (data.length !== CUCKOO_HEADER_BYTES) fail("Invalid header");
    const header = decodeCuckoo(data) ?? fail("Couldn't create filter!");
    CuckooFilter.create(transaction, args[1]!, header).save("cf.loadchunk");
  } else {
    const filter = open(transaction, args);
    const start = iterator - 1 - data.length;
    if (!isInSection(sectionsOfCuckoo(filter.settings), start, data.length)) fail("Couldn't load chunk!");
    filter.bits.write(start, data);
    filter.save("cf.loadchunk");
  }
  reply.simple("OK");
}
