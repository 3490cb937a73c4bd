import { readFileSync, statfsSync } from "node:fs";
import type { ResourceUsage } from "./env.ts";

export const systemUsage: ResourceUsage = {
  cpuSeconds() {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  },
  threadTimes() {
    try {
      const [runningNs, waitingNs] = readFileSync("/proc/thread-self/schedstat", "latin1").split(" ");
      return { runningMs: Number(runningNs) / 1e6, waitingMs: Number(waitingNs) / 1e6 };
    } catch {
      // Only Linux has this file, and reading it needs a free file descriptor.
      return undefined;
    }
  },
  diskSpace(directory) {
    try {
      const { bavail, blocks, bsize, frsize } = statfsSync(directory);
      // On Linux, `bsize` is only the preferred size of a transfer, and can be far larger than a block.
      const blockBytes = frsize || bsize;
      return blocks > 0 ? { freeBytes: bavail * blockBytes, totalBytes: blocks * blockBytes } : undefined;
    } catch {
      // The status must remain available when the disk fails.
      return undefined;
    }
  },
};
