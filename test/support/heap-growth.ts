import { heapStats } from "bun:jsc";

/** By how many bytes `work` grows the heap, after garbage collection. */
export function heapGrowth(work: () => void): number {
  const heapBytes = (): number => {
    Bun.gc(true);
    return heapStats().heapSize;
  };
  const before = heapBytes();
  work();
  return heapBytes() - before;
}

/**
 * The least growth of the heap in three runs of `work`. A leak shows in every run. The runtime can also keep
 * an earlier version of a `Map` alive for a while, and with it all later versions, which adds megabytes to
 * one run.
 */
export function steadyHeapGrowth(work: () => void): number {
  return Math.min(heapGrowth(work), heapGrowth(work), heapGrowth(work));
}
