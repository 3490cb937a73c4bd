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

/**
 * Returns a `readSync` for descriptors of `openDirect`. It reads whole blocks into an aligned buffer, which
 * all files should share, because collecting it as garbage costs more than the reads.
 */
export function alignedReads() {
  let buffer: Uint8Array | undefined;
  return (
    descriptor: number,
    target: Uint8Array,
    offset: number,
    length: number,
    position: number,
  ): number => {
    buffer ??= alignedBuffer();
    const skipped = position % BLOCK_BYTES;
    const wanted = Math.min(READ_BYTES_MAX, Math.ceil((skipped + length) / BLOCK_BYTES) * BLOCK_BYTES);
    const found = nodeFs.readSync(descriptor, buffer, 0, wanted, position - skipped);
    const bytes = buffer.subarray(skipped, Math.min(found, skipped + length));
    target.set(bytes, offset);
    return bytes.length;
  };
}

function alignedBuffer(): Uint8Array {
  const memory = new ArrayBuffer(READ_BYTES_MAX + BLOCK_BYTES);
  return new Uint8Array(memory, BLOCK_BYTES - (ptr(memory) % BLOCK_BYTES), READ_BYTES_MAX);
}
