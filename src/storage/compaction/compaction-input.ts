/**
 * The input of a compaction: merges sorted runs of tables into one sequence. A compaction only reads forward
 * and to the end, so this is faster than the `MergeCursor` of readers:
 *
 * - A table is open only while it is read, 256 KiB at a time, past the block cache.
 * - Six bytes of each run's next key, behind the prefix that all keys share, are kept as a number. Most
 *   comparisons compare two numbers.
 */
import type { FileSystem } from "../../env/env.ts";
import { compareRanges, type Entry, NO_ENTRY } from "../entry.ts";
import { filePath } from "../files/file-names.ts";
import type { Cursor } from "../iterator/cursor.ts";
import type { RangeTombstone } from "../range-tombstones/range-tombstone.ts";
import { TableReader } from "../table/table-reader.ts";

const READ_AHEAD_BYTES = 256 * 1024;
const PREFIX_BYTES = 6;

export class CompactionInput {
  valid = false;
  /** The current entry. The next move changes the object. */
  entry: Entry = NO_ENTRY;
  readonly #runs: readonly Run[];
  /** A binary heap of the runs that have an entry left. */
  readonly #heap: Run[] = [];

  /**
   * `runs`: file numbers of disjoint tables in key order. `sharedBytes`: length of the prefix that all keys
   * share.
   */
  constructor(fs: FileSystem, directory: string, runs: readonly (readonly number[])[], sharedBytes: number) {
    this.#runs = runs.map((numbers) => new Run(fs, directory, numbers, sharedBytes));
  }

  /** Moves to the first entry. Throws `CORRUPT` or `FileError`, as `next` does. */
  start(): void {
    const heap = this.#heap;
    for (const run of this.#runs) {
      run.next();
      if (run.valid) heap.push(run);
    }
    for (let i = (heap.length >> 1) - 1; i >= 0; i--) this.#siftDown(i);
    this.#publish();
  }

  next(): void {
    const heap = this.#heap;
    const top = heap[0]!;
    top.next();
    if (!top.valid) {
      const last = heap.pop()!;
      if (heap.length > 0) heap[0] = last;
    }
    this.#siftDown(0);
    this.#publish();
  }

  /** Closes the open tables. */
  close(): void {
    for (const run of this.#runs) run.close();
  }

  #siftDown(from: number): void {
    const heap = this.#heap;
    const { length } = heap;
    let at = from;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= length) return;
      if (child + 1 < length && compare(heap[child + 1]!, heap[child]!) < 0) child++;
      if (compare(heap[child]!, heap[at]!) >= 0) return;
      const moved = heap[at]!;
      heap[at] = heap[child]!;
      heap[child] = moved;
      at = child;
    }
  }

  #publish(): void {
    const top = this.#heap[0];
    this.valid = top !== undefined;
    if (top !== undefined) this.entry = top.entry;
  }
}

/** The range tombstones of a table. Throws `CORRUPT` or `FileError`. */
export function readRangeTombstones(
  fs: FileSystem,
  directory: string,
  number: number,
): readonly RangeTombstone[] {
  const reader = TableReader.open(fs, filePath(directory, number, "table"), number);
  try {
    return reader.rangeTombstones();
  } finally {
    reader.close();
  }
}

/** Disjoint tables in key order, read one after the other. */
class Run {
  valid = false;
  entry: Entry = NO_ENTRY;
  /** The first bytes of the entry's key as a number. Different keys can have the same. */
  prefix = 0;
  readonly #fs: FileSystem;
  readonly #directory: string;
  readonly #numbers: readonly number[];
  readonly #sharedBytes: number;
  #next = 0;
  #reader: TableReader | undefined;
  #cursor: Cursor | undefined;

  /** `next` moves to the first entry. */
  constructor(fs: FileSystem, directory: string, numbers: readonly number[], sharedBytes: number) {
    this.#fs = fs;
    this.#directory = directory;
    this.#numbers = numbers;
    this.#sharedBytes = sharedBytes;
  }

  next(): void {
    let cursor = this.#cursor;
    if (cursor !== undefined) cursor.next();
    // A table may have range tombstones only.
    while (cursor === undefined || !cursor.valid) {
      this.close();
      const number = this.#numbers[this.#next++];
      if (number === undefined) {
        this.valid = false;
        return;
      }
      const path = filePath(this.#directory, number, "table");
      this.#reader = TableReader.open(this.#fs, path, number, undefined, READ_AHEAD_BYTES);
      cursor = this.#reader.cursor();
      this.#cursor = cursor;
      cursor.seekToFirst();
      this.entry = cursor.entry;
    }
    this.valid = true;
    this.prefix = prefixOf(this.entry, this.#sharedBytes);
  }

  close(): void {
    this.#reader?.close();
    this.#reader = undefined;
    this.#cursor = undefined;
  }
}

function prefixOf({ keyBytes, keyStart, keyEnd }: Entry, sharedBytes: number): number {
  const at = keyStart + sharedBytes;
  if (at + PREFIX_BYTES <= keyEnd) {
    const high = (keyBytes[at]! << 16) | (keyBytes[at + 1]! << 8) | keyBytes[at + 2]!;
    const low = (keyBytes[at + 3]! << 16) | (keyBytes[at + 4]! << 8) | keyBytes[at + 5]!;
    return high * 0x100_0000 + low;
  }
  let prefix = 0;
  for (let i = at; i < at + PREFIX_BYTES; i++) prefix = prefix * 256 + (i < keyEnd ? keyBytes[i]! : 0);
  return prefix;
}

/** Compares the current entries of two runs. */
function compare(a: Run, b: Run): number {
  if (a.prefix !== b.prefix) return a.prefix - b.prefix;
  const { entry } = a;
  const other = b.entry;
  const order = compareRanges(
    entry.keyBytes,
    entry.keyStart,
    entry.keyEnd,
    other.keyBytes,
    other.keyStart,
    other.keyEnd,
  );
  return order !== 0 ? order : other.sequence - entry.sequence;
}
