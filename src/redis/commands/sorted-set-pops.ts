/** The commands that take the lowest or highest members of sorted sets, and their blocking forms. */

import { storeReceipt } from "../../data/receipts.ts";
import { openSortedSet, type SortedSet } from "../../data/sorted-set.ts";
import type { Transaction } from "../../data/transaction.ts";
import { type Blocking, firstReadyKey, parseTimeout } from "../blocking.ts";
import type { Execute, Resumable } from "../command.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt, keysCountedAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import {
  type CollectionRow,
  collectionCommands,
  integerFrom,
  LOWER_COUNT,
  NOT_POSITIVE,
  parseMultiPop,
} from "./collection-parts.ts";
import { layoutOf, type ScoreLayout, writeRange } from "./sorted-set-replies.ts";

const TAKE = ["RW", "access", "delete"];
const ENDS = ["min", "max"] as const;
type End = (typeof ENDS)[number];

export const SORTED_SET_POP_COMMANDS = collectionCommands("sorted-set", "sortedset", [
  pop("min", "Removes and returns the members with the lowest scores."),
  pop("max", "Removes and returns the members with the highest scores."),
  blockingPop("min", "Pops the lowest member of the first sorted set that exists, or waits for one."),
  blockingPop("max", "Pops the highest member of the first sorted set that exists, or waits for one."),
  {
    name: "zmpop",
    arity: -4,
    flags: ["write", "movablekeys"],
    keys: [keysCountedAt(1, ...TAKE)],
    summary: "Pops members of the first sorted set that exists.",
    syntax: "numkeys:integer key ... (MIN | MAX) [COUNT count:integer]",
    execute: multiPop(false),
    howToDivide: LOWER_COUNT,
  },
  {
    name: "bzmpop",
    arity: -5,
    flags: ["write", "blocking", "movablekeys"],
    keys: [keysCountedAt(2, ...TAKE)],
    summary: "Like ZMPOP, but waits for a member.",
    syntax: "timeout:double numkeys:integer key ... (MIN | MAX) [COUNT count:integer]",
    storesReceipt: true,
    execute: multiPop(true),
    howToDivide: LOWER_COUNT,
  },
]);

function pop(end: End, summary: string): CollectionRow {
  return {
    name: `zpop${end}`,
    arity: -2,
    flags: ["write", "fast"],
    keys: [keyAt(1, ...TAKE)],
    summary,
    syntax: "key [count:integer]",
    howToDivide: LOWER_COUNT,
    execute: (transaction, args, reply) => {
      if (args.length > 3) throw new CommandError(SYNTAX_ERROR);
      const hasCount = args.length === 3;
      const count = hasCount ? integerFrom(0, args[2]!, NOT_POSITIVE) : 1;
      const set = openSortedSet(transaction, args[1]!);
      if (set === undefined || count === 0) return reply.arrayHeader(0);
      return popSeveral(set, end, count, reply, hasCount ? layoutOf(reply, true) : "flat");
    },
  };
}

function blockingPop(end: End, summary: string): CollectionRow {
  return {
    name: `bzpop${end}`,
    arity: -3,
    flags: ["write", "blocking", "fast"],
    keys: [{ first: 1, last: -2, step: 1, flags: TAKE }],
    summary,
    syntax: "key ... timeout:double",
    storesReceipt: true,
    execute: (transaction, args, reply, blocking) => {
      const key = firstReadyKey(transaction, args.slice(1, -1), "zset", blocking, parseTimeout(args.at(-1)!));
      if (key === undefined) return reply.nullArray();
      const set = openForPop(transaction, key, end, 1, blocking);
      const { member, score } = set.entryAt(end === "min" ? 0 : set.size - 1);
      set.deleteAll([member]);
      set.collection.save(`zpop${end}`);
      reply.arrayHeader(3);
      reply.bulk(key);
      reply.bulk(member);
      reply.double(score);
    },
  };
}

function multiPop(blocks: boolean): Execute {
  return (transaction, args, reply, blocking) => {
    const { keys, end, count } = parseMultiPop(args, blocks ? 2 : 1, ENDS);
    const timeoutMs = blocks ? parseTimeout(args[1]!) : undefined;
    const key = firstReadyKey(transaction, keys, "zset", blocking, timeoutMs, count);
    if (key === undefined) return reply.nullArray();
    reply.arrayHeader(2);
    reply.bulk(key);
    return popSeveral(openForPop(transaction, key, end, count, blocking), end, count, reply, "paired");
  };
}

/**
 * Opens a sorted set that exists. If the pop needs a receipt, stores one for the `count` members at `end`.
 */
function openForPop(
  transaction: Transaction,
  key: Uint8Array,
  end: End,
  count: number,
  { receipt }: Blocking,
): SortedSet {
  const set = openSortedSet(transaction, key)!;
  if (receipt === undefined) return set;
  const members =
    end === "min" ? set.entries(0, Math.min(count, set.size)) : set.entries(Math.max(0, set.size - count));
  const deadline = count < set.size ? 0 : set.collection.deadline;
  storeReceipt(transaction, receipt, { key, deadline, source: "zset" }, members);
  return set;
}

function* popSeveral(
  set: SortedSet,
  end: End,
  countMax: number,
  reply: Reply,
  layout: ScoreLayout,
): Resumable {
  const count = Math.min(countMax, set.size);
  const from = end === "min" ? 0 : set.size - count;
  yield* writeRange(reply, count, set.ordered(from, from + count, end === "max"), layout);
  set.removeRange({ from, to: from + count });
  set.collection.save(`zpop${end}`);
}
