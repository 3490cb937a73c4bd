/**
 * Entries and their order in the engine: by key, and versions of a key from the newest (highest sequence
 * number) to the oldest. So a reader uses the first version that is visible to it.
 */

import type { Attributes } from "./attributes.ts";
import { hasExpired } from "./attributes.ts";

/** Greater than every sequence number. A read at this number sees all writes. */
export const SEQUENCE_MAX = Number.MAX_SAFE_INTEGER;

export const NO_BYTES = new Uint8Array(0);

/**
 * One version of a key. A cursor reuses one `Entry`, so that moving allocates nothing. The key's bytes are
 * valid until the cursor's next move, and the value's bytes for one move longer.
 */
export class Entry implements Attributes {
  keyBytes: Uint8Array = NO_BYTES;
  keyStart = 0;
  keyEnd = 0;
  sequence = 0;
  /** Whether the entry marks the deletion of its key, and so has no value. */
  tombstone = false;
  expiresAt = 0;
  revision = 0;
  isCollection = false;
  valueBytes: Uint8Array = NO_BYTES;
  valueStart = 0;
  valueEnd = 0;
}

/**
 * Whether `entry` is a tombstone, has expired at `now`, or is deleted by a range tombstone.
 * `coveringSequence` is the sequence number of the newest range tombstone over the key, or 0 for none.
 */
export function isGone(entry: Entry, coveringSequence: number, now: number): boolean {
  return entry.tombstone || entry.sequence < coveringSequence || hasExpired(entry, now);
}

/** A placeholder for the entry of a cursor that has no current entry. */
export const NO_ENTRY = new Entry();

/** Compares `a[aStart, aEnd)` with `b[bStart, bEnd)` by unsigned bytes. */
export function compareRanges(
  a: Uint8Array,
  aStart: number,
  aEnd: number,
  b: Uint8Array,
  bStart: number,
  bEnd: number,
): number {
  const aLength = aEnd - aStart;
  const bLength = bEnd - bStart;
  const common = Math.min(aLength, bLength);
  for (let i = 0; i < common; i++) {
    const difference = a[aStart + i]! - b[bStart + i]!;
    if (difference !== 0) return difference;
  }
  return aLength - bLength;
}

/** Compares two entries: by key, then the newer version first. */
export function compareEntries(a: Entry, b: Entry): number {
  const order = compareRanges(a.keyBytes, a.keyStart, a.keyEnd, b.keyBytes, b.keyStart, b.keyEnd);
  return order !== 0 ? order : b.sequence - a.sequence;
}

export function compareEntryKey(entry: Entry, key: Uint8Array): number {
  return compareRanges(entry.keyBytes, entry.keyStart, entry.keyEnd, key, 0, key.length);
}
