import { FileError, type FileHandle, type FileSystem } from "../../../src/env/env.ts";
import type { MemoryFileSystem } from "../../support/memory-fs.ts";
import type { PageCache } from "./page-cache.ts";
import type { SimulatedProcess } from "./process.ts";

/**
 * The disk as one process sees it. It fails once the process has ended. Each sync takes `syncMs`
 * milliseconds. `beforeChange` runs before each change, and prevents it by throwing. `gone` gets the path of
 * each file that was removed or renamed. `reading` runs before each read that waits. Without a `cache`, files
 * have no reads that do not wait.
 */
export function processFiles(
  disk: MemoryFileSystem,
  process: SimulatedProcess,
  beforeChange: () => void,
  gone: (path: string) => void,
  syncMs: (path: string) => number,
  reading: (path: string, bytes: number) => void,
  cache: PageCache | undefined,
): FileSystem {
  const alive = (): void => {
    if (process.isDead) throw new FileError("EIO", "this process has ended");
  };
  const changing = (): void => {
    alive();
    beforeChange();
  };
  const slowly = (path: string): Promise<void> => process.sleep(syncMs(path));
  return {
    open: (path, mode) => {
      if (mode === "create") changing();
      else alive();
      return processFile(disk.open(path, mode), alive, changing, slowly, reading, cache);
    },
    exists: (path) => {
      alive();
      return disk.exists(path);
    },
    list: (directory) => {
      alive();
      return disk.list(directory);
    },
    makeDirectory: (directory) => {
      alive();
      disk.makeDirectory(directory);
    },
    removeDirectory: (directory) => {
      changing();
      disk.removeDirectory(directory);
    },
    rename: (from, to) => {
      changing();
      disk.rename(from, to);
      gone(from);
    },
    link: (from, to) => {
      changing();
      disk.link(from, to);
    },
    remove: (path) => {
      changing();
      const isThere = disk.exists(path);
      disk.remove(path);
      if (isThere) gone(path);
    },
    holdDirectory: () => disk.holdDirectory(),
    syncDirectory: async (directory) => {
      await slowly(directory);
      changing();
      disk.syncDirectorySync(directory);
    },
    syncDirectorySync: (directory) => {
      changing();
      disk.syncDirectorySync(directory);
    },
    // A machine runs one process at a time, and locks end with it.
    lock: () => ({ release: () => {} }),
    lockHolder: () => undefined,
  };
}

function processFile(
  file: FileHandle,
  alive: () => void,
  changing: () => void,
  slowly: (path: string) => Promise<void>,
  reading: (path: string, bytes: number) => void,
  cache: PageCache | undefined,
): FileHandle {
  let cached = cache?.readsOf(file, () => {
    cached = undefined;
  });
  return {
    path: file.path,
    get cached() {
      return cached;
    },
    size: () => {
      alive();
      return file.size();
    },
    read: (target, targetOffset, length, position) => {
      alive();
      reading(file.path, length);
      return file.read(target, targetOffset, length, position);
    },
    write: (bytes, start, end, position) => {
      changing();
      file.write(bytes, start, end, position);
    },
    truncate: (length) => {
      changing();
      file.truncate(length);
    },
    syncNow: () => {
      changing();
      file.syncNow();
    },
    close: () => {
      cached = undefined;
      file.close();
    },
    sync: async () => {
      await slowly(file.path);
      changing();
      file.syncNow();
    },
  };
}
