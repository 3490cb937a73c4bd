/**
 * No log file names the newest one, so its loss would look like an earlier end of the log. The empty file
 * `NNNNNN.wal.tmp`, its *anchor*, says that it must exist.
 */
import type { FileSystem } from "../../env/env.ts";
import { fileName, TEMPORARY_SUFFIX } from "../files/file-names.ts";
import { isShortage } from "../storage-error.ts";

export const anchorOf = (number: number): string => fileName(number, "wal") + TEMPORARY_SUFFIX;
export const isAnchor = (name: string): boolean => name.endsWith(`.wal${TEMPORARY_SUFFIX}`);

/** The path of a missing log file that has an anchor. */
export function lostWalFile(fs: FileSystem, directory: string): string | undefined {
  return fs
    .list(directory)
    .filter(isAnchor)
    .map((name) => `${directory}/${name.slice(0, -TEMPORARY_SUFFIX.length)}`)
    .find((path) => !fs.exists(path));
}

/** Durably moves the anchor to another log file. Without space or a descriptor, the log gets none. */
export async function moveAnchor(
  fs: FileSystem,
  directory: string,
  from: number | undefined,
  to: number,
): Promise<void> {
  if (from !== undefined) fs.remove(`${directory}/${anchorOf(from)}`);
  try {
    fs.open(`${directory}/${anchorOf(to)}`, "create").close();
  } catch (error) {
    if (!isShortage(error)) throw error;
  }
  await fs.syncDirectory(directory);
}
