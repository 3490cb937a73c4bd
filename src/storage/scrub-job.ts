/**
 * The background job of a scrub: it reads a part of a file from the disk, and verifies its checksums. It
 * decodes no entries, and holds no file open between two parts. So the file may be deleted or reused at any
 * time, and the caller must ignore the damage of a file that is no longer in use.
 */
import type { FileSystem } from "../env/env.ts";
import type { Pause } from "./compaction/job-control.ts";
import { readBigU64 } from "./encoding.ts";
import type { StoredFile } from "./files/stored-file.ts";
import { RecordReader } from "./log/record-reader.ts";
import { readCurrent } from "./manifest/manifest.ts";
import { corrupt, damageOf, markUnreadable } from "./storage-error.ts";
import { Block } from "./table/block.ts";
import { IndexBlock } from "./table/index-block.ts";
import { Partition } from "./table/partition.ts";
import { TableFile } from "./table/table-file.ts";
import {
  BLOCK_TRAILER_BYTES,
  checkBlock,
  decodeFooter,
  decodeProperties,
  FOOTER_BYTES,
} from "./table/table-format.ts";

export const SCRUB_JOB = "storage.scrub";

export interface ScrubArgument {
  readonly file: StoredFile;
  /** 0, or the result of the previous job. */
  readonly from: number;
  /** The job ends with the block or record that reaches this many bytes. */
  readonly bytesMax: number;
}

type Files = Pick<FileSystem, "open">;

/** A flush waits for at most one such read. */
const READ_BYTES = 256 * 1024;

/**
 * Returns the offset at which the next job continues, or `file.bytes` at the end. `damageOf` recognizes the
 * errors that mean damage.
 */
export async function scrubFile(fs: FileSystem, argument: ScrubArgument, pause: Pause): Promise<number> {
  const { file, from } = argument;
  const direct: Files = { open: (path) => fs.open(path, "direct") };
  try {
    if (file.kind === "table") return await scrubTable(direct, argument, pause);
    if (file.kind === "records") return await scrubRecords(direct, file.magic, argument, pause);
    readCurrent(direct, file.path);
    return file.bytes;
  } catch (error) {
    throw damageOf(error) === undefined ? markUnreadable(error, file.path, from) : error;
  }
}

async function scrubTable(fs: Files, { file, from, bytesMax }: ScrubArgument, pause: Pause): Promise<number> {
  const { path, number, bytes } = file;
  const handle = fs.open(path, "read");
  try {
    const table = new TableFile(handle, number);
    if (table.size !== bytes) throw corrupt(path, 0, `the table has ${table.size} bytes, expected ${bytes}`);
    const footer = decodeFooter(table.bytes(bytes - FOOTER_BYTES, FOOTER_BYTES), path, bytes);
    table.longestBlock = decodeProperties(table.block(footer.properties)).longestBlock;
    if (from === 0 && footer.rangeTombstones.length > 0) table.block(footer.rangeTombstones);
    const topIndex = new IndexBlock(new Block(table.block(footer.topIndex)));
    let read: Uint8Array = new Uint8Array(0);
    let readAt = 0;
    // A partition follows its data blocks.
    for (let i = topIndex.countUpTo(from); i < topIndex.count; i++) {
      const partitionAt = topIndex.pointer(i);
      const { index } = new Partition(table.block(partitionAt));
      for (let block = index.countUpTo(from - 1); block < index.count; block++) {
        const { offset, length } = index.pointer(block);
        if (offset >= from + bytesMax) return offset;
        const total = length + BLOCK_TRAILER_BYTES;
        if (offset + total > readAt + read.length) {
          await pause();
          readAt = offset;
          read = table.bytes(offset, Math.max(total, Math.min(READ_BYTES, partitionAt.offset - offset)));
        }
        const end = offset - readAt + length + 1;
        checkBlock(read.subarray(offset - readAt, end), readBigU64(read, end), number, offset, path);
      }
    }
    return bytes;
  } finally {
    handle.close();
  }
}

async function scrubRecords(
  fs: Files,
  magic: string,
  { file, from, bytesMax }: ScrubArgument,
  pause: Pause,
): Promise<number> {
  const reader = new RecordReader(fs, file.path, magic, file.number);
  try {
    reader.limit(file.bytes);
    if (from > 0) reader.tail = from;
    do {
      const { base } = reader;
      if (!reader.next()) reader.refuse(`the file was durable up to offset ${file.bytes}`);
      if (reader.base !== base) await pause();
    } while (reader.tail < Math.min(file.bytes, from + bytesMax));
    return reader.tail;
  } finally {
    reader.close();
  }
}
