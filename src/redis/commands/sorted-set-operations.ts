/** Intersections, unions and differences of sorted sets. */
import { sharedOpener } from "../../data/shared-opener.ts";
import { createSortedSet, type ScoredMember } from "../../data/sorted-set.ts";
import {
  type Aggregate,
  intersectScored,
  openMembers,
  type ScoredOperation,
  subtractScored,
  uniteScored,
  zeroIfNaN,
} from "../../data/sorted-set-operations.ts";
import type { Transaction } from "../../data/transaction.ts";
import { HELD_ITEM_BYTES } from "../../data/work-meter.ts";
import { bytesOfName, nameOfBytes } from "../../lib/bytes.ts";
import { Heap } from "../../lib/heap.ts";
import { type Arguments, integer, optionName } from "../arguments.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { keyAt, keysCountedAt } from "../key-specs.ts";
import { type CollectionRow, collectionCommands, integerFrom, STORE_IN_PARTS } from "./collection-parts.ts";
import { layoutOf, writeEntries } from "./sorted-set-replies.ts";
import { double } from "./sorted-sets.ts";

type Option = "WEIGHTS" | "AGGREGATE" | "WITHSCORES" | "LIMIT";

/** A string takes less memory than a byte array, and keeps no page alive. */
interface NamedScore {
  readonly name: string;
  readonly score: number;
}

const SUM: Aggregate = (total, score) => zeroIfNaN(total + score);
const AGGREGATES = new Map<string, Aggregate>([
  ["SUM", SUM],
  ["COUNT", SUM],
  // biome-ignore lint/complexity/useMathMinMax: a weighted score that is NaN must be ignored
  ["MIN", (total, score) => (score < total ? score : total)],
  // biome-ignore lint/complexity/useMathMinMax: the same
  ["MAX", (total, score) => (score > total ? score : total)],
]);

export const SORTED_SET_OPERATION_COMMANDS = collectionCommands("sorted-set", "sortedset", [
  ...operation("zinter", intersectScored, true, "the members that all sorted sets have"),
  ...operation("zunion", uniteScored, true, "the members of any of the sorted sets"),
  ...operation("zdiff", subtractScored, false, "the members that only the first sorted set has"),
  {
    name: "zintercard",
    arity: -3,
    flags: ["readonly", "movablekeys"],
    keys: [keysCountedAt(1, "RO", "access")],
    summary: "Returns the number of members that all sorted sets have.",
    syntax: "numkeys:integer key ... [LIMIT limit:integer]",
    execute: function* (transaction, args, reply) {
      const { operands, limit } = parseOperation(transaction, args, 1, ["LIMIT"]);
      let count = 0;
      for (const entry of intersectScored(operands, SUM, transaction.work)) {
        if (entry !== undefined && ++count === limit) break;
        yield;
      }
      reply.integer(count);
    },
  },
]);

function operation(
  name: "zinter" | "zunion" | "zdiff",
  combine: ScoredOperation,
  isWeighted: boolean,
  result: string,
): CollectionRow[] {
  const options: readonly Option[] = isWeighted ? ["WEIGHTS", "AGGREGATE"] : [];
  const syntax = `numkeys:integer key ...${isWeighted ? " [WEIGHTS weight:double ...] [AGGREGATE (SUM | MIN | MAX | COUNT)]" : ""}`;
  return [
    {
      name,
      arity: -3,
      flags: ["readonly", "movablekeys"],
      keys: [keysCountedAt(1, "RO", "access")],
      summary: `Returns ${result}.`,
      syntax: `${syntax} [WITHSCORES]`,
      execute: function* (transaction, args, reply) {
        const { operands, aggregate, withScores } = parseOperation(transaction, args, 1, [
          ...options,
          "WITHSCORES",
        ]);
        // A heap sorts in time slices, between which the command can pause.
        const heap = new Heap<NamedScore>((a, b) => a.score - b.score || (a.name < b.name ? -1 : 1));
        for (const entry of combine(operands, aggregate, transaction.work)) {
          if (entry !== undefined) transaction.work.hold(HELD_ITEM_BYTES + entry.member.length);
          yield entry && heap.add({ name: nameOfBytes(entry.member), score: entry.score });
        }
        yield* writeEntries(reply, heap.size, drain(heap), layoutOf(reply, withScores));
      },
    },
    {
      name: `${name}store`,
      arity: -4,
      flags: ["write", "denyoom", "movablekeys"],
      keys: [keyAt(1, "OW", "update"), keysCountedAt(2, "RO", "access")],
      alsoReads: true,
      howToDivide: STORE_IN_PARTS,
      summary: `Stores ${result}, and returns their number.`,
      syntax: `destination:key ${syntax}`,
      execute: (transaction, args, reply) => {
        const { operands, aggregate } = parseOperation(transaction, args, 2, options);
        const target = createSortedSet(transaction, args[1]!);
        target.addAll(combine(operands, aggregate, transaction.work));
        target.collection.save(`${name}store`);
        reply.integer(target.size);
      },
    },
  ];
}

function* drain(heap: Heap<NamedScore>): Generator<ScoredMember, void> {
  for (let top = heap.takeTop(); top !== undefined; top = heap.takeTop())
    yield { member: bytesOfName(top.name), score: top.score };
}

/**
 * Parses `numkeys key ... options` from the index `at` on. As in Redis, a key of a wrong type is reported
 * before a wrong option.
 */
function parseOperation(transaction: Transaction, args: Arguments, at: number, allowed: readonly Option[]) {
  const count = integer(args[at]!);
  if (count < 1)
    throw new CommandError(
      `ERR at least 1 input key is needed for '${optionName(args[0]!).toLowerCase()}' command`,
    );
  const end = at + 1 + count;
  if (end > args.length) throw new CommandError(SYNTAX_ERROR);
  const open = sharedOpener(transaction.work, count, (key) => openMembers(transaction, key));
  const operands = args
    .slice(at + 1, end)
    .map((key) => ({ members: open(key), weight: 1, ignoresScores: false }));
  let aggregate: Aggregate | undefined = SUM;
  let ignoresScores = false;
  let withScores = false;
  let limit = 0;
  for (let i = end; i < args.length; i++) {
    const option = allowed.find((name) => name === optionName(args[i]!));
    const left = args.length - 1 - i;
    if (option === "WITHSCORES") withScores = true;
    else if (option === "WEIGHTS" && left >= count) {
      for (const operand of operands) operand.weight = double(args[++i]!, "ERR weight value is not a float");
    } else if (option === "AGGREGATE" && left > 0) {
      const name = optionName(args[++i]!);
      aggregate = AGGREGATES.get(name);
      ignoresScores = name === "COUNT";
    } else if (option === "LIMIT" && left > 0)
      limit = integerFrom(0, args[++i]!, "ERR LIMIT can't be negative");
    else throw new CommandError(SYNTAX_ERROR);
    if (aggregate === undefined) throw new CommandError(SYNTAX_ERROR);
  }
  for (const operand of operands) operand.ignoresScores = ignoresScores;
  return { operands, aggregate, withScores, limit };
}
