/**
 * A worker that drops the tables below a directory from the page cache every second, and posts a message each
 * time. The calls can take long, so they must not run on the thread that measures latency.
 */
import { dlopen } from "bun:ffi";
import { closeSync, openSync } from "node:fs";
import { parentPort, workerData } from "node:worker_threads";

const INTERVAL_MS = 1000;
const POSIX_FADV_DONTNEED = 4;
const TABLES = new Bun.Glob("**/*.{table,sst}");
const libc = dlopen("libc.so.6", { posix_fadvise: { args: ["i32", "i64", "i64", "i32"], returns: "i32" } });

setInterval(() => {
  for (const path of TABLES.scanSync({ cwd: workerData, absolute: true })) drop(path);
  parentPort!.postMessage("dropped");
}, INTERVAL_MS);

function drop(path: string): void {
  try {
    const file = openSync(path, "r");
    const errno = libc.symbols.posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED);
    closeSync(file);
    if (errno !== 0) throw new Error(`cannot drop ${path} from the page cache: errno ${errno}`);
  } catch (error) {
    // A compaction may have deleted the table.
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
  }
}
