/** Reads that bypass the page cache (`O_DIRECT`), so that they see what the disk holds, and evict nothing. */
import { ptr } from "bun:ffi";
import * as nodeFs from "node:fs";
import { codeOf } from "./file-errors.ts";

/** The address, the position and the length of a direct read must be multiples of the disk's block size. */
const BLOCK_BYTES = 4096;
const READ_BYTES_MAX = 1024 * 1024;

/** Returns the descriptor. Opens the file for ordinary reads if its file system has no direct ones. */
export function openDirect(path: string): number {
  const { O_RDONLY, O_DIRECT = 0 } = nodeFs.constants;
  try {
    return nodeFs.openSync(path, O_RDONLY | O_DIRECT);
  } catch (error) {
    if (codeOf(error) !== "EINVAL") throw error;
    return nodeFs.openSync(path, O_RDONLY);
  }
}

export type Read = (
  descriptor: number,
  target: Uint8Array,
  offset: number,
  length: number,
  position: number,
) => number;

/**
 * Returns a function that makes the `Read` for a file that `openDirect` has opened.
 *
 * Some file systems accept the flag, but fail a read with `EINVAL` because they need a larger alignment, such
 * as a page of 64 KiB. Such a read is repeated through the page cache.
 */
export function directReads(read: Read): (path: string) => Read {
  const readAligned = alignedReads(read);
  return (path) => (descriptor, target, offset, length, position) => {
    try {
      return readAligned(descriptor, target, offset, length, position);
    } catch (error) {
      if (codeOf(error) !== "EINVAL") throw error;
    }
    const ordinary = nodeFs.openSync(path, "r");
    try {
      return read(ordinary, target, offset, length, position);
    } finally {
      nodeFs.closeSync(ordinary);
    }
  };
}

/**
 * Reads whole blocks into an aligned buffer. All files share that buffer, because collecting it as garbage
 * costs more than the reads.
 */
function alignedReads(read: Read): Read {
  let buffer: Uint8Array | undefined;
  return (descriptor, target, offset, length, position) => {
    buffer ??= alignedBuffer();
    const skipped = position % BLOCK_BYTES;
    const wanted = Math.min(READ_BYTES_MAX, Math.ceil((skipped + length) / BLOCK_BYTES) * BLOCK_BYTES);
    const found = read(descriptor, buffer, 0, wanted, position - skipped);
    const bytes = buffer.subarray(skipped, Math.min(found, skipped + length));
    target.set(bytes, offset);
    return bytes.length;
  };
}

function alignedBuffer(): Uint8Array {
  const memory = new ArrayBuffer(READ_BYTES_MAX + BLOCK_BYTES);
  return new Uint8Array(memory, BLOCK_BYTES - (ptr(memory) % BLOCK_BYTES), READ_BYTES_MAX);
}
