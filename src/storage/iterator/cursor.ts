import type { Entry } from "../entry.ts";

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
