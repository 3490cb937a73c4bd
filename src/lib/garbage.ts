/**
 * Counts the large buffers and the masses of small objects that this thread will soon drop. The runtime frees
 * them only at a collection, and lets hundreds of megabytes pile up before it starts one. A timer cannot
 * help, because a single callback can allocate that much.
 */

let listener: (() => boolean) | undefined;
let intervalBytes = Number.POSITIVE_INFINITY;
let countedBytes = 0;

/** Calls `collect` each time that `bytes` more have been counted. It returns whether it has collected. */
export function onGarbage(bytes: number, collect: () => boolean): void {
  listener = collect;
  intervalBytes = bytes;
}

/** Returns whether garbage was collected. */
export function countGarbage(bytes: number): boolean {
  countedBytes += bytes;
  if (countedBytes < intervalBytes) return false;
  countedBytes = 0;
  return listener?.() === true;
}
