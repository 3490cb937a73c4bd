/**
 * Reads the log files when the store opens (`docs/internals/formats/wal.md` is the reference). Every file is
 * read twice, record by record: first to check it, before anything is changed, then to apply its batches.
 * Only one record at a time is in memory.
 */
import type { FileSystem } from "../../env/env.ts";
import { AssertionError } from "../../lib/assert.ts";
import { readU32, readU64 } from "../encoding.ts";
import { filePath } from "../files/file-names.ts";
import { corrupt } from "../storage-error.ts";
import { assertBatch, BATCH_HEADER_BYTES } from "../write-batch.ts";
import { settleTail } from "./record-log.ts";
import { RecordReader } from "./record-reader.ts";
import { lostWalFile } from "./wal-anchor.ts";
import { WAL_MAGIC, type WalFile } from "./wal-files.ts";

export const RECORD_BATCH = 1;
/** The last record of a log that was closed cleanly. It proves that everything before it is complete. */
export const RECORD_END = 2;

/** Where the log continues. */
export interface RecoveredWal {
  /** The highest record number in use. */
  readonly lastRecord: number;
  /** Files with records that are not in tables. */
  readonly files: readonly WalFile[];
}

/** The result of `surveyWal`. */
export interface WalSurvey extends RecoveredWal {
  /** Everything before this offset in the last file was durable. The rest must be made durable. */
  readonly durableOffset: number;
  /** The last file that was begun. */
  readonly last: WalFile | undefined;
}

/**
 * Checks the log files `numbers` (ascending) without changing anything. Throws `CORRUPT` for damage, and for
 * missing records above `flushedRecord`.
 */
export function surveyWal(
  fs: FileSystem,
  directory: string,
  numbers: readonly number[],
  flushedRecord: number,
): WalSurvey {
  const lost = lostWalFile(fs, directory);
  if (lost !== undefined) throw corrupt(lost, 0, "the newest log file is missing");
  const files: WalFile[] = [];
  let lastRecord = flushedRecord;
  let durableOffset = 0;
  let last: WalFile | undefined;
  // From the newest file to the oldest, because the next file says how this one must end.
  let next: number | undefined;
  for (let i = numbers.length - 1; i >= 0; i--) {
    const number = numbers[i]!;
    const reader = new RecordReader(fs, filePath(directory, number, "wal"), WAL_MAGIC, number);
    try {
      const isNewest = i === numbers.length - 1;
      if (reader.headerFault !== undefined && !isNewest) {
        throw corrupt(reader.path, 0, `${reader.headerFault}; a later file shows that this was durable`);
      }
      // A prepared file that was not begun.
      if (reader.headerFault === undefined && reader.mark === 0) continue;
      const found = surveyFile(reader);
      if (next === undefined) reader.refuseUnlessTorn();
      if (reader.headerFault !== undefined) continue;
      // `replayWal` cuts the last file behind its records.
      const fileBytes = next === undefined ? reader.tail : reader.size;
      const file = { number, lastRecord: found, bytes: reader.tail, fileBytes };
      if (next === undefined) {
        last = file;
        durableOffset = reader.durableOffset;
        lastRecord = Math.max(lastRecord, found);
      } else if (found >= next) {
        throw corrupt(reader.path, 0, `it has records up to ${found}, but a later file begins with ${next}`);
      } else if (found + 1 < next && next > flushedRecord + 1) {
        reader.refuse(
          `a later file continues with record ${next}, so records from ${found + 1} on are missing`,
        );
      } else if (found + 1 < next) {
        // All missing records are in tables. But an unreadable record that was durable is still damage.
        reader.refuseUnlessTorn();
      }
      next = reader.mark;
      files.unshift(file);
    } finally {
      reader.close();
    }
  }
  if (next !== undefined && next > flushedRecord + 1) {
    throw corrupt(
      filePath(directory, files[0]!.number, "wal"),
      0,
      `the log continues with record ${next}, but records from ${flushedRecord + 1} on are missing`,
    );
  }
  const needed = files.filter((file) => file.lastRecord > flushedRecord);
  return { lastRecord, files: needed, durableOffset, last };
}

/**
 * Reads all records of a file. Returns the number of the last one, or one less than the number of its first
 * would be.
 */
function surveyFile(reader: RecordReader): number {
  let lastRecord = reader.mark - 1;
  while (reader.next()) {
    if (reader.type === RECORD_END) continue;
    const { path, offset, type, bytes, start, end } = reader;
    if (type !== RECORD_BATCH) throw corrupt(path, offset, `a record has the unknown type ${type}`);
    checkBatch(path, offset, bytes, start, end);
    const number = readU64(bytes, start);
    if (number !== lastRecord + 1)
      throw corrupt(path, offset, `a record has the number ${number}, expected ${lastRecord + 1}`);
    lastRecord = number;
  }
  return lastRecord;
}

/** The checksum is right, so an invalid batch was written that way. It is refused like damage. */
function checkBatch(path: string, offset: number, bytes: Uint8Array, start: number, end: number): void {
  try {
    assertBatch(bytes, start, end);
    readU64(bytes, start);
  } catch (error) {
    if (error instanceof AssertionError) throw corrupt(path, offset, error.message);
    throw error;
  }
}

/**
 * Makes the surveyed log durable, cutting a torn tail, and passes every batch above `flushedRecord` to
 * `apply`, in order. Throws `FileError`.
 */
export async function replayWal(
  fs: FileSystem,
  directory: string,
  survey: WalSurvey,
  flushedRecord: number,
  apply: (
    bytes: Uint8Array,
    start: number,
    end: number,
    count: number,
    record: number,
  ) => Promise<void> | undefined,
): Promise<void> {
  const { last } = survey;
  if (last !== undefined) {
    const handle = fs.open(filePath(directory, last.number, "wal"), "write");
    try {
      settleTail(handle, survey.durableOffset, last.bytes);
    } finally {
      handle.close();
    }
  }
  for (const file of survey.files) {
    const reader = new RecordReader(fs, filePath(directory, file.number, "wal"), WAL_MAGIC, file.number);
    try {
      reader.limit(file.bytes);
      while (reader.next()) {
        if (reader.type === RECORD_END) continue;
        const { bytes, start, end } = reader;
        const record = readU64(bytes, start);
        if (record <= flushedRecord) continue;
        const done = apply(bytes, start + BATCH_HEADER_BYTES, end, readU32(bytes, start + 8), record);
        if (done !== undefined) await done;
      }
      if (reader.fault !== undefined) reader.refuse("it was readable a moment ago");
    } finally {
      reader.close();
    }
  }
}
