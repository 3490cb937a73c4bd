import type { FileSystem } from "../../env/env.ts";
import { isOutOfDescriptors } from "../storage-error.ts";

/**
 * Wraps `fs` so that a file can be opened when the process has no file descriptor left: `closeSome` closes
 * files that are open only to save time, and returns false if there are none.
 */
export function closingFiles(fs: FileSystem, closeSome: () => boolean): FileSystem {
  return {
    ...fs,
    open: (path, mode) => {
      for (;;) {
        try {
          return fs.open(path, mode);
        } catch (error) {
          if (!isOutOfDescriptors(error) || !closeSome()) throw error;
        }
      }
    },
  };
}
