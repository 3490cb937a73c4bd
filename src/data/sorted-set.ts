/**
 * A sorted set of n members is one tree of 2n items. The first n find a member's score, and the others are in
 * the order of the set:
 *
 *     hashedKey(member)    -> score
 *     0x80, score, member  -> nothing
 *
 * A score is a big-endian double with its sign bit flipped, or all bits if it is negative, so that bytes sort
 * as numbers do.
 */
import { compareBytes, prefixEnd } from "../lib/bytes.ts";
import { copyBytes } from "../lib/copy-bytes.ts";
import { type Elements, inBatches, lengthOf } from "./batches.ts";
import { Collection } from "./collection.ts";
import {
  HASH_BYTES,
  hashedKey,
  hashedKeys,
  type ScanRange,
  scanHashed,
  WHOLE_SCAN_STRING_BYTES_MAX,
} from "./hashed-keys.ts";
import { type NumberFormat, updateNumbers } from "./numbered-keys.ts";
import type { Transaction } from "./transaction.ts";
import type { Cursor } from "./tree/cursor.ts";
import { type ByteSink, compareField, type ItemTest } from "./tree/fields.ts";
import { NO_BYTES } from "./tree/page.ts";

export interface ScoredMember {
  readonly member: Uint8Array;
  readonly score: number;
}

/** Ranks from `from` up to `to`, which is excluded. */
export interface RankRange {
  readonly from: number;
  readonly to: number;
}

/** `before` is `undefined` for a new member. */
export type ScoreChoice = (given: number, before: number | undefined) => number | undefined;

const ORDERED = 0x80;
const MEMBER_OFFSET = 9;
/**
 * Redis scans a sorted set up to this size in one step and in order, and programs have come to rely on that.
 */
const ORDERED_SCAN_MEMBERS_MAX = 128;
/**
 * Searching the hashed half for one member costs about as much as a pass over it costs for this many bytes
 * of the set.
 */
const PASS_BYTES_PER_SEARCH = 2048;
/** Up to this many members are always searched for. */
const SEARCHES_MAX = 32;
export const SCORES: NumberFormat = {
  numberBytes: 8,
  decode: (value) => decodeScore(value, 0),
  indexKey: orderedKey,
};
const scratch = new DataView(new ArrayBuffer(8));

/** See `Collection.open`. */
export function openSortedSet(transaction: Transaction, key: Uint8Array): SortedSet | undefined {
  const collection = Collection.open(transaction, key, "zset");
  return collection && new SortedSet(collection);
}

/** See `Collection.create`. */
export function createSortedSet(transaction: Transaction, key: Uint8Array, deadline = 0): SortedSet {
  return new SortedSet(Collection.create(transaction, key, "zset", deadline));
}

/**
 * Members in the order of their scores, and then of their bytes. A score must not be NaN, and -0 is stored as
 * 0.
 */
export class SortedSet {
  readonly collection: Collection;

  constructor(collection: Collection) {
    this.collection = collection;
  }

  get size(): number {
    return this.collection.tree.size / 2;
  }

  scoreOf(member: Uint8Array): number | undefined {
    const value = this.collection.tree.get(hashedKey(member));
    return value && decodeScore(value, 0);
  }

  /**
   * Adds members or changes their scores, in turn. `choose` returns the score to store, or `undefined` to
   * leave the member as it is. Returns the number of new members.
   */
  addAll(entries: Elements<ScoredMember>, choose: ScoreChoice = (given) => given): number {
    const { size } = this;
    for (const batch of inBatches(entries, bytesOfEntry, this.collection.work))
      this.#update(batch.map(memberOf), (index, before) => choose(batch[index]!.score, before) ?? before);
    return this.size - size;
  }

  /** Returns how many of the members existed. */
  deleteAll(members: readonly Uint8Array[]): number {
    const { size } = this;
    for (const batch of inBatches(members, lengthOf, this.collection.work))
      this.#update(batch, () => undefined);
    return size - this.size;
  }

  removeRange({ from, to }: RankRange): void {
    const { tree, bytes, work } = this.collection;
    const { size } = this;
    const count = to - from;
    if (count === size) tree.removeRange(0, 2 * size);
    else if (count > SEARCHES_MAX && count * PASS_BYTES_PER_SEARCH >= bytes) {
      const test = isBetween(tree.keyAt(size + from), tree.keyAt(size + to - 1));
      tree.removeRange(size + from, size + to);
      tree.removeSpans([0, size], test);
    } else {
      for (let left = count; left > 0; ) {
        // The tree changes, so each batch needs a new cursor.
        const [batch] = inBatches(this.entries(from, from + left), bytesOfEntry, work);
        const keys = hashedKeys(batch!.map(memberOf), work);
        tree.removeRange(this.size + from, this.size + from + keys.length);
        tree.update({ keys, isScattered: true, change: () => null });
        left -= keys.length;
      }
    }
  }

  /** The number of members that sort before this one. */
  rankOf(member: Uint8Array, score: number): number {
    return this.#rankOfKey(orderedKey(score, member));
  }

  /** The number of members with a lower score, or with `includesEqual`, with no higher one. */
  countBelowScore(score: number, includesEqual: boolean): number {
    const prefix = orderedKey(score, NO_BYTES);
    return this.#rankOfKey(includesEqual ? prefixEnd(prefix)! : prefix);
  }

  /**
   * Like `countBelowScore`, by the bytes of the members. As in Redis, the result is unspecified if their
   * scores contradict that order.
   */
  countBelowMember(member: Uint8Array, includesEqual: boolean): number {
    const { score } = this.entryAt(0);
    if (score === this.entryAt(this.size - 1).score)
      return this.#rankOfKey(orderedKey(score, member, Number(includesEqual)));
    let low = 0;
    for (let high = this.size; low < high; ) {
      const middle = Math.floor((low + high) / 2);
      const order = compareBytes(this.entryAt(middle).member, member);
      if (order < 0 || (order === 0 && includesEqual)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  entryAt(rank: number): ScoredMember {
    return decodeEntry(this.collection.tree.keyAt(this.size + rank));
  }

  /** The set must not change during the iteration. In reverse, it begins at `to - 1`. */
  *entries(from = 0, to = this.size, isReverse = false): Generator<ScoredMember, void> {
    for (const cursor = this.ordered(from, to, isReverse); cursor.next(); ) yield decodeEntry(cursor.key());
  }

  /** Like `entries`, but returns a cursor over their keys. See `entrySink`. */
  ordered(from: number, to: number, isReverse: boolean): Cursor {
    const { size } = this;
    return this.range(size + from, size + to, isReverse);
  }

  /** Returns ranks of the tree, for `range`. */
  scan(cursor: number, count: number): ScanRange {
    const { size } = this;
    return size <= ORDERED_SCAN_MEMBERS_MAX &&
      this.entries().every(({ member }) => member.length <= WHOLE_SCAN_STRING_BYTES_MAX)
      ? { ranges: [{ from: size, to: 2 * size }], cursor: 0 }
      : scanHashed(this.collection.tree, size, cursor, count);
  }

  /** Items of the tree, from either half. Pass the cursor to `fieldOf` and `scoreAt`. */
  range(from: number, to: number, isReverse = false): Cursor {
    return this.collection.tree.range(from, to, isReverse);
  }

  fieldOf(cursor: Cursor): Uint8Array {
    const key = cursor.key();
    return key.slice(key[0] === ORDERED ? MEMBER_OFFSET : HASH_BYTES);
  }

  #update(
    members: readonly Uint8Array[],
    scoreOf: (index: number, before: number | undefined) => number | undefined,
  ): void {
    const { tree, work } = this.collection;
    updateNumbers(tree, SCORES, hashedKeys(members, work), members, scoreOf);
  }

  #rankOfKey(key: Uint8Array): number {
    return this.collection.tree.rankOf(key) - this.size;
  }
}

/** The score at a cursor of `SortedSet.range`. */
export function scoreAt(cursor: Cursor): number {
  const value = cursor.value();
  return value.length > 0 ? decodeScore(value, 0) : decodeScore(cursor.key(), 1);
}

/** Decodes the keys of `SortedSet.ordered`. `take` borrows the member, as a range of `bytes`. */
export function entrySink(
  hasScores: boolean,
  take: (score: number, bytes: Uint8Array, start: number, end?: number) => void,
): ByteSink {
  return {
    bulk: (bytes, start, end) =>
      take(hasScores ? decodeScore(bytes, start + 1) : 0, bytes, start + MEMBER_OFFSET, end),
  };
}

/** Selects the items of the hashed half whose ordered keys are from `first` to `last`, both included. */
function isBetween(first: Uint8Array, last: Uint8Array): ItemTest {
  const [firstScore, firstMember] = [first.slice(1, MEMBER_OFFSET), first.subarray(MEMBER_OFFSET)];
  const [lastScore, lastMember] = [last.slice(1, MEMBER_OFFSET), last.subarray(MEMBER_OFFSET)];
  return (pages, leaf, index) => {
    const key = leaf.keyAt(index);
    const value = leaf.valueAt(index);
    return (
      (compareField(pages, leaf, value, 0, lastScore) ||
        compareField(pages, leaf, key, HASH_BYTES, lastMember)) <= 0 &&
      (compareField(pages, leaf, value, 0, firstScore) ||
        compareField(pages, leaf, key, HASH_BYTES, firstMember)) >= 0
    );
  };
}

/** With one byte of `padding`, the result is the smallest key after that of the member. */
function orderedKey(score: number, member: Uint8Array, padding = 0): Uint8Array {
  const key = new Uint8Array(MEMBER_OFFSET + member.length + padding);
  scratch.setFloat64(0, score === 0 ? 0 : score);
  const mask = score < 0 ? 0xff : 0;
  key[0] = ORDERED;
  for (let i = 0; i < 8; i++) key[1 + i] = scratch.getUint8(i) ^ (i === 0 ? mask | 0x80 : mask);
  copyBytes(key, MEMBER_OFFSET, member, 0, member.length);
  return key;
}

function decodeScore(bytes: Uint8Array, at: number): number {
  const mask = bytes[at]! < 0x80 ? 0xff : 0;
  for (let i = 0; i < 8; i++) scratch.setUint8(i, bytes[at + i]! ^ (i === 0 ? mask | 0x80 : mask));
  return scratch.getFloat64(0);
}

function decodeEntry(key: Uint8Array): ScoredMember {
  return { member: key.slice(MEMBER_OFFSET), score: decodeScore(key, 1) };
}

function memberOf({ member }: ScoredMember): Uint8Array {
  return member;
}

function bytesOfEntry({ member }: ScoredMember): number {
  return member.length;
}
