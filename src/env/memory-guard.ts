import { onGarbage } from "../lib/garbage.ts";

/**
 * Shares of the memory limit: from where garbage is collected, and how much the process must grow before the
 * next collection.
 */
const COLLECTION_SHARE = 0.6;
const GROWTH_SHARE = 0.05;
const CHECK_MS = 100;
const CHECK_BYTES = 4 * 1024 * 1024;

/**
 * Collects garbage whenever the process comes near its memory limit. The runtime lets the buffers of large
 * requests pile up to several hundred megabytes, which is harmless on a large machine, but gets a small
 * container killed.
 */
export function guardMemory(limitBytes: number): void {
  const check = memoryCheck(limitBytes, process.memoryUsage.rss, () => Bun.gc(true));
  setInterval(check, CHECK_MS).unref();
  onGarbage(CHECK_BYTES, check);
}

export function memoryCheck(
  limitBytes: number,
  residentBytes: () => number,
  collect: () => void,
): () => boolean {
  let lowestBytes = 0;
  return () => {
    const bytes = residentBytes();
    // Freed memory returns to the system with a delay.
    lowestBytes = Math.min(lowestBytes, bytes);
    if (bytes < Math.max(COLLECTION_SHARE * limitBytes, lowestBytes + GROWTH_SHARE * limitBytes))
      return false;
    collect();
    lowestBytes = residentBytes();
    return true;
  };
}
