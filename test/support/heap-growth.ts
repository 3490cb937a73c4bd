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
