/** The commands of vector sets, with the replies and error texts of Redis 8.8. */
import type { EventName } from "../../data/events.ts";
import type { Transaction } from "../../data/transaction.ts";
import {
  DEFAULT_LINKS,
  type Element,
  excessOf,
  LINKS_MAX,
  LINKS_MIN,
  type Settings,
  VectorSet,
} from "../../data/vector-sets/vector-set.ts";
import {
  CODES_AT,
  floatAt,
  NORM_AT,
  type Quantization,
  RANGE_AT,
  valuesOf,
} from "../../data/vector-sets/vectors.ts";
import { type Arguments, optionName, parseCount } from "../arguments.ts";
import type { CommandRow, Resumable } from "../command.ts";
import type { Environment } from "../environment.ts";
import { wrongArity } from "../errors.ts";
import { keyAt, NO_KEY } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { parsePickCount, pickedCount, pickRanks, writeLeaves } from "./collection-parts.ts";
import { fail, READING } from "./module-parts.ts";
import {
  BAD_VECTOR,
  EF_MAX,
  optionValue,
  parseVector,
  storedVector,
  wrongDimensions,
} from "./vector-arguments.ts";
import { links, similar, writeAttributes } from "./vector-similarity.ts";

const SLOW_READ = { ...READING, flags: ["readonly"] } as const;
const VECTOR = "FP32 vector | VALUES count:integer value:double ...";
const QUANTIZATION_OPTIONS = new Map<string, Quantization>([
  ["NOQUANT", "f32"],
  ["Q8", "int8"],
  ["BIN", "bin"],
]);

const ROWS: readonly CommandRow[] = [
  {
    name: "vadd",
    arity: -5,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "RW", "access", "update")],
    summary: "Adds an element to a vector set, or replaces its vector.",
    differences: ["`CAS` and `EF` have no effect, and `M` only sets how many elements `VLINKS` returns."],
    syntax: `key [REDUCE dimensions:integer] (${VECTOR}) element [CAS] [NOQUANT | Q8 | BIN] [EF effort:integer] [SETATTR attributes] [M links:integer]`,
    execute: add,
  },
  {
    name: "vrem",
    arity: 3,
    flags: ["write"],
    keys: [keyAt(1, "RW", "access", "update")],
    summary: "Removes an element from a vector set.",
    syntax: "key element",
    execute: (transaction, args, reply) => {
      const set = VectorSet.open(transaction, args[1]!);
      const isRemoved = set?.remove(args[2]!) === true;
      if (isRemoved && set.size === 0) set.collection.discard("vrem");
      else if (isRemoved) set.save("vrem");
      reply.boolean(isRemoved);
    },
  },
  {
    name: "vsetattr",
    arity: 4,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "access", "update")],
    summary: "Sets the JSON attributes of an element of a vector set. An empty string removes them.",
    syntax: "key element attributes",
    execute: (transaction, args, reply) => {
      const set = VectorSet.open(transaction, args[1]!);
      const element = set?.find(args[2]!);
      if (element !== undefined) store(set!, { ...element, attributes: args[3]! }, "vsetattr");
      reply.boolean(element !== undefined);
    },
  },
  {
    name: "vgetattr",
    arity: 3,
    ...READING,
    summary: "Returns the JSON attributes of an element of a vector set.",
    syntax: "key element",
    execute: (transaction, args, reply) =>
      writeAttributes(reply, VectorSet.open(transaction, args[1]!)?.find(args[2]!)?.attributes),
  },
  {
    name: "vsim",
    arity: -4,
    ...SLOW_READ,
    summary: "Returns the elements of a vector set that are most similar to a vector or an element.",
    differences: [
      "`EF`, `FILTER-EF` and `NOTHREAD` have no effect. A filter never makes the search end early.",
    ],
    syntax: `key (ELE element | ${VECTOR}) [WITHSCORES] [WITHATTRIBS] [COUNT count:integer] [EPSILON distance:double] [EF effort:integer] [FILTER expression] [FILTER-EF effort:integer] [TRUTH] [NOTHREAD]`,
    execute: similar,
  },
  {
    name: "vlinks",
    arity: -3,
    ...READING,
    summary: "Returns the neighbors of an element of a vector set.",
    differences: [
      "There is no graph. The reply has one layer, with twice `M` of the nearest elements, and takes as long as `VSIM`.",
    ],
    syntax: "key element [WITHSCORES]",
    execute: links,
  },
  {
    name: "vemb",
    arity: -3,
    ...READING,
    summary: "Returns the vector of an element of a vector set.",
    syntax: "key element [RAW]",
    execute: embedding,
  },
  {
    name: "vismember",
    arity: 3,
    ...SLOW_READ,
    summary: "Returns whether an element is in a vector set.",
    syntax: "key element",
    execute: (transaction, args, reply) =>
      reply.boolean(VectorSet.open(transaction, args[1]!)?.rowOf(args[2]!) !== undefined),
  },
  {
    name: "vcard",
    arity: 2,
    ...READING,
    summary: "Returns the number of elements in a vector set.",
    syntax: "key",
    execute: (transaction, args, reply) => reply.integer(VectorSet.open(transaction, args[1]!)?.size ?? 0),
  },
  {
    name: "vdim",
    arity: 2,
    ...READING,
    summary: "Returns the number of dimensions of a vector set.",
    syntax: "key",
    execute: (transaction, args, reply) =>
      reply.integer(
        VectorSet.open(transaction, args[1]!)?.settings.dimensions ?? fail("ERR key does not exist"),
      ),
  },
  {
    name: "vinfo",
    arity: 2,
    ...READING,
    summary: "Returns the parameters and the size of a vector set.",
    differences: ["`max-level` and `vset-uid` are 0, and `hnsw-max-node-uid` is the number of elements."],
    syntax: "key",
    execute: info,
  },
  {
    name: "vrandmember",
    arity: -2,
    ...SLOW_READ,
    summary: "Returns random elements of a vector set.",
    syntax: "key [count:integer]",
    execute: randomMembers,
  },
  {
    name: "vrange",
    arity: -4,
    ...SLOW_READ,
    summary: "Returns the elements of a vector set in a lexicographical range.",
    syntax: "key start end [count:integer]",
    execute: range,
  },
];

/** As in Redis, the type has no ACL category. */
export const VECTOR_SET_COMMANDS = ROWS.map(
  (row): CommandRow => ({ ...row, group: "vectorset", categories: [] }),
);

function add(transaction: Transaction, args: Arguments, reply: Reply): void {
  const isReduced = optionName(args[2]!) === "REDUCE";
  const { values, end } = parseVector(args, isReduced ? 4 : 2);
  const dimensions = isReduced ? (parseCount(args[3]!) ?? 0) : values.length;
  if (dimensions < 1 || dimensions > values.length) fail(BAD_VECTOR);
  const name = args[end] ?? fail(wrongArity("vadd"));
  let quantization: Quantization = "int8";
  let links = DEFAULT_LINKS;
  let attributes: Uint8Array | undefined;
  for (let at = end + 1; at < args.length; at++) {
    const option = optionName(args[at]!);
    const hasValue = at + 1 < args.length;
    if (QUANTIZATION_OPTIONS.has(option)) quantization = QUANTIZATION_OPTIONS.get(option)!;
    else if (option === "EF" && hasValue) optionValue(option, args[++at]!, 1, EF_MAX);
    else if (option === "M" && hasValue) links = optionValue(option, args[++at]!, LINKS_MIN, LINKS_MAX);
    else if (option === "SETATTR" && hasValue) attributes = args[++at]!;
    else if (option !== "CAS") fail("ERR invalid option after element");
  }
  const wanted = { quantization, links, dimensions, inputDimensions: isReduced ? values.length : 0 };
  const set = VectorSet.open(transaction, args[1]!) ?? VectorSet.create(transaction, args[1]!, wanted);
  expectSettings(set.settings, wanted, values);
  const vector = storedVector(values, set.settings, isReduced);
  attributes ??= set.find(name)?.attributes ?? NO_KEY;
  reply.boolean(store(set, { name, vector, attributes }, "vadd"));
}

function expectSettings(own: Settings, wanted: Settings, values: Float32Array): void {
  if (own.quantization !== wanted.quantization)
    fail("ERR asked quantization mismatch with existing vector set");
  if (own.links !== wanted.links) fail("ERR asked M value mismatch with existing vector set");
  const [isReduced, wantsReduced] = [own.inputDimensions > 0, wanted.inputDimensions > 0];
  if (isReduced ? !wantsReduced || own.dimensions !== wanted.dimensions : own.dimensions !== values.length)
    wrongDimensions(values, own);
  if (wantsReduced && !isReduced) fail("ERR cannot add projection to existing set without projection");
}

/** Returns whether the element is new. */
function store(set: VectorSet, element: Element, event: EventName): boolean {
  const excess = excessOf(element);
  if (excess !== undefined) fail(`ERR ${excess}`);
  const isNew = set.set(element);
  set.save(event);
  return isNew;
}

function* embedding(transaction: Transaction, args: Arguments, reply: Reply): Resumable {
  if (args.slice(3).some((option) => optionName(option) !== "RAW")) fail("ERR invalid option");
  const set = VectorSet.open(transaction, args[1]!);
  const vector = set?.find(args[2]!)?.vector;
  if (set === undefined || vector === undefined) return reply.nullBulk();
  const { quantization, dimensions } = set.settings;
  if (args.length === 3) {
    reply.arrayHeader(dimensions);
    for (const value of valuesOf(vector, set.settings)) yield reply.double(value);
    return;
  }
  reply.arrayHeader(quantization === "int8" ? 4 : 3);
  reply.simple(quantization);
  reply.bulk(vector.subarray(CODES_AT));
  reply.double(floatAt(vector, NORM_AT));
  if (quantization === "int8") reply.double(floatAt(vector, RANGE_AT));
}

function info(transaction: Transaction, args: Arguments, reply: Reply): void {
  const set = VectorSet.open(transaction, args[1]!);
  if (set === undefined) {
    reply.nullArray();
    return;
  }
  const { settings, size, withAttributes } = set;
  const entries = Object.entries({
    "quant-type": settings.quantization,
    "hnsw-m": settings.links,
    "vector-dim": settings.dimensions,
    "projection-input-dim": settings.inputDimensions,
    size,
    "max-level": 0,
    "attributes-count": withAttributes,
    "vset-uid": 0,
    "hnsw-max-node-uid": size,
  });
  reply.mapHeader(entries.length);
  for (const [label, value] of entries) {
    reply.simple(label);
    if (typeof value === "string") reply.simple(value);
    else reply.integer(value);
  }
}

function* randomMembers(
  transaction: Transaction,
  args: Arguments,
  reply: Reply,
  { node }: Environment,
): Resumable {
  if (args.length > 3) fail(wrongArity("vrandmember"));
  const hasCount = args.length === 3;
  if (hasCount && parseCount(args[2]!) === undefined) fail("ERR COUNT value is not an integer");
  const count = hasCount ? parsePickCount(args[2]!) : 1;
  const set = count === 0 ? undefined : VectorSet.open(transaction, args[1]!);
  const size = set?.size ?? 0;
  if (hasCount) reply.arrayHeader(pickedCount(count, size));
  else if (size === 0) reply.nullBulk();
  for (const rank of pickRanks(node.random, count, size)) {
    yield* writeLeaves(set!.names(rank, rank + 1), reply, 1, false);
    yield;
  }
}

function* range(transaction: Transaction, args: Arguments, reply: Reply): Resumable {
  if (args.length > 5) fail(wrongArity("vrange"));
  const count = args.length === 5 ? (parseCount(args[4]!) ?? fail("ERR invalid COUNT value")) : -1;
  const [start, end] = [kindOfBound(args[2]!, "start"), kindOfBound(args[3]!, "end")];
  if (start === "+" || end === "-") fail("ERR '-' can only be used as first argument, '+' only as second");
  const set = VectorSet.open(transaction, args[1]!);
  if (set === undefined) return reply.arrayHeader(0);
  const from = start === "-" ? 0 : set.rankOfName(args[2]!.subarray(1), start === "(");
  const to = end === "+" ? set.size : set.rankOfName(args[3]!.subarray(1), end === "[");
  const length = Math.max(0, Math.min(to - from, count < 0 ? set.size : count));
  reply.arrayHeader(length);
  yield* writeLeaves(set.names(from, from + length), reply, 1, false);
}

/** Returns the first character: `-`, `+`, `[` or `(`. */
function kindOfBound(bound: Uint8Array, which: string): string {
  const kind = String.fromCharCode(bound[0] ?? 0);
  return (bound.length === 1 ? "-+" : "[(").includes(kind) ? kind : fail(`ERR invalid ${which} range format`);
}
