/**
 * Entries and their order in the engine: by key, and versions of a key from the newest (highest sequence
 * number) to the oldest. So the first version that a reader may see is the one that counts.
 */

import type { Attributes } from "./attributes.ts";
import { hasExpired } from "./attributes.ts";

/** Above all sequence numbers: a read at it sees everything. */
export const SEQUENCE_MAX = Number.MAX_SAFE_INTEGER;

export const NO_BYTES = new Uint8Array(0);

/**
 * One version of a key. Its bytes are places in arrays, so that moving a cursor allocates nothing. `keyBytes`
 * may be overwritten by the cursor's next move, `valueBytes` by the move after that.
 */
export class Entry implements Attributes {
  keyBytes: Uint8Array = NO_BYTES;
  keyStart = 0;
  keyEnd = 0;
  sequence = 0;
  /** The key was deleted: there is no value. */
  tombstone = false;
  expiresAt = 0;
  revision = 0;
  isCollection = false;
  valueBytes: Uint8Array = NO_BYTES;
  valueStart = 0;
  valueEnd = 0;
}

/**
 * Whether a read finds nothing, given the newest entry of the key that it may see: a tombstone, a value that
 * has expired at `now`, or an entry older than the range tombstone with the sequence number
 * `coveringSequence` (0: none).
 */
export function isGone(entry: Entry, coveringSequence: number, now: number): boolean {
  return entry.tombstone || entry.sequence < coveringSequence || hasExpired(entry, now);
}

/** The entry of a cursor that is not at one. */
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

/** Compares an entry's key with `key`. */
export function compareEntryKey(entry: Entry, key: Uint8Array): number {
  return compareRanges(entry.keyBytes, entry.keyStart, entry.keyEnd, key, 0, key.length);
}
