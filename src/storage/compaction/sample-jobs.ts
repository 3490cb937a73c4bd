/**
 * The jobs that read tables for the garbage survey (`garbage-survey.ts`). They run on the background thread,
 * so they neither block the event loop nor displace blocks from the cache.
 */
import { FileError, type FileSystem } from "../../env/env.ts";
import { goneAt } from "../attributes.ts";
import { type Entry, SEQUENCE_MAX } from "../entry.ts";
import { filePath } from "../files/file-names.ts";
import { FragmentedTombstones } from "../range-tombstones/fragmented-tombstones.ts";
import { StorageError } from "../storage-error.ts";
import { bloomHash } from "../table/bloom.ts";
import { TableReader } from "../table/table-reader.ts";
import { checkStop, type Pause } from "./job-control.ts";

/** A job lets flushes and compactions run after this many samples or lookups. */
const PAUSE_ITEMS = 32;

export interface Version {
  readonly sequence: number;
  /** The time from which the version has no value: 0 for a deletion, and infinite if it never expires. */
  readonly goneAt: number;
}

export interface Sample extends Version {
  readonly key: Uint8Array;
}

export interface TablesArgument<Item> {
  readonly directory: string;
  /** What to read, by the file number of the table. */
  readonly items: ReadonlyMap<number, readonly Item[]>;
  /** Shared memory: see `checkStop`. */
  readonly stop: Int32Array;
}

/** Returns the entries that occupy the given ascending offsets of each table's file. */
export function sampleTables(
  fs: FileSystem,
  argument: TablesArgument<number>,
  pause: Pause,
): Promise<Map<number, Sample[]>> {
  return readTables(fs, argument, pause, function* (reader, offsets) {
    for (const entry of reader.entriesAt(offsets))
      yield { key: entry.keyBytes.slice(entry.keyStart, entry.keyEnd), ...versionOf(entry, 0)! };
  });
}

/** Returns the newest version that each table has of the given keys. */
export function lookUpKeys(
  fs: FileSystem,
  argument: TablesArgument<Uint8Array>,
  pause: Pause,
): Promise<Map<number, (Version | undefined)[]>> {
  return readTables(fs, argument, pause, function* (reader, keys) {
    const ranges = FragmentedTombstones.of(reader.rangeTombstones());
    for (const key of keys) {
      const entry = reader.get(key, SEQUENCE_MAX, bloomHash(key));
      yield versionOf(entry, ranges.newestOver(key, 0, key.length, SEQUENCE_MAX));
    }
  });
}

/** The newer of `entry` and the range tombstone over its key. `coveringSequence` is 0 if there is none. */
export function versionOf(entry: Entry | undefined, coveringSequence: number): Version | undefined {
  if (entry === undefined || entry.sequence < coveringSequence)
    return coveringSequence === 0 ? undefined : { sequence: coveringSequence, goneAt: 0 };
  return {
    sequence: entry.sequence,
    goneAt: entry.tombstone ? 0 : goneAt(entry) || Number.POSITIVE_INFINITY,
  };
}

/** The result leaves out the tables that cannot be read. A read that needs them will report the error. */
async function readTables<Item, Result>(
  fs: FileSystem,
  { directory, items, stop }: TablesArgument<Item>,
  pause: Pause,
  read: (reader: TableReader, items: readonly Item[]) => Iterable<Result>,
): Promise<Map<number, Result[]>> {
  const results = new Map<number, Result[]>();
  let count = 0;
  for (const [number, wanted] of items) {
    let reader: TableReader | undefined;
    try {
      reader = TableReader.open(fs, filePath(directory, number, "table"), number);
      const found: Result[] = [];
      for (const result of read(reader, wanted)) {
        found.push(result);
        if (++count % PAUSE_ITEMS === 0) await pause();
        checkStop(stop);
      }
      results.set(number, found);
    } catch (error) {
      if (!(error instanceof StorageError || error instanceof FileError)) throw error;
    } finally {
      reader?.close();
    }
  }
  return results;
}
