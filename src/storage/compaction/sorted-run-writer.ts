import type { FileSystem } from "../../env/env.ts";
import { compareBytes } from "../../lib/bytes.ts";
import type { Entry } from "../entry.ts";
import { filePath } from "../files/file-names.ts";
import type { FragmentedTombstones } from "../range-tombstones/fragmented-tombstones.ts";
import { type TableOptions, TableWriter, type WrittenTable } from "../table/table-writer.ts";
import type { OutputCuts } from "./output-cuts.ts";

export interface SortedRunOptions {
  readonly directory: string;
  /**
   * The file numbers to use, one per table. Once only one is left, its table takes all remaining entries,
   * even beyond `tableBytes`.
   */
  readonly numbers: readonly number[];
  /** The target size of a table. A table ends after the key with which it reaches this size. */
  readonly tableBytes: number;
  readonly table: TableOptions;
  /** Decides where a table ends before it reaches `tableBytes`. */
  readonly cuts?: OutputCuts;
}

/**
 * Writes sorted entries and range tombstones as a sorted run: tables that do not overlap. All versions of a
 * key are in one table. A range tombstone is cut where a table ends, so each part covers only keys of its own
 * table.
 */
export class SortedRunWriter {
  readonly #fs: FileSystem;
  readonly #options: SortedRunOptions;
  readonly #ranges: FragmentedTombstones;
  readonly #written: WrittenTable[] = [];
  #writer: TableWriter | undefined;
  #nextRange = 0;
  /** The part of the current range tombstone that has not been written yet: [`#openStart`, `#openEnd`). */
  #openStart: Uint8Array | undefined;
  #openEnd: Uint8Array | undefined;

  constructor(fs: FileSystem, options: SortedRunOptions, ranges: FragmentedTombstones) {
    this.#fs = fs;
    this.#options = options;
    this.#ranges = ranges;
  }

  /**
   * Adds the next entry. `isFirstOfKey` says that no version of its key was added yet. Throws `FileError`.
   */
  add(entry: Entry, isFirstOfKey: boolean): void {
    if (isFirstOfKey) {
      if (this.#openStart !== undefined || this.#nextRange < this.#ranges.count) {
        this.#rangesUpTo(entry.keyBytes.subarray(entry.keyStart, entry.keyEnd));
      }
      const { keyBytes, keyStart, keyEnd } = entry;
      const early = this.#options.cuts?.cutsBefore(keyBytes, keyStart, keyEnd) === true;
      if (this.#isFull(early)) this.#cut(keyBytes.slice(keyStart, keyEnd));
    }
    this.#currentWriter().add(entry);
  }

  /** Completes the last table. All tables are then synced, but the caller must sync the directory. */
  finish(): WrittenTable[] {
    this.#rangesUpTo(undefined);
    this.#endTable();
    return this.#written;
  }

  abandon(): void {
    this.#writer?.abandon();
    for (const { number } of this.#written) {
      this.#fs.remove(filePath(this.#options.directory, number, "table"));
    }
  }

  /**
   * Writes the range tombstones that end at or before `key`, or all if `key` is `undefined`. A tombstone that
   * covers `key` is left pending in `#openStart` and `#openEnd`.
   */
  #rangesUpTo(key: Uint8Array | undefined): void {
    const { starts, ends } = this.#ranges;
    for (;;) {
      if (this.#openEnd !== undefined && (key === undefined || compareBytes(this.#openEnd, key) <= 0)) {
        this.#writeOpen(this.#openEnd);
      }
      const start = starts[this.#nextRange];
      if (start === undefined || (key !== undefined && compareBytes(start, key) > 0)) return;
      if (this.#isFull(this.#options.cuts?.passesBoundary(start, 0, start.length))) this.#cut(start);
      this.#openStart = start;
      this.#openEnd = ends[this.#nextRange++]!;
    }
  }

  #isFull(early = false): boolean {
    const writer = this.#writer;
    return (
      writer !== undefined &&
      (early || writer.byteLength >= this.#options.tableBytes) &&
      this.#written.length + 1 < this.#options.numbers.length
    );
  }

  /** Ends the table before `key`, the first key of the next one. */
  #cut(key: Uint8Array): void {
    const end = this.#openEnd;
    this.#writeOpen(key);
    this.#endTable();
    if (end === undefined) return;
    // The current range tombstone extends beyond `key`, so the next table gets the rest of it.
    this.#openStart = key;
    this.#openEnd = end;
  }

  #writeOpen(end: Uint8Array): void {
    const start = this.#openStart;
    if (start === undefined) return;
    // Skip an empty range, which arises if the tombstone begins exactly where the table ends.
    if (compareBytes(start, end) < 0) {
      const writer = this.#currentWriter();
      for (const sequence of this.#ranges.sequences[this.#nextRange - 1]!) {
        writer.addRangeTombstone(start, end, sequence);
      }
    }
    this.#openStart = undefined;
    this.#openEnd = undefined;
  }

  #currentWriter(): TableWriter {
    if (this.#writer === undefined) {
      const { directory, numbers, table } = this.#options;
      this.#writer = new TableWriter(this.#fs, directory, numbers[this.#written.length]!, table);
    }
    return this.#writer;
  }

  #endTable(): void {
    const writer = this.#writer;
    if (writer === undefined) return;
    this.#written.push(writer.finish());
    this.#writer = undefined;
    this.#options.cuts?.ended();
  }
}
