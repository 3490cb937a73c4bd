import { readFileSync } from "node:fs";
import { totalmem } from "node:os";
import type { MachineLimits, MemoryUse } from "./env.ts";

/**
 * Where the memory limit of a control group is, by version: the folder of the groups, and the files in each.
 */
const V1 = { folder: "/sys/fs/cgroup/memory", files: ["memory.limit_in_bytes"] } as const;
const V2 = { folder: "/sys/fs/cgroup", files: ["memory.max", "memory.high"] } as const;

/** What this process may use now. */
export function systemLimits(): MachineLimits {
  return {
    openFilesMax: openFilesMax(),
    memoryBytes: Math.min(
      totalmem(),
      groupMemoryBytes((path) => readFileSync(path, "utf8")),
    ),
  };
}

export function systemMemoryUse(): MemoryUse {
  const { rss, heapUsed } = process.memoryUsage();
  return { residentBytes: rss, heapBytes: heapUsed };
}

/** The soft limit. Bun raises it to the hard limit when it starts. */
function openFilesMax(): number {
  const report = process.report?.getReport() as
    | { readonly userLimits?: { readonly open_files?: { readonly soft?: number | "unlimited" } } }
    | undefined;
  const soft = report?.userLimits?.open_files?.soft;
  return typeof soft === "number" ? soft : Number.POSITIVE_INFINITY;
}

/**
 * The lowest memory limit of this process' control group and the groups around it. `read` returns the content
 * of a file, or throws.
 */
export function groupMemoryBytes(read: (path: string) => string): number {
  let lowest = Number.POSITIVE_INFINITY;
  const readLimit = (path: string): void => {
    const text = attempt(() => read(path).trim());
    // "max" is no limit.
    if (text !== undefined && /^\d+$/.test(text)) lowest = Math.min(lowest, Number(text));
  };
  // Each line is `number:controllers:/path`. Version 2 has one group for all controllers, and names none.
  for (const line of (attempt(() => read("/proc/self/cgroup")) ?? "").split("\n")) {
    const [, controllers, ...rest] = line.split(":");
    if (controllers === undefined) continue;
    const version = controllers === "" ? V2 : controllers.split(",").includes("memory") ? V1 : undefined;
    if (version === undefined) continue;
    // In a container the path may be that of the host, which does not exist here. Its own group is the top
    // folder then.
    const names = rest.join(":").split("/").filter(Boolean);
    for (let length = names.length; length >= 0; length--) {
      const group = [version.folder, ...names.slice(0, length)].join("/");
      for (const file of version.files) readLimit(`${group}/${file}`);
    }
  }
  return lowest;
}

function attempt<Result>(action: () => Result): Result | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
