/**
 * Buffers that are large and needed for a moment only, such as the output of a connection while a large value
 * is sent.
 *
 * The operating system takes large blocks back as soon as they are freed, and provides new ones page by page.
 * For values of a megabyte that costs several times as much as copying the bytes. So a few buffers stay with
 * the process. They are kept here and not by their users, so that idle connections hold none.
 */
import { countGarbage } from "./garbage.ts";

/** The smallest buffer that is kept. Smaller ones are cheap to allocate. */
export const LARGE_BUFFER_BYTES = 64 * 1024;
/** Limits of the buffers that wait to be used again. */
let spareBytesMax = 32 * 1024 * 1024;
const SPARE_MAX = 64;
/** A buffer is not used for something much smaller: the next large value would need it. */
const TIMES_TOO_LARGE_MAX = 8;

/** The one that waits longest comes first. */
const spare: Uint8Array<ArrayBuffer>[] = [];
let spareBytes = 0;

export function limitSpareBuffers(bytes: number): void {
  spareBytesMax = bytes;
}

/** A buffer with at least `bytes` bytes, of any content. */
export function takeBuffer(bytes: number): Uint8Array<ArrayBuffer> {
  let best = -1;
  let bestBytes = bytes * TIMES_TOO_LARGE_MAX + 1;
  for (let i = 0; i < spare.length; i++) {
    const { length } = spare[i]!;
    if (length < bytes || length >= bestBytes) continue;
    best = i;
    bestBytes = length;
  }
  if (best < 0) {
    countGarbage(bytes);
    return new Uint8Array(bytes);
  }
  spareBytes -= bestBytes;
  return spare.splice(best, 1)[0]!;
}

/** Frees a buffer without waiting for a garbage collection. Its length, and that of its views, becomes 0. */
export function freeBuffer({ buffer }: Uint8Array): void {
  // Node.js 20 lacks `transfer`.
  (buffer as ArrayBuffer).transfer?.(0);
}

/** Gives a buffer away. Nothing may use it, or a view of it, from now on. */
export function giveBuffer(buffer: Uint8Array<ArrayBuffer>): void {
  if (buffer.length < LARGE_BUFFER_BYTES) return;
  if (buffer.length > spareBytesMax) {
    freeBuffer(buffer);
    return;
  }
  spare.push(buffer);
  spareBytes += buffer.length;
  while (spareBytes > spareBytesMax || spare.length > SPARE_MAX) spareBytes -= spare.shift()!.length;
}
