/** The commands of sets, except those that combine several (`set-operations.ts`). */

import type { FieldMap } from "../../data/field-map.ts";
import { addMembers, createSet, openSet } from "../../data/set.ts";
import type { Transaction } from "../../data/transaction.ts";
import { spansOf } from "../../data/tree/spans.ts";
import { HELD_ITEM_BYTES } from "../../data/work-meter.ts";
import { equalBytes } from "../../lib/bytes.ts";
import type { Random } from "../../lib/prng.ts";
import type { Arguments } from "../arguments.ts";
import type { Resumable } from "../command.ts";
import type { Environment } from "../environment.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt } from "../key-specs.ts";
import { type Reply, writeValue } from "../reply.ts";
import {
  collectionCommands,
  integerFrom,
  LOWER_COUNT,
  NOT_POSITIVE,
  parsePickCount,
  pickedCount,
  pickRanks,
  scanCollection,
  writeLeaves,
} from "./collection-parts.ts";
import { REPEATED_PICKS, SCAN_STEP, SMALL_SCAN } from "./shared-differences.ts";

const READ = [keyAt(1, "RO", "access")];
/** SPOP removes up to this many members one by one, and more in one pass over the set. */
const SINGLE_POPS_MAX = 32;
const RANDOM = ["nondeterministic_output"];

export const SET_COMMANDS = collectionCommands("set", "set", [
  {
    name: "sadd",
    arity: -3,
    elements: () => [2, 1],
    flags: ["write", "denyoom", "fast"],
    keys: [keyAt(1, "RW", "insert")],
    summary: "Adds members to a set, and returns how many are new.",
    syntax: "key member ...",
    execute: (transaction, args, reply) => {
      const set = openSet(transaction, args[1]!) ?? createSet(transaction, args[1]!);
      const added = addMembers(set, args.slice(2));
      if (added > 0) set.collection.save("sadd");
      reply.integer(added);
    },
  },
  {
    name: "srem",
    arity: -3,
    elements: () => [2, 1],
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "delete")],
    summary: "Removes members from a set, and returns how many existed.",
    syntax: "key member ...",
    execute: (transaction, args, reply) => {
      const set = openSet(transaction, args[1]!);
      const deleted = set?.deleteAll(args.slice(2)) ?? 0;
      if (deleted > 0) set!.collection.save("srem");
      reply.integer(deleted);
    },
  },
  {
    name: "scard",
    arity: 2,
    flags: ["readonly", "fast"],
    keys: [keyAt(1, "RO")],
    summary: "Returns the number of members of a set.",
    syntax: "key",
    execute: (transaction, args, reply) => reply.integer(openSet(transaction, args[1]!)?.size ?? 0),
  },
  {
    name: "sismember",
    arity: 3,
    flags: ["readonly", "fast"],
    keys: [keyAt(1, "RO")],
    summary: "Returns whether a set has a member.",
    syntax: "key member",
    execute: (transaction, args, reply) =>
      reply.integer(openSet(transaction, args[1]!)?.has(args[2]!) ? 1 : 0),
  },
  {
    name: "smismember",
    arity: -3,
    elements: () => [2, 1],
    flags: ["readonly", "fast"],
    keys: READ,
    summary: "Returns for each member whether a set has it.",
    syntax: "key member ...",
    execute: function* (transaction, args, reply) {
      const set = openSet(transaction, args[1]!);
      reply.arrayHeader(args.length - 2);
      for (let i = 2; i < args.length; i++) yield reply.integer(set?.has(args[i]!) ? 1 : 0);
    },
  },
  {
    name: "smembers",
    arity: 2,
    flags: ["readonly"],
    keys: READ,
    tips: ["nondeterministic_output_order"],
    summary: "Returns the members of a set.",
    syntax: "key",
    execute: (transaction, args, reply) => {
      const set = openSet(transaction, args[1]!);
      reply.setHeader(set?.size ?? 0);
      return set && writeLeaves(set.range(), reply, set.keySkip, false);
    },
  },
  {
    name: "smove",
    arity: 4,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "access", "delete"), keyAt(2, "RW", "insert")],
    summary: "Moves a member from one set to another.",
    syntax: "source:key destination:key member",
    execute: (transaction, [, from, to, member], reply) =>
      reply.integer(Number(move(transaction, from!, to!, member!))),
  },
  {
    name: "spop",
    arity: -2,
    flags: ["write", "fast"],
    keys: [keyAt(1, "RW", "access", "delete")],
    tips: RANDOM,
    summary: "Removes and returns random members of a set.",
    syntax: "key [count:integer]",
    execute: pop,
    howToDivide: LOWER_COUNT,
  },
  {
    name: "srandmember",
    arity: -2,
    flags: ["readonly"],
    keys: READ,
    tips: RANDOM,
    summary: "Returns random members of a set. A negative count allows repetitions.",
    differences: [REPEATED_PICKS],
    syntax: "key [count:integer]",
    execute: function* (transaction, args, reply, { node: { random } }) {
      if (args.length > 3) throw new CommandError(SYNTAX_ERROR);
      const count = args.length === 2 ? undefined : parsePickCount(args[2]!);
      const set = openSet(transaction, args[1]!);
      if (count === undefined) return writeValue(reply, set?.fieldAt(random.below(set.size)));
      const size = set?.size ?? 0;
      reply.arrayHeader(pickedCount(count, size));
      for (const rank of pickRanks(random, count, size)) yield reply.bulk(set!.fieldAt(rank));
    },
  },
  {
    name: "sscan",
    arity: -3,
    flags: ["readonly"],
    keys: READ,
    tips: RANDOM,
    summary: "Returns the members of a set in steps.",
    differences: [SCAN_STEP, SMALL_SCAN],
    syntax: "key cursor:integer [MATCH pattern:pattern] [COUNT count:integer]",
    execute: (transaction, args, reply) =>
      scanCollection(transaction.work, args, reply, () => openSet(transaction, args[1]!)),
  },
]);

/** Returns whether the source had the member. */
function move(transaction: Transaction, from: Uint8Array, to: Uint8Array, member: Uint8Array): boolean {
  const source = openSet(transaction, from);
  if (source === undefined) return false;
  if (equalBytes(from, to)) return source.has(member);
  const target = openSet(transaction, to) ?? createSet(transaction, to);
  if (!source.delete(member)) return false;
  source.collection.save("srem");
  if (addMembers(target, [member]) > 0) target.collection.save("sadd");
  return true;
}

function* pop(transaction: Transaction, args: Arguments, reply: Reply, { node }: Environment): Resumable {
  if (args.length > 3) throw new CommandError(SYNTAX_ERROR);
  const count = args.length === 2 ? undefined : integerFrom(0, args[2]!, NOT_POSITIVE);
  const set = openSet(transaction, args[1]!);
  const popped = Math.min(count ?? 1, set?.size ?? 0);
  if (count !== undefined) reply.setHeader(popped);
  else if (set === undefined) reply.nullBulk();
  if (set === undefined || popped === 0) return;
  if (popped === set.size) {
    yield* writeLeaves(set.range(), reply, set.keySkip, false);
    return set.collection.discard("spop");
  }
  if (popped > SINGLE_POPS_MAX) yield* popMany(set, popped, node.random, reply);
  else {
    for (let left = popped; left > 0; left--) {
      const rank = node.random.below(set.size);
      reply.bulk(set.fieldAt(rank));
      yield set.deleteAt(rank);
    }
  }
  set.collection.save("spop");
}

/** Removes the members in one pass over the set, and shuffles them for the reply. */
function* popMany(set: FieldMap, count: number, random: Random, reply: Reply): Resumable {
  const { work } = set.collection;
  work.hold(count * HELD_ITEM_BYTES);
  const ranks = new Float64Array(count);
  let picked = 0;
  for (const rank of pickRanks(random, count, set.size)) {
    ranks[picked++] = rank;
    yield;
  }
  const members: Uint8Array[] = [];
  set.takeFields(spansOf(ranks.sort()), (member) => {
    work.hold(member.length);
    const place = random.below(members.length + 1);
    members.push(members[place] ?? member);
    members[place] = member;
  });
  for (const member of members) yield reply.bulk(member);
}
