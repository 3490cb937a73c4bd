import { Block } from "./block.ts";
import type { TableFile } from "./table-file.ts";
import { BLOCK_TRAILER_BYTES, type BlockPointer, checkBlock, decompressBlock } from "./table-format.ts";

/** Bytes per read. Longer reads are no faster, and push other data out of the processor's cache. */
const STRETCH_BYTES = 64 * 1024;

/**
 * Reads the blocks of a table for one long scan: many at a time, into reused memory, past the block cache.
 * Reading a single block costs a system call, and memory that the system must hand out and the collector must
 * find again. That is more than iterating over its entries.
 */
export class ReadAhead {
  readonly #file: TableFile;
  #now: Stretch | undefined;
  /** The previous stretch: an entry's value stays readable for one more move. */
  #before: Stretch | undefined;

  constructor(file: TableFile) {
    this.#file = file;
  }

  /**
   * The block at `pointer`, checked. Borrowed until the block after the next one is requested. `backward`:
   * the next block is before this one. Throws `CORRUPT` or `FileError`.
   */
  block(pointer: BlockPointer, backward: boolean): Block {
    const file = this.#file;
    const { offset, length } = pointer;
    const end = offset + length + BLOCK_TRAILER_BYTES;
    let stretch = this.#now;
    if (stretch === undefined || offset < stretch.start || end > stretch.end) {
      stretch = this.#read(offset, end, backward);
      if (stretch === undefined) return new Block(file.block(pointer));
    }
    const at = offset - stretch.start;
    const checked = stretch.bytes.subarray(at, at + length + 1);
    const { path } = file.handle;
    const checksum = stretch.data.getBigUint64(at + length + 1, true);
    if (checkBlock(checked, checksum, file.number, offset, path) === "none")
      return new Block(checked, length);
    const stored = stretch.bytes.subarray(at, at + length);
    return new Block(decompressBlock(stored, offset, path, file.longestBlock));
  }

  /**
   * Reads the stretch of the file that begins at `offset`, or ends at `end`. `undefined` if it does not
   * contain the whole block.
   */
  #read(offset: number, end: number, backward: boolean): Stretch | undefined {
    if (end - offset > STRETCH_BYTES) return undefined;
    const stretch = this.#before ?? new Stretch();
    this.#before = this.#now;
    this.#now = stretch;
    stretch.read(this.#file, backward ? Math.max(0, end - STRETCH_BYTES) : offset);
    return end <= stretch.end ? stretch : undefined;
  }
}

/** A stretch of a file, in reused memory. */
class Stretch {
  readonly bytes = new Uint8Array(STRETCH_BYTES);
  readonly data = new DataView(this.bytes.buffer);
  start = 0;
  end = 0;

  /**
   * Reads as much as there is. Reads nothing if the system refuses: a bad sector may be in a part that the
   * scan does not need.
   */
  read(file: TableFile, start: number): void {
    this.start = start;
    this.end = start;
    try {
      this.end += file.readUpTo(this.bytes, start, Math.min(STRETCH_BYTES, file.size - start));
    } catch {
      // The block is then read alone, which reports the error.
    }
  }
}
