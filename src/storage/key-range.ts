/**
 * Key ranges of tables: whether a table can hold a key, and whether two tables overlap. Always use these
 * functions. A table that ends with a range tombstone does not include its largest key (`largestKeyIncluded`
 * is false); ignoring that would let tables of a level overlap, or lose what they hide.
 */
import { compareBytes } from "../lib/bytes.ts";

/** The keys from `smallestKey` to `largestKey`. Every `TableMeta` is one. */
export interface KeyRange {
  readonly smallestKey: Uint8Array;
  readonly largestKey: Uint8Array;
  /** False: the range ends just before `largestKey`. */
  readonly largestKeyIncluded: boolean;
}

/** Copies only the range out of a larger object, to keep messages to other threads small. */
export function keyRange({ smallestKey, largestKey, largestKeyIncluded }: KeyRange): KeyRange {
  return { smallestKey, largestKey, largestKeyIncluded };
}

/** The keys from `gte` up to, but not including, `lt`. */
export function rangeBetween(gte: Uint8Array, lt: Uint8Array): KeyRange {
  return { smallestKey: gte, largestKey: lt, largestKeyIncluded: false };
}

/** Whether the whole range is below `key`. */
export function endsBefore(range: KeyRange, key: Uint8Array): boolean {
  const order = compareBytes(range.largestKey, key);
  return order < 0 || (order === 0 && !range.largestKeyIncluded);
}

export function containsKey(range: KeyRange, key: Uint8Array): boolean {
  return compareBytes(range.smallestKey, key) <= 0 && !endsBefore(range, key);
}

/** Whether a key can be in both ranges. */
export function overlap(a: KeyRange, b: KeyRange): boolean {
  return !endsBefore(a, b.smallestKey) && !endsBefore(b, a.smallestKey);
}

/** Compares two ranges by their smallest keys. */
export function byStart(a: KeyRange, b: KeyRange): number {
  return compareBytes(a.smallestKey, b.smallestKey);
}

/** The smallest range that contains all of `ranges`, which must not be empty. */
export function rangeOf(ranges: readonly KeyRange[]): KeyRange {
  let { smallestKey, largestKey, largestKeyIncluded } = ranges[0]!;
  for (const range of ranges) {
    if (compareBytes(range.smallestKey, smallestKey) < 0) smallestKey = range.smallestKey;
    const order = compareBytes(range.largestKey, largestKey);
    if (order > 0) ({ largestKey, largestKeyIncluded } = range);
    else if (order === 0 && range.largestKeyIncluded) largestKeyIncluded = true;
  }
  return { smallestKey, largestKey, largestKeyIncluded };
}

/**
 * The index of the first of `ranges` (disjoint, sorted) that does not end before `key`; `ranges.length` if
 * there is none.
 */
export function firstNotBefore(ranges: readonly KeyRange[], key: Uint8Array): number {
  let low = 0;
  let high = ranges.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (endsBefore(ranges[middle]!, key)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Those of `ranges` (disjoint, sorted) that overlap `range`. */
export function overlapping<Range extends KeyRange>(ranges: readonly Range[], range: KeyRange): Range[] {
  const start = firstNotBefore(ranges, range.smallestKey);
  let end = start;
  while (end < ranges.length && !endsBefore(range, ranges[end]!.smallestKey)) end++;
  return ranges.slice(start, end);
}

/** Merges overlapping ranges. The result is disjoint and sorted, and covers exactly what `ranges` cover. */
export function disjoint(ranges: readonly KeyRange[]): KeyRange[] {
  const result: KeyRange[] = [];
  for (const range of [...ranges].sort(byStart)) {
    const last = result.at(-1);
    if (last === undefined || endsBefore(last, range.smallestKey)) result.push(keyRange(range));
    else result[result.length - 1] = rangeOf([last, range]);
  }
  return result;
}
