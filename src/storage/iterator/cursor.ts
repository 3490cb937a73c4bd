import { type Entry, SEQUENCE_MAX } from "../entry.ts";
import { endsBefore, type KeyRange } from "../key-range.ts";

/**
 * A position among the sorted entries of a block, a memtable, a table, a level, or all of them merged.
 * LevelDB calls this the internal iterator: it shows every version of a key, tombstones included.
 */
export interface Cursor {
  /** Whether the cursor is at an entry. `entry` is meaningful only then. */
  valid: boolean;
  /** The entry. The next move may change or replace the object. */
  entry: Entry;

  seekToFirst(): void;
  seekToLast(): void;
  /** Moves to the first entry at or after (key, sequence). */
  seek(key: Uint8Array, sequence: number): void;
  /** Moves to the last entry whose key is below `key`. */
  seekBefore(key: Uint8Array): void;
  next(): void;
  prev(): void;
}

/** Whether there is any entry in `range`, even an old version or a tombstone. Moves the cursor. */
export function hasEntryIn(cursor: Cursor, range: KeyRange): boolean {
  cursor.seek(range.smallestKey, SEQUENCE_MAX);
  if (!cursor.valid) return false;
  const { keyBytes, keyStart, keyEnd } = cursor.entry;
  return !endsBefore(range, keyBytes.subarray(keyStart, keyEnd));
}
