import { dirname } from "node:path";
import { FileError, type FileSystem } from "../../env/env.ts";

/**
 * Errors of syncing a parent directory that this process may not read, or that is on a read-only file system.
 * Such a directory was created by others, long ago.
 */
const NOT_OURS: ReadonlySet<string> = new Set(["EACCES", "EPERM", "EROFS", "EINVAL"]);

/**
 * Creates a directory and its missing parents, each durably. Also syncs the entry of an existing directory:
 * it may have been created just before a crash.
 */
export function makeDurableDirectory(
  fs: Pick<FileSystem, "exists" | "makeDirectory" | "syncDirectorySync">,
  directory: string,
): void {
  const parent = dirname(directory);
  if (parent === directory) return;
  const isThere = fs.exists(directory);
  if (!isThere) {
    makeDurableDirectory(fs, parent);
    fs.makeDirectory(directory);
  }
  try {
    fs.syncDirectorySync(parent);
  } catch (error) {
    if (!isThere || !(error instanceof FileError) || !NOT_OURS.has(error.code)) throw error;
  }
}
