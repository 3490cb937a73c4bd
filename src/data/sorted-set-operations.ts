/**
 * Unions, intersections and differences of sorted sets and sets. They read their inputs in the order of
 * `hashedKey`, so equal members meet in a merge, and lookups in other inputs visit each page once.
 */

import { compareBytes, equalBytes } from "../lib/bytes.ts";
import { Heap } from "../lib/heap.ts";
import { typeOf } from "./collection-header.ts";
import { DataError } from "./errors.ts";
import type { FieldMap } from "./field-map.ts";
import { HASH_BYTES, hashedKey } from "./hashed-keys.ts";
import { openSet } from "./set.ts";
import { openSortedSet, SCORES, type ScoredMember, SortedSet, scoreAt } from "./sorted-set.ts";
import type { Transaction } from "./transaction.ts";
import type { Work } from "./work-meter.ts";

/** A merge sorts each compact set in memory. */
const COPIED_BYTES_MAX = 32 * 1024 * 1024;
/** The work of one score of a repeated key, in the bytes that `Work.chargeBytes` counts. */
const REPEAT_BYTES = 64;

export interface Operand {
  /** `undefined`: the key does not exist. The members of a set have the score 1. */
  readonly members: SortedSet | FieldMap | undefined;
  readonly weight: number;
  /** Every member counts as if it had the score 1. */
  readonly ignoresScores?: boolean;
}

export type Aggregate = (total: number, score: number) => number;

/**
 * These generators yield `undefined` for other work than a result, so that the caller can pause. The results
 * are not in score order.
 */
export type ScoredOperation = (
  operands: readonly Operand[],
  aggregate: Aggregate,
  work: Work,
) => Generator<ScoredMember | undefined, void>;

interface HashedItem {
  readonly key: Uint8Array;
  readonly score: number;
}

interface MergeInput {
  /** The operands that name this key. */
  readonly indexes: readonly number[];
  readonly items: Iterator<HashedItem, void>;
  item: HashedItem;
}

/** Throws `DataError` (WRONG_TYPE) unless the key is missing, a sorted set or a set. */
export function openMembers(transaction: Transaction, key: Uint8Array): Operand["members"] {
  const entry = transaction.get(key);
  return entry && (typeOf(entry) === "set" ? openSet(transaction, key) : openSortedSet(transaction, key));
}

export const uniteScored: ScoredOperation = function* (operands, aggregate, work) {
  const sorted = bySize(operands);
  yield* merge(sorted, work, (total, index, score) => {
    const weighted = zeroIfNaN(weigh(sorted[index]!, score));
    return total === undefined ? weighted : aggregate(total, weighted);
  });
};

export const intersectScored: ScoredOperation = function* (operands, aggregate) {
  const [smallest, ...others] = bySize(operands);
  // A repeated key is searched once, because each search copies the member.
  const firstIndexes = new Map<Operand["members"], number>();
  for (const [i, { members }] of others.entries())
    if (!firstIndexes.has(members)) firstIndexes.set(members, i);
  const firstOf = others.map(({ members }) => firstIndexes.get(members)!);
  const scores: (number | undefined)[] = [];
  const lookups = others.map((other) => scoresIn(other, sizeOf(smallest!)));
  for (const item of hashedItems(smallest!)) {
    let total: number | undefined = zeroIfNaN(weigh(smallest!, item.score));
    for (let i = 0; i < others.length && total !== undefined; i++) {
      const score = firstOf[i] === i ? lookups[i]!(item.key) : scores[firstOf[i]!];
      scores[i] = score;
      total = score === undefined ? undefined : aggregate(total, weigh(others[i]!, score));
      yield;
    }
    yield total === undefined ? undefined : { member: item.key.slice(HASH_BYTES), score: total };
  }
};

/**
 * Yields the members that only the first operand has. Operands up to its size are read along with it in one
 * merge, which marks their members with NaN. Reading a larger operand in full would cost too much, so each
 * unmarked member is looked up there instead.
 */
export const subtractScored: ScoredOperation = function* (operands, _aggregate, work) {
  const size = sizeOf(operands[0]!);
  const searched = operands
    .filter((operand) => sizeOf(operand) > size)
    .map((operand) => scoresIn(operand, size));
  const merged = operands.filter((operand) => sizeOf(operand) <= size);
  for (const entry of merge(merged, work, (_, index, score) => (index === 0 ? score : Number.NaN))) {
    let isKept = entry !== undefined && !Number.isNaN(entry.score);
    let key: Uint8Array | undefined;
    for (let i = 0; i < searched.length && isKept; i++) {
      key ??= hashedKey(entry!.member);
      isKept = searched[i]!(key) === undefined;
      yield;
    }
    yield isKept ? entry : undefined;
  }
};

/** As in Redis, the sum of opposite infinities and the product of infinity and 0 count as 0. */
export function zeroIfNaN(score: number): number {
  return Number.isNaN(score) ? 0 : score;
}

/** Yields each member once. `fold` gets its scores in the order of the operands. */
function* merge(
  operands: readonly Operand[],
  work: Work,
  fold: (total: number | undefined, index: number, score: number) => number,
): Generator<ScoredMember | undefined, void> {
  // A repeated key is one input, because each input holds a copy of its current member.
  const occurrences = Map.groupBy(operands.keys(), (index) => operands[index]!.members);
  let copiedBytes = 0;
  for (const members of occurrences.keys())
    if (isCompactSet(members)) copiedBytes += members.collection.bytes;
  if (copiedBytes > COPIED_BYTES_MAX)
    throw new DataError(
      "TOO_LARGE",
      `the small sets of one command may have at most ${COPIED_BYTES_MAX} bytes together`,
    );
  const inputs = new Heap<MergeInput>(
    (a, b) => compareBytes(a.item.key, b.item.key) || a.indexes[0]! - b.indexes[0]!,
  );
  for (const indexes of occurrences.values()) {
    const items = hashedItems(operands[indexes[0]!]!);
    const item = items.next().value;
    if (item) inputs.add({ indexes, items, item });
    work.hold(item?.key.length ?? 0);
    yield;
  }
  /** The indexes of the operands that have the current member, and its scores by index. */
  const found: number[] = [];
  const scores = new Float64Array(operands.length);
  for (let input = inputs.top; input !== undefined; input = inputs.top) {
    const { key, score } = input.item;
    for (const index of input.indexes) {
      found.push(index);
      scores[index] = score;
    }
    if (input.indexes.length > 1) work.chargeBytes(input.indexes.length * REPEAT_BYTES);
    const next = input.items.next().value;
    work.hold((next?.key.length ?? 0) - key.length);
    if (next) {
      input.item = next;
      inputs.topChanged();
    } else inputs.takeTop();
    if (inputs.top !== undefined && equalBytes(inputs.top.item.key, key)) yield;
    else {
      if (occurrences.size < operands.length) found.sort((a, b) => a - b);
      let total: number | undefined;
      for (const index of found) total = fold(total, index, scores[index]!);
      found.length = 0;
      yield { member: key.slice(HASH_BYTES), score: total! };
    }
  }
}

function weigh({ weight, ignoresScores }: Operand, score: number): number {
  return ignoresScores ? weight : score * weight;
}

function isCompactSet(members: Operand["members"]): members is FieldMap {
  return members !== undefined && !(members instanceof SortedSet) && members.isCompact;
}

function* hashedItems({ members }: Operand): Generator<HashedItem, void> {
  if (members === undefined) return;
  const cursor = members.range(0, members.size);
  const hasScores = members instanceof SortedSet;
  if (hasScores || !members.isCompact) {
    while (cursor.next()) yield { key: cursor.key(), score: hasScores ? scoreAt(cursor) : 1 };
    return;
  }
  const keys: Uint8Array[] = [];
  while (cursor.next()) keys.push(hashedKey(cursor.key()));
  for (const key of keys.sort(compareBytes)) yield { key, score: 1 };
}

/** Looks up the scores of about `count` members. It takes their hashed keys, in ascending order. */
function scoresIn({ members }: Operand, count: number): (key: Uint8Array) => number | undefined {
  if (members === undefined) return () => undefined;
  const hasScores = members instanceof SortedSet;
  if (!hasScores && members.isCompact) return (key) => (members.has(key.slice(HASH_BYTES)) ? 1 : undefined);
  const lookups = members.collection.tree.lookups(members.size / count);
  return (key) => {
    const item = lookups.find(key);
    return item && (hasScores ? SCORES.decode(item.value()) : 1);
  };
}

function sizeOf({ members }: Operand): number {
  return members?.size ?? 0;
}

/** Redis adds scores in this order, which decides the rounding. */
function bySize(operands: readonly Operand[]): readonly Operand[] {
  return operands.toSorted((a, b) => sizeOf(a) - sizeOf(b));
}
