/** The commands that read, count, copy and remove a range of a sorted set. */
import { createSortedSet, openSortedSet, type SortedSet } from "../../data/sorted-set.ts";
import type { Transaction } from "../../data/transaction.ts";
import { type Arguments, integer, optionName } from "../arguments.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import { type CollectionRow, collectionCommands, STORE_IN_PARTS } from "./collection-parts.ts";
import { parseRange, type RangeKind } from "./sorted-set-bounds.ts";
import { layoutOf, writeRange } from "./sorted-set-replies.ts";

/** What the name of a command decides. Options may set the rest. */
interface RangeForm {
  readonly kind?: RangeKind;
  readonly isReverse?: boolean;
  readonly stores?: true;
}

interface Selection {
  /** `undefined` if nothing can be selected. */
  readonly set: SortedSet | undefined;
  readonly start: number;
  readonly count: number;
  readonly isReverse: boolean;
  readonly withScores: boolean;
}

const READ = [keyAt(1, "RO", "access")];
const LIMIT = "[LIMIT offset:integer count:integer]";
const RANKS = "key start:integer stop:integer";
const SCORES = "key min:double max:double";

export const SORTED_SET_RANGE_COMMANDS = collectionCommands("sorted-set", "sortedset", [
  range(
    "zrange",
    {},
    "Returns the members in a range of ranks, scores or members.",
    `key start stop [BYSCORE | BYLEX] [REV] ${LIMIT} [WITHSCORES]`,
  ),
  range(
    "zrevrange",
    { kind: "rank", isReverse: true },
    "The same as ZRANGE with REV.",
    `${RANKS} [WITHSCORES]`,
  ),
  range(
    "zrangebyscore",
    { kind: "score", isReverse: false },
    "The same as ZRANGE with BYSCORE.",
    `${SCORES} [WITHSCORES] ${LIMIT}`,
  ),
  range(
    "zrevrangebyscore",
    { kind: "score", isReverse: true },
    "The same as ZRANGE with BYSCORE and REV.",
    `key max:double min:double [WITHSCORES] ${LIMIT}`,
  ),
  range(
    "zrangebylex",
    { kind: "lex", isReverse: false },
    "The same as ZRANGE with BYLEX.",
    `key min max ${LIMIT}`,
  ),
  range(
    "zrevrangebylex",
    { kind: "lex", isReverse: true },
    "The same as ZRANGE with BYLEX and REV.",
    `key max min ${LIMIT}`,
  ),
  {
    name: "zrangestore",
    arity: -5,
    flags: ["write", "denyoom"],
    keys: [keyAt(1, "OW", "update"), keyAt(2, "RO", "access")],
    alsoReads: true,
    howToDivide: STORE_IN_PARTS,
    summary: "Stores a range of a sorted set, and returns the number of its members.",
    syntax: `destination:key source:key min max [BYSCORE | BYLEX] [REV] ${LIMIT}`,
    execute: (transaction, args, reply) => {
      const { set, start, count } = select(transaction, args, { stores: true });
      const target = createSortedSet(transaction, args[1]!);
      target.addAll(set?.entries(start, start + count) ?? []);
      target.collection.save("zrangestore");
      reply.integer(count);
    },
  },
  counting("zcount", "score", "Returns the number of members in a range of scores.", SCORES),
  counting("zlexcount", "lex", "Returns the number of members between two members.", "key min max"),
  removal("rank", "Removes the members in a range of ranks, and returns their number.", RANKS),
  removal("score", "Removes the members in a range of scores, and returns their number.", SCORES),
  removal("lex", "Removes the members between two members, and returns their number.", "key min max"),
]);

function range(name: string, form: RangeForm, summary: string, syntax: string): CollectionRow {
  return {
    name,
    arity: -4,
    flags: ["readonly"],
    keys: READ,
    summary,
    syntax,
    execute: (transaction, args, reply) => {
      const { set, start, count, isReverse, withScores } = select(transaction, args, form);
      if (set === undefined) return reply.arrayHeader(0);
      return writeRange(
        reply,
        count,
        set.ordered(start, start + count, isReverse),
        layoutOf(reply, withScores),
      );
    },
  };
}

function counting(name: string, kind: RangeKind, summary: string, syntax: string): CollectionRow {
  return {
    name,
    arity: 4,
    flags: ["readonly", "fast"],
    keys: READ,
    summary,
    syntax,
    execute: (transaction, args, reply) => {
      const ranksIn = parseRange(kind, args[2]!, args[3]!);
      const set = openSortedSet(transaction, args[1]!);
      const ranks = set && ranksIn(set);
      reply.integer(ranks === undefined ? 0 : ranks.to - ranks.from);
    },
  };
}

function removal(kind: RangeKind, summary: string, syntax: string): CollectionRow {
  const name = `zremrangeby${kind}` as const;
  return {
    name,
    arity: 4,
    flags: ["write"],
    keys: [keyAt(1, "RW", "delete")],
    howToDivide: "Remove the members with ZREMRANGEBYRANK, at most 10000 at a time",
    summary,
    syntax,
    execute: (transaction, args, reply) => {
      const ranksIn = parseRange(kind, args[2]!, args[3]!);
      const set = openSortedSet(transaction, args[1]!);
      if (set === undefined) return reply.integer(0);
      const ranks = ranksIn(set);
      const count = ranks.to - ranks.from;
      if (count === set.size) set.collection.discard(name);
      else if (count > 0) {
        set.removeRange(ranks);
        set.collection.save(name);
      }
      reply.integer(count);
    },
  };
}

function select(transaction: Transaction, args: Arguments, form: RangeForm): Selection {
  const keyIndex = form.stores ? 2 : 1;
  const { kind, isReverse, withScores, offset, limit } = parseOptions(args, keyIndex + 3, form);
  const ranksIn = parseRange(kind, args[keyIndex + 1]!, args[keyIndex + 2]!, isReverse);
  const set = openSortedSet(transaction, args[keyIndex]!);
  if (set === undefined || offset < 0) return { set: undefined, start: 0, count: 0, isReverse, withScores };
  const { from, to } = ranksIn(set);
  const left = Math.max(0, to - from - offset);
  const count = limit < 0 ? left : Math.min(left, limit);
  const start = isReverse ? to - offset - count : from + offset;
  return { set, start, count, isReverse, withScores };
}

function parseOptions(args: Arguments, first: number, form: RangeForm) {
  let { kind, isReverse } = form;
  let withScores = false;
  let offset = 0;
  let limit = -1;
  for (let i = first; i < args.length; i++) {
    const option = optionName(args[i]!);
    if (option === "WITHSCORES" && !form.stores) withScores = true;
    else if (option === "LIMIT" && i + 2 < args.length) {
      offset = integer(args[++i]!);
      limit = integer(args[++i]!);
    } else if (option === "REV" && isReverse === undefined) isReverse = true;
    else if (option === "BYSCORE" && kind === undefined) kind = "score";
    else if (option === "BYLEX" && kind === undefined) kind = "lex";
    else throw new CommandError(SYNTAX_ERROR);
  }
  kind ??= "rank";
  if (kind === "rank" && limit !== -1)
    throw new CommandError(
      `${SYNTAX_ERROR}, LIMIT is only supported in combination with either BYSCORE or BYLEX`,
    );
  if (kind === "lex" && withScores)
    throw new CommandError(`${SYNTAX_ERROR}, WITHSCORES not supported in combination with BYLEX`);
  return { kind, isReverse: isReverse ?? false, withScores, offset: kind === "rank" ? 0 : offset, limit };
}
