/**
 * Reads a store's tables in key order without opening the store, which would change its directory. It skips
 * damaged blocks, so it yields what the tables hold after a repair. It does not read the write-ahead log.
 */
import type { FileSystem } from "../../env/env.ts";
import { compareBytes, equalBytes } from "../../lib/bytes.ts";
import { filePath } from "../files/file-names.ts";
import type { RangeTombstone } from "../range-tombstones/range-tombstone.ts";
import { type DataEntry, entriesOf, isBehind } from "./data-block.ts";
import { surveyTable, type TablePart } from "./table-survey.ts";

export interface ReadTable {
  readonly number: number;
  readonly level: number;
  /** Missing for a damaged table. */
  readonly smallestKey?: Uint8Array;
}

export interface LeveledEntry {
  readonly entry: DataEntry;
  /** The level of the entry's table. */
  readonly level: number;
}

interface OpenTable extends LeveledEntry {
  entry: DataEntry;
  readonly rest: Generator<DataEntry, void, void>;
}

const NO_KEY = new Uint8Array(0);

/** The newest readable version of each key that is not deleted. Expired values are included. */
export function* readableEntries(
  fs: FileSystem,
  directory: string,
  tables: readonly ReadTable[],
): Generator<LeveledEntry, void, void> {
  const startOf = (table: ReadTable): Uint8Array => table.smallestKey ?? NO_KEY;
  // A table is opened only when the keys reach it, because a store may have thousands.
  const waiting = tables.toSorted((a, b) => compareBytes(startOf(b), startOf(a)));
  const open = new Set<OpenTable>();
  const deleted = new DeletedRanges();
  let lastKey: Uint8Array | undefined;
  try {
    for (;;) {
      let first: OpenTable | undefined;
      for (const table of open) if (first === undefined || isBehind(first.entry, table.entry)) first = table;
      const next = waiting.at(-1);
      if (next !== undefined && (first === undefined || compareBytes(startOf(next), first.entry.key) <= 0)) {
        waiting.pop();
        const survey = () => surveyTable(fs, filePath(directory, next.number, "table"), next.number);
        for (const part of survey()) {
          if (part.kind === "rangeTombstones") deleted.add(part.tombstones);
          // Only a search in a table without an index finds the range tombstones behind the data.
          if (part.kind === "topIndex") break;
        }
        const rest = entriesOfParts(survey());
        const { value: entry } = rest.next();
        if (entry) open.add({ entry, level: next.level, rest });
        continue;
      }
      if (first === undefined) return;
      const { entry, level } = first;
      const isNewest = lastKey === undefined || !equalBytes(entry.key, lastKey);
      if (isNewest && !entry.tombstone && !deleted.covers(entry)) yield { entry, level };
      lastKey = entry.key;
      const { value: following } = first.rest.next();
      if (following) first.entry = following;
      else open.delete(first);
    }
  } finally {
    for (const { rest } of open) rest.return();
  }
}

function* entriesOfParts(parts: Iterable<TablePart>): Generator<DataEntry, void, void> {
  for (const part of parts) if (part.kind === "data") yield* entriesOf(part.block);
}

/** Range tombstones, for lookups in ascending order of the keys. */
class DeletedRanges {
  /** Those that begin after the last key, the first one last. */
  #ahead: RangeTombstone[] = [];
  #begun: RangeTombstone[] = [];

  add(tombstones: readonly RangeTombstone[]): void {
    this.#ahead = [...this.#ahead, ...tombstones].sort((a, b) => compareBytes(b.start, a.start));
  }

  covers({ key, sequence }: DataEntry): boolean {
    while (this.#ahead.length > 0 && compareBytes(this.#ahead.at(-1)!.start, key) <= 0)
      this.#begun.push(this.#ahead.pop()!);
    if (this.#begun.length === 0) return false;
    this.#begun = this.#begun.filter(({ end }) => compareBytes(key, end) < 0);
    return this.#begun.some((tombstone) => tombstone.sequence > sequence);
  }
}
