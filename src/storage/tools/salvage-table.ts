import type { FileSystem } from "../../env/env.ts";
import { copyAttributes } from "../attributes.ts";
import { Entry } from "../entry.ts";
import { filePath } from "../files/file-names.ts";
import { type TableOptions, TableWriter, type WrittenTable } from "../table/table-writer.ts";
import { type DataEntry, entriesOf, isBehind } from "./data-block.ts";
import { surveyTable } from "./table-survey.ts";

/** The readable part of a damaged table. */
export interface Salvaged {
  /** The new table, synced; `undefined` if nothing could be read. */
  readonly table: WrittenTable | undefined;
  readonly entries: number;
}

/**
 * Writes the readable entries of table `number` as a new table `newNumber`. The caller syncs the directory.
 * Throws `FileError`, and then leaves no new table.
 */
export function salvageTable(
  fs: FileSystem,
  directory: string,
  number: number,
  newNumber: number,
  options: TableOptions,
): Salvaged {
  const writer = new TableWriter(fs, directory, newNumber, options);
  try {
    const entry = new Entry();
    let last: DataEntry | undefined;
    for (const part of surveyTable(fs, filePath(directory, number, "table"), number)) {
      if (part.kind === "rangeTombstones") {
        for (const { start, end, sequence } of part.tombstones)
          writer.addRangeTombstone(start, end, sequence);
      }
      if (part.kind !== "data") continue;
      for (const found of entriesOf(part.block)) {
        if (last !== undefined && !isBehind(found, last)) continue;
        writer.add(asEntry(found, entry));
        last = found;
      }
    }
    if (writer.entries === 0 && writer.rangeTombstones === 0) {
      writer.abandon();
      return { table: undefined, entries: 0 };
    }
    const { entries } = writer;
    return { table: writer.finish(), entries };
  } catch (error) {
    writer.abandon();
    throw error;
  }
}

function asEntry(found: DataEntry, entry: Entry): Entry {
  const { key, sequence, tombstone, value } = found;
  entry.keyBytes = key;
  entry.keyEnd = key.length;
  entry.sequence = sequence;
  entry.tombstone = tombstone;
  copyAttributes(found, entry);
  entry.valueBytes = value;
  entry.valueEnd = value.length;
  return entry;
}
