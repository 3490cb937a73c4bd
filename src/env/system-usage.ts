import { statfsSync } from "node:fs";
import type { ResourceUsage } from "./env.ts";

export const systemUsage: ResourceUsage = {
  cpuSeconds() {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  },
  diskSpace(directory) {
    try {
      const { bavail, blocks, bsize } = statfsSync(directory);
      return blocks > 0 ? { freeBytes: bavail * bsize, totalBytes: blocks * bsize } : undefined;
    } catch {
      // The status must remain available when the disk fails.
      return undefined;
    }
  },
};
