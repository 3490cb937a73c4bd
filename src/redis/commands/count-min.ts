/** The commands of count-min sketches, with the replies and error texts of RedisBloom 8.8. */
import { parseInt64 } from "../../data/integer.ts";
import { COUNTER_MAX, CountMin, isValidCountMin } from "../../data/sketches/count-min.ts";
import type { Transaction } from "../../data/transaction.ts";
import { type Arguments, optionName, parseCount, parseDouble } from "../arguments.ts";
import type { Execute, Resumable } from "../command.ts";
import type { Environment } from "../environment.ts";
import { wrongArity } from "../errors.ts";
import { keyAt, keysCountedAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { type CollectionRow, collectionCommands, integerFrom } from "./collection-parts.ts";
import { CREATING, fail, IN_BATCHES, READING, WRITING, writeFigures } from "./module-parts.ts";

const ROWS: readonly CollectionRow[] = [
  {
    name: "cms.initbydim",
    arity: 4,
    ...CREATING,
    summary: "Creates a count-min sketch with a width and a depth.",
    syntax: "key width:integer depth:integer",
    execute: creating((args) => [
      integerFrom(1, args[2]!, "CMS: invalid width"),
      integerFrom(1, args[3]!, "CMS: invalid depth"),
    ]),
  },
  {
    name: "cms.initbyprob",
    arity: 4,
    ...CREATING,
    summary: "Creates a count-min sketch whose estimates exceed an error only with a given probability.",
    syntax: "key error:double probability:double",
    execute: creating((args) => {
      const error = parseShare(args[2]!, "CMS: invalid overestimation value");
      const probability = parseShare(args[3]!, "CMS: invalid prob value");
      // Redis computes the depth in single precision.
      const log = (value: number): number => Math.fround(Math.log10(Math.fround(value)));
      return [Math.ceil(2 / error), Math.ceil(Math.fround(log(probability) / log(0.5)))];
    }),
  },
  {
    name: "cms.incrby",
    arity: -4,
    elements: () => [2, 2],
    ...WRITING,
    summary: "Raises the counts of items in a count-min sketch, and returns their estimates.",
    syntax: "key (item increment:integer) ...",
    howToDivide: IN_BATCHES,
    execute: increment,
  },
  {
    name: "cms.query",
    arity: -3,
    elements: () => [2, 1],
    ...READING,
    summary: "Returns the estimated counts of items in a count-min sketch.",
    syntax: "key item ...",
    *execute(transaction, args, reply): Resumable {
      const sketch = open(transaction, args[1]!);
      reply.arrayHeader(args.length - 2);
      for (let i = 2; i < args.length; i++) yield reply.integer(sketch.countOf(args[i]!));
    },
  },
  {
    name: "cms.merge",
    arity: -4,
    flags: WRITING.flags,
    keys: [keyAt(1, "RW", "update"), keysCountedAt(2, "RO", "access")],
    summary: "Replaces a count-min sketch with the weighted sum of others.",
    syntax: "destination numkeys:integer source:key ... [WEIGHTS weight:integer ...]",
    execute: merge,
  },
  {
    name: "cms.info",
    arity: 2,
    ...READING,
    summary: "Returns the width, depth and total count of a count-min sketch.",
    syntax: "key",
    execute: (transaction, args, reply) => {
      const { width, depth, total } = open(transaction, args[1]!);
      writeFigures(reply, { width, depth, count: BigInt.asIntN(64, total) });
    },
  },
];

export const COUNT_MIN_COMMANDS = collectionCommands("cms", "cms", ROWS);

function open(transaction: Transaction, key: Uint8Array): CountMin {
  return CountMin.open(transaction, key) ?? fail("CMS: key does not exist");
}

function parseShare(argument: Uint8Array, error: string): number {
  const share = parseDouble(argument) ?? 0;
  return share > 0 && share < 1 ? share : fail(error);
}

function creating(parse: (args: Arguments) => readonly [width: number, depth: number]): Execute {
  return (transaction, args, reply) => {
    if (transaction.get(args[1]!) !== undefined) fail("CMS: key already exists");
    const [width, depth] = parse(args);
    if (!(width * depth >= 1 && width * depth < 2 ** 63)) fail("CMS: invalid init arguments");
    if (!isValidCountMin(width, depth)) fail("CMS: Insufficient memory to create the key");
    CountMin.create(transaction, args[1]!, { width, depth, total: 0n }).save("cms.init");
    reply.simple("OK");
  };
}

function increment(transaction: Transaction, args: Arguments, reply: Reply, { isImport }: Environment): void {
  if (args.length % 2 === 1) fail(wrongArity("cms.incrby"));
  const sketch = open(transaction, args[1]!);
  const increments = Array.from({ length: args.length / 2 - 1 }, (_, at) => {
    const value = BigInt(parseInt64(args[3 + 2 * at]!) ?? fail("CMS: Cannot parse number"));
    return value < 0n ? fail("CMS: Number cannot be negative") : value;
  });
  const counts = increments.map((value, at) => sketch.add(args[2 + 2 * at]!, value));
  sketch.save("cms.incrby");
  reply.arrayHeader(counts.length);
  // Redis also replicates a command with such an error, which would stop an import.
  for (const count of counts)
    if (count === COUNTER_MAX && !isImport) reply.error("CMS: INCRBY overflow");
    else reply.integer(count);
}

function merge(transaction: Transaction, args: Arguments, reply: Reply): void {
  const { width, depth, deadline } = open(transaction, args[1]!);
  const count = parseCount(args[2]!) ?? fail("CMS: invalid numkeys");
  if (count <= 0) fail("CMS: Number of keys must be positive");
  const rest = args.slice(3);
  const hasWeights = rest.length > count && optionName(rest[count]!) === "WEIGHTS";
  if (rest.length !== (hasWeights ? 2 * count + 1 : count)) {
    const namesWeights = rest.some((word) => optionName(word) === "WEIGHTS");
    fail(namesWeights ? "CMS: wrong number of keys/weights" : "CMS: wrong number of keys");
  }
  const sources = rest.slice(0, count).map((key, at) => {
    const weight = hasWeights ? (parseInt64(rest[count + 1 + at]!) ?? fail("CMS: invalid weight value")) : 1;
    const source = open(transaction, key);
    if (source.width !== width || source.depth !== depth) fail("CMS: width/depth is not equal");
    return [source, BigInt(weight)] as const;
  });
  const sum = CountMin.create(transaction, args[1]!, { width, depth, total: 0n }, deadline);
  if (!sum.sum(sources)) fail("CMS: MERGE overflow");
  sum.save("cms.merge");
  reply.simple("OK");
}
