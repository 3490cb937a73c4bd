/** The commands of Top-K lists, with the replies and error texts of RedisBloom 8.8. */
import { COUNTER_MAX } from "../../data/sketches/count-min.ts";
import { isValidTopK, TopK } from "../../data/sketches/top-k.ts";
import type { Transaction } from "../../data/transaction.ts";
import { type Arguments, optionName, parseCount, parseDouble } from "../arguments.ts";
import type { Execute, Resumable } from "../command.ts";
import { wrongArity } from "../errors.ts";
import { type Reply, writeValue } from "../reply.ts";
import { type CollectionRow, collectionCommands } from "./collection-parts.ts";
import { CREATING, fail, IN_BATCHES, READING, WRITING } from "./module-parts.ts";

const DEFAULTS = { width: 8, depth: 7, decay: 0.9 } as const;
/** An item must fit into a chunk of SCANDUMP. */
const ITEM_BYTES_MAX = 4 * 1024 * 1024;
const INCREMENT_MAX = 100_000;
const BAD_INCREMENT =
  "TopK: increment must be an integer greater or equal to 0 and smaller or equal to 100,000";

const ROWS: readonly CollectionRow[] = [
  {
    name: "topk.reserve",
    arity: -3,
    ...CREATING,
    summary: "Creates an empty Top-K list.",
    syntax: "key topk:integer [width:integer depth:integer decay:double]",
    execute: reserve,
  },
  {
    name: "topk.add",
    arity: -3,
    elements: () => [2, 1],
    ...WRITING,
    summary: "Counts items in a Top-K list, and returns for each the item that it has displaced.",
    syntax: "key item ...",
    howToDivide: IN_BATCHES,
    execute: adding(1),
  },
  {
    name: "topk.incrby",
    arity: -4,
    elements: () => [2, 2],
    ...WRITING,
    summary:
      "Raises the counts of items in a Top-K list, and returns for each the item that it has displaced.",
    differences: [
      "An invalid increment fails the whole command. Redis applies the earlier ones, and sends an incomplete reply.",
    ],
    syntax: "key (item increment:integer) ...",
    howToDivide: IN_BATCHES,
    execute: adding(2),
  },
  {
    name: "topk.query",
    arity: -3,
    ...READING,
    summary: "Returns for each item whether it is in a Top-K list.",
    syntax: "key item ...",
    execute: asking((list, item, reply) => reply.boolean(list.has(item))),
  },
  {
    name: "topk.count",
    arity: -3,
    elements: () => [2, 1],
    ...READING,
    summary: "Returns the estimated counts of items in a Top-K list.",
    syntax: "key item ...",
    execute: asking((list, item, reply) => reply.integer(list.countOf(item))),
  },
  {
    name: "topk.list",
    arity: -2,
    ...READING,
    flags: ["readonly"],
    summary: "Returns the items of a Top-K list, beginning with the most frequent one.",
    syntax: "key [WITHCOUNT]",
    execute: listItems,
  },
  {
    name: "topk.info",
    arity: 2,
    ...READING,
    summary: "Returns the parameters of a Top-K list.",
    syntax: "key",
    execute: (transaction, args, reply) => {
      const { settings } = open(transaction, args[1]!);
      reply.mapHeader(4);
      for (const name of ["k", "width", "depth"] as const) {
        reply.simple(name);
        reply.integer(settings[name]);
      }
      reply.simple("decay");
      reply.double(settings.decay);
    },
  },
];

export const TOP_K_COMMANDS = collectionCommands("topk", "topk", ROWS);

function open(transaction: Transaction, key: Uint8Array): TopK {
  return TopK.open(transaction, key) ?? fail("TopK: key does not exist");
}

function reserve(transaction: Transaction, args: Arguments, reply: Reply): void {
  if (args.length !== 3 && args.length !== 6) fail(wrongArity("topk.reserve"));
  if (transaction.get(args[1]!) !== undefined) fail("TopK: key already exists");
  const size = (at: number, name: string): number => {
    const value = parseCount(args[at]!) ?? 0;
    return value >= 1 && value <= COUNTER_MAX ? value : fail(`TopK: invalid ${name}`);
  };
  const k = size(2, "k");
  const others =
    args.length === 3
      ? DEFAULTS
      : { width: size(3, "width"), depth: size(4, "depth"), decay: parseDouble(args[5]!) ?? 0 };
  if (others.decay <= 0 || others.decay > 1) fail("TopK: invalid decay value. must be '<= 1' & '> 0'");
  if (!isValidTopK({ k, ...others })) fail("ERR Insufficient memory to create topk data structure");
  TopK.create(transaction, args[1]!, { k, ...others }).save("topk.reserve");
  reply.simple("OK");
}

/** `width`: the arguments of each item, which are 2 if it has an increment. */
function adding(width: 1 | 2): Execute {
  return (transaction, args, reply, { node }) => {
    if (args.length % width !== 0) fail(wrongArity("topk.incrby"));
    const list = open(transaction, args[1]!);
    const increments = Array.from({ length: (args.length - 2) / width }, (_, at) => {
      const value = width === 1 ? 1 : (parseCount(args[3 + 2 * at]!) ?? -1);
      return value >= 0 && value <= INCREMENT_MAX ? value : fail(BAD_INCREMENT);
    });
    if (args.some(({ length }) => length > ITEM_BYTES_MAX))
      fail(`ERR an item of a Top-K list may have at most ${ITEM_BYTES_MAX} bytes`);
    const displaced = increments.map((value, at) => list.add(args[2 + width * at]!, value, node.random));
    list.save("topk.add");
    reply.arrayHeader(displaced.length);
    for (const name of displaced) writeValue(reply, name);
  };
}

function asking(answer: (list: TopK, item: Uint8Array, reply: Reply) => void): Execute {
  return function* (transaction, args, reply): Resumable {
    const list = open(transaction, args[1]!);
    reply.arrayHeader(args.length - 2);
    for (let i = 2; i < args.length; i++) yield answer(list, args[i]!, reply);
  };
}

function* listItems(transaction: Transaction, args: Arguments, reply: Reply): Resumable {
  if (args.length > 3) fail(wrongArity("topk.list"));
  const hasCounts = args.length === 3;
  if (hasCounts && !"WITHCOUNT".startsWith(optionName(args[2]!))) fail("WITHCOUNT keyword expected");
  const entries = [];
  for (const [, entry] of open(transaction, args[1]!).entries()) {
    transaction.work.hold(entry.name.length);
    if (entry.count > 0) entries.push(entry);
    yield;
  }
  reply.arrayHeader(entries.length * (hasCounts ? 2 : 1));
  for (const { name, count } of entries.sort((a, b) => b.count - a.count)) {
    reply.bulk(name);
    if (hasCounts) reply.integer(count);
    yield;
  }
}
