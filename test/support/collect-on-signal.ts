/**
 * Preloaded into a node. At SIGUSR2, it collects garbage and prints the bytes that are still reachable,
 * including buffers.
 */
import { heapStats } from "bun:jsc";

process.on("SIGUSR2", () => {
  Bun.gc(true);
  console.log(`reachable bytes: ${heapStats().heapSize}`);
});
