/** Intersections, unions and differences of sets. */
import { ByteWriter } from "../../../protocol/cbor.ts";
import type { FieldMap } from "../../data/field-map.ts";
import {
  addMembers,
  createSet,
  intersect,
  openSet,
  type SetOperation,
  subtract,
  unite,
} from "../../data/set.ts";
import { sharedOpener } from "../../data/shared-opener.ts";
import { type ScoredOperation, subtractScored, uniteScored } from "../../data/sorted-set-operations.ts";
import type { Transaction } from "../../data/transaction.ts";
import { type Arguments, optionName } from "../arguments.ts";
import type { Resumable } from "../command.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt, keysCountedAt, keysFrom } from "../key-specs.ts";
import type { Reply } from "../reply.ts";
import { type CollectionRow, collectionCommands, integerFrom, STORE_IN_PARTS } from "./collection-parts.ts";

/** A reply begins with its length. A longer result is computed twice instead of being kept in memory. */
const KEPT_BYTES_MAX = 4 * 1024 * 1024;
/**
 * The overhead of keeping a member in memory. It counts toward `KEPT_BYTES_MAX`, besides the member's bytes.
 */
const BYTES_PER_MEMBER = 8;
/**
 * Larger inputs are merged instead of being collected in memory. Only the latter keeps the order of small
 * sets.
 */
const COLLECTED_BYTES_MAX = 4 * 1024 * 1024;

export const SET_OPERATION_COMMANDS = collectionCommands("set", "set", [
  ...operation("sinter", intersect, "the members that all sets have"),
  ...operation("sunion", bySize(unite, uniteScored), "the members of any of the sets"),
  ...operation("sdiff", bySize(subtract, subtractScored), "the members that only the first set has"),
  {
    name: "sintercard",
    arity: -3,
    flags: ["readonly", "movablekeys"],
    keys: [keysCountedAt(1, "RO", "access")],
    summary: "Returns the number of members that all sets have.",
    syntax: "numkeys:integer key ... [LIMIT limit:integer]",
    execute: countCommon,
  },
]);

function bySize(collect: SetOperation, merge: ScoredOperation): SetOperation {
  return function* (sets, work) {
    const bytes = sets.reduce((sum, set) => sum + (set?.collection.bytes ?? 0), 0);
    if (bytes <= COLLECTED_BYTES_MAX) return yield* collect(sets, work);
    const operands = sets.map((members) => ({ members, weight: 1 }));
    for (const entry of merge(operands, Math.min, work)) yield entry?.member;
  };
}

function operation(
  name: "sinter" | "sunion" | "sdiff",
  combine: SetOperation,
  result: string,
): CollectionRow[] {
  return [
    {
      name,
      arity: -2,
      flags: ["readonly"],
      keys: [keysFrom(1, 1, "RO", "access")],
      tips: ["nondeterministic_output_order"],
      summary: `Returns ${result}.`,
      syntax: "key ...",
      execute: function* (transaction, args, reply) {
        const { work } = transaction;
        const sets = openSets(transaction, args.slice(1));
        const kept = new ByteWriter(256);
        const ends = [0];
        let count = 0;
        let bytes = 0;
        for (const member of combine(sets, work)) {
          if (member !== undefined) {
            count++;
            bytes += BYTES_PER_MEMBER + member.length;
            if (bytes <= KEPT_BYTES_MAX) {
              work.hold(BYTES_PER_MEMBER + member.length);
              kept.appendRange(member, 0, member.length);
              ends.push(kept.length);
            }
          }
          yield;
        }
        reply.setHeader(count);
        if (bytes > KEPT_BYTES_MAX)
          for (const member of combine(sets, work)) yield member && reply.bulk(member);
        else {
          const members = kept.view();
          for (let i = 0; i < count; i++) yield reply.bulk(members, ends[i], ends[i + 1]);
        }
        kept.reset();
      },
    },
    {
      name: `${name}store`,
      arity: -3,
      flags: ["write", "denyoom"],
      keys: [keyAt(1, name === "sinter" ? "RW" : "OW", "update"), keysFrom(2, 1, "RO", "access")],
      alsoReads: true,
      howToDivide: STORE_IN_PARTS,
      summary: `Stores ${result}, and returns their number.`,
      syntax: "destination:key key ...",
      execute: (transaction, args, reply) => {
        const sets = openSets(transaction, args.slice(2));
        const target = createSet(transaction, args[1]!);
        addMembers(target, combine(sets, transaction.work));
        target.collection.save(`${name}store`);
        reply.integer(target.size);
      },
    },
  ];
}

/** Leaves out repetitions after the first key, which change no union, intersection or difference. */
function openSets(transaction: Transaction, keys: Arguments): (FieldMap | undefined)[] {
  const [first, ...others] = keys.map(
    sharedOpener(transaction.work, keys.length, (key) => openSet(transaction, key)),
  );
  return [first, ...new Set(others)];
}

function* countCommon(transaction: Transaction, args: Arguments, reply: Reply): Resumable {
  const end = 2 + integerFrom(1, args[1]!, "ERR numkeys should be greater than 0");
  if (end > args.length) throw new CommandError("ERR Number of keys can't be greater than number of args");
  let limit = 0;
  for (let i = end; i < args.length; i += 2) {
    if (optionName(args[i]!) !== "LIMIT" || i + 1 === args.length) throw new CommandError(SYNTAX_ERROR);
    limit = integerFrom(0, args[i + 1]!, "ERR LIMIT can't be negative");
  }
  let count = 0;
  for (const member of intersect(openSets(transaction, args.slice(2, end)), transaction.work)) {
    if (member !== undefined && ++count === limit) break;
    yield;
  }
  reply.integer(count);
}
