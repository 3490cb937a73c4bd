/** The commands that take elements from the ends of lists, and their blocking forms. */
import type { Collection } from "../../data/collection.ts";
import {
  createList,
  type ListEnd,
  openList,
  PUSH_EVENTS,
  popElement,
  pushElement,
  removeElements,
} from "../../data/list.ts";
import { type Receipt, storeReceipt } from "../../data/receipts.ts";
import type { ScoredMember } from "../../data/sorted-set.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Cursor } from "../../data/tree/cursor.ts";
import { equalBytes } from "../../lib/bytes.ts";
import { type Arguments, optionName } from "../arguments.ts";
import { type Blocking, firstReadyKey, parseTimeout } from "../blocking.ts";
import type { Execute, Resumable } from "../command.ts";
import { CommandError, SYNTAX_ERROR, wrongArity } from "../errors.ts";
import { keyAt, keysCountedAt } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import {
  type CollectionRow,
  collectionCommands,
  integerFrom,
  LOWER_COUNT,
  NOT_POSITIVE,
  parseMultiPop,
  writeLeaves,
} from "./collection-parts.ts";

const TAKE = ["RW", "access", "delete"];
const MOVE_KEYS = [keyAt(1, ...TAKE), keyAt(2, "RW", "insert")];
const POP_EVENTS = { left: "lpop", right: "rpop" } as const;
const ENDS = ["left", "right"] as const;

export const LIST_POP_COMMANDS = collectionCommands("list", "list", [
  pop("lpop", "left", "Removes and returns the first elements of a list."),
  pop("rpop", "right", "Removes and returns the last elements of a list."),
  blockingPop("blpop", "left", "Pops the first element of the first list that exists, or waits for one."),
  blockingPop("brpop", "right", "Pops the last element of the first list that exists, or waits for one."),
  {
    name: "lmpop",
    arity: -4,
    flags: ["write", "movablekeys"],
    keys: [keysCountedAt(1, ...TAKE)],
    summary: "Pops elements of the first list that exists.",
    syntax: "numkeys:integer key ... (LEFT | RIGHT) [COUNT count:integer]",
    execute: multiPop(false),
    howToDivide: LOWER_COUNT,
  },
  {
    name: "blmpop",
    arity: -5,
    flags: ["write", "blocking", "movablekeys"],
    keys: [keysCountedAt(2, ...TAKE)],
    summary: "Like LMPOP, but waits for an element.",
    syntax: "timeout:double numkeys:integer key ... (LEFT | RIGHT) [COUNT count:integer]",
    storesReceipt: true,
    execute: multiPop(true),
    howToDivide: LOWER_COUNT,
  },
  {
    name: "lmove",
    arity: 5,
    flags: ["write", "denyoom"],
    keys: MOVE_KEYS,
    summary: "Moves an element from an end of one list to an end of another, and returns it.",
    syntax: "source:key destination:key (LEFT | RIGHT) (LEFT | RIGHT)",
    execute: (transaction, args, reply, blocking) =>
      move(transaction, args, reply, blocking, parseEnd(args[3]!), parseEnd(args[4]!)),
  },
  {
    name: "blmove",
    arity: 6,
    flags: ["write", "denyoom", "blocking"],
    keys: MOVE_KEYS,
    summary: "Like LMOVE, but waits for an element.",
    syntax: "source:key destination:key (LEFT | RIGHT) (LEFT | RIGHT) timeout:double",
    execute: (transaction, args, reply, blocking) =>
      move(
        transaction,
        args,
        reply,
        blocking,
        parseEnd(args[3]!),
        parseEnd(args[4]!),
        parseTimeout(args[5]!),
      ),
  },
  {
    name: "rpoplpush",
    arity: 3,
    flags: ["write", "denyoom"],
    keys: MOVE_KEYS,
    summary: "The same as LMOVE with RIGHT LEFT.",
    syntax: "source:key destination:key",
    execute: (transaction, args, reply, blocking) =>
      move(transaction, args, reply, blocking, "right", "left"),
  },
  {
    name: "brpoplpush",
    arity: 4,
    flags: ["write", "denyoom", "blocking"],
    keys: MOVE_KEYS,
    summary: "The same as BLMOVE with RIGHT LEFT.",
    syntax: "source:key destination:key timeout:double",
    execute: (transaction, args, reply, blocking) =>
      move(transaction, args, reply, blocking, "right", "left", parseTimeout(args[3]!)),
  },
]);

function pop(name: string, end: ListEnd, summary: string): CollectionRow {
  return {
    name,
    arity: -2,
    flags: ["write", "fast"],
    keys: [keyAt(1, ...TAKE)],
    summary,
    syntax: "key [count:integer]",
    howToDivide: LOWER_COUNT,
    execute: (transaction, args, reply) => {
      if (args.length > 3) throw new CommandError(wrongArity(name));
      const count = args.length === 2 ? undefined : integerFrom(0, args[2]!, NOT_POSITIVE);
      const list = openList(transaction, args[1]!);
      if (count === undefined) return list === undefined ? reply.nullBulk() : void popOne(list, end, reply);
      return list === undefined ? reply.nullArray() : popSeveral(list, end, count, reply);
    },
  };
}

function blockingPop(name: string, end: ListEnd, summary: string): CollectionRow {
  return {
    name,
    arity: -3,
    flags: ["write", "blocking"],
    keys: [{ first: 1, last: -2, step: 1, flags: TAKE }],
    summary,
    syntax: "key ... timeout:double",
    storesReceipt: true,
    execute: (transaction, args, reply, blocking) => {
      const key = firstReadyKey(transaction, args.slice(1, -1), "list", blocking, parseTimeout(args.at(-1)!));
      if (key === undefined) return reply.nullArray();
      reply.arrayHeader(2);
      reply.bulk(key);
      const list = openList(transaction, key)!;
      const receipt = receiptOf(list, key, end, 1);
      const member = popOne(list, end, reply);
      if (blocking.receipt !== undefined)
        storeReceipt(transaction, blocking.receipt, receipt, [{ member, score: 0 }]);
    },
  };
}

function multiPop(blocks: boolean): Execute {
  return (transaction, args, reply, blocking) => {
    const { keys, end, count } = parseMultiPop(args, blocks ? 2 : 1, ENDS);
    const key = firstReadyKey(
      transaction,
      keys,
      "list",
      blocking,
      blocks ? parseTimeout(args[1]!) : undefined,
      count,
    );
    if (key === undefined) return reply.nullArray();
    reply.arrayHeader(2);
    reply.bulk(key);
    const list = openList(transaction, key)!;
    if (blocking.receipt !== undefined)
      storeReceipt(
        transaction,
        blocking.receipt,
        receiptOf(list, key, end, count),
        elementsAt(list, end, count),
      );
    return popSeveral(list, end, count, reply);
  };
}

/** Call it before the `count` elements are popped. */
function receiptOf(
  list: Collection,
  key: Uint8Array,
  source: ListEnd,
  count: number,
): Omit<Receipt, "elements"> {
  return { key, deadline: count < list.tree.size ? 0 : list.deadline, source };
}

function* elementsAt(list: Collection, end: ListEnd, count: number): Generator<ScoredMember, void> {
  for (const cursor = cursorAt(list, end, count); cursor.next(); ) yield { member: cursor.value(), score: 0 };
}

/** Iterates over at most `countMax` elements, in the order in which they are popped. */
function cursorAt({ tree }: Collection, end: ListEnd, countMax: number): Cursor {
  const count = Math.min(countMax, tree.size);
  return end === "left" ? tree.range(0, count) : tree.range(tree.size - count, tree.size, true);
}

function popOne(list: Collection, end: ListEnd, reply: Reply): Uint8Array {
  const element = popElement(list, end);
  reply.bulk(element);
  list.save(POP_EVENTS[end]);
  return element;
}

function* popSeveral(list: Collection, end: ListEnd, countMax: number, reply: Reply): Resumable {
  const count = Math.min(countMax, list.tree.size);
  reply.arrayHeader(count);
  if (count === 0) return;
  const cursor = cursorAt(list, end, count);
  yield* writeLeaves(cursor, reply, undefined, true);
  removeElements(list, end, count);
  list.save(POP_EVENTS[end]);
}

function move(
  transaction: Transaction,
  args: Arguments,
  reply: Reply,
  blocking: Blocking,
  from: ListEnd,
  to: ListEnd,
  timeoutMs?: number,
): void {
  const [, sourceKey, targetKey] = args as [Uint8Array, Uint8Array, Uint8Array];
  if (firstReadyKey(transaction, [sourceKey], "list", blocking, timeoutMs) === undefined) {
    if (timeoutMs !== undefined && blocking.mayBlock) reply.nullArray();
    else reply.nullBulk();
    return;
  }
  const source = openList(transaction, sourceKey)!;
  const target = equalBytes(sourceKey, targetKey)
    ? source
    : (openList(transaction, targetKey) ?? createList(transaction, targetKey));
  const element = popElement(source, from);
  pushElement(target, to, element);
  // The reply repeats the element. If it counted twice toward the size limit, a large element would block a
  // queue whose lists are in different groups.
  transaction.reserve(-element.length);
  target.save(PUSH_EVENTS[to]);
  source.save(POP_EVENTS[from]);
  reply.bulk(element);
}

function parseEnd(argument: Uint8Array): ListEnd {
  const name = optionName(argument);
  if (name !== "LEFT" && name !== "RIGHT") throw new CommandError(SYNTAX_ERROR);
  return name === "LEFT" ? "left" : "right";
}
