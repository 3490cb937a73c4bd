/**
 * Counts the large buffers and the masses of small objects that this thread will soon drop. The runtime frees
 * them only at a collection, and lets hundreds of megabytes pile up before it starts one. A timer cannot
 * help, because a single callback can allocate that much.
 */

let listener: (() => void) | undefined;
let intervalBytes = Number.POSITIVE_INFINITY;
let countedBytes = 0;

/** Calls `collect` each time that `bytes` more have been counted. */
export function onGarbage(bytes: number, collect: () => void): void {
  listener = collect;
  intervalBytes = bytes;
}

/** Returns whether the listener was called. */
export function countGarbage(bytes: number): boolean {
  countedBytes += bytes;
  if (countedBytes < intervalBytes) return false;
  countedBytes = 0;
  listener?.();
  return true;
}
