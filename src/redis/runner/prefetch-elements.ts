import { isMultiBlock, type Step } from "../../../protocol/client/call-codec.ts";
import { BloomFilter } from "../../data/bloom/filter.ts";
import type { Trial } from "../../data/command-runner.ts";
import { DataError } from "../../data/errors.ts";
import { openHash } from "../../data/hash.ts";
import { openSet } from "../../data/set.ts";
import { CountMin } from "../../data/sketches/count-min.ts";
import { CuckooFilter } from "../../data/sketches/cuckoo.ts";
import { TopK } from "../../data/sketches/top-k.ts";
import { openSortedSet } from "../../data/sorted-set.ts";
import type { Transaction } from "../../data/transaction.ts";
import { type Arguments, parseDouble } from "../arguments.ts";
import type { Command } from "../command.ts";
import { type CommandFinder, commandOf } from "./dependencies.ts";

/**
 * The maximum number of misses while prefetching. It is below the number after which a step waits for the
 * disk. The next run of the step fetches the pages of further elements.
 */
const MISSES_MAX = 1000;

/** By the group of their commands. */
const SKETCHES = new Map<string | undefined, typeof CountMin | typeof CuckooFilter | typeof TopK>([
  ["cms", CountMin],
  ["cuckoo", CuckooFilter],
  ["topk", TopK],
]);

interface Run {
  readonly transaction: Transaction;
  readonly trial: Trial | undefined;
}

/** Reads the pages of one element, which is given by its arguments, such as a field and its value. */
type LookUp = (element: Arguments) => void;

/**
 * Starts the fetches for all elements of a step that has missed a page, such as an HMGET of many fields. A
 * command ends at its first miss, and would need a run for each page. So this function looks each element up.
 * It executes no command, and so cannot write.
 */
export function prefetchElements(step: Step, commands: CommandFinder, run: Run): void {
  for (const args of isMultiBlock(step) ? step.commands : [step]) {
    const command = commandOf(commands, args);
    const [first, width] = command?.row.elements?.(args) ?? [args.length, 1];
    // The command itself fetches the page of a single element. But an item of a filter or sketch has several
    // pages.
    const fewest = command?.row.group === "bloom" || SKETCHES.has(command?.row.group) ? 1 : 2;
    if (first + fewest * width > args.length || missesOf(run) >= MISSES_MAX) continue;
    const lookUp = attempt(() => open(run.transaction, command!, args[1]!));
    if (lookUp === undefined) continue;
    for (let at = first; at + width <= args.length && missesOf(run) < MISSES_MAX; at += width)
      attempt(() => lookUp(args.slice(at, at + width)));
  }
}

/** The reads that have failed because their data is on the disk or, for the coordinator, in another group. */
export function missesOf({ transaction, trial }: Run): number {
  return trial === undefined ? transaction.scope.misses : trial.failedReads();
}

/** Returns `undefined` if the key is missing. */
function open(transaction: Transaction, { row, isWrite }: Command, key: Uint8Array): LookUp | undefined {
  if (row.group === "hash") {
    const hash = openHash(transaction, key);
    if (hash === undefined) return undefined;
    if (!isWrite) return ([field]) => hash.get(field!);
    // A write does not need the old value, which may be large.
    return ([field]) => {
      hash.deadlineOf(field!);
      hash.has(field!);
    };
  }
  if (row.group === "set") {
    const set = openSet(transaction, key);
    return set && (([member]) => set.has(member!));
  }
  if (row.group === "bloom") {
    const filter = BloomFilter.open(transaction, key);
    return filter && (([item]) => filter.prefetch(item!, isWrite, attempt));
  }
  if (SKETCHES.has(row.group)) {
    const sketch = SKETCHES.get(row.group)!.open(transaction, key);
    if (sketch === undefined) return undefined;
    return ([item]) => {
      for (const offset of sketch.offsetsOf(item!)) attempt(() => sketch.bits.has(8 * offset));
    };
  }
  const set = openSortedSet(transaction, key);
  if (set === undefined) return undefined;
  return (element) => {
    const member = element.at(-1)!;
    // A write also changes the order by score, at the member's new score and at its old one.
    const added = element.length > 1 ? parseDouble(element[0]!) : undefined;
    if (added !== undefined) attempt(() => set.rankOf(member, added));
    const score = set.scoreOf(member);
    if (isWrite && score !== undefined) set.rankOf(member, score);
  };
}

/** Ignores a miss, and the errors that the command itself will report, such as a key of another type. */
function attempt<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof DataError) return undefined;
    throw error;
  }
}
