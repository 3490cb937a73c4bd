/** The files through which an import passes a snapshot, pending writes and large values. */
import { FileError, type FileHandle } from "../../../env/env.ts";
import type { Job } from "../../job.ts";

/** The open file has no name, and so nothing remains however the process ends. */
export function openTemporaryFile({ env: { fs, random } }: Job, directory: string): FileHandle {
  const path = `${directory}/flotilla-import-${random.below(2 ** 32)}`;
  return withAdvice(() => {
    const file = fs.open(path, "create");
    fs.remove(path);
    return file;
  });
}

export function writeTemporary(file: FileHandle, bytes: Uint8Array, position: number): void {
  withAdvice(() => file.write(bytes, 0, bytes.length, position));
}

function withAdvice<Result>(operation: () => Result): Result {
  try {
    return operation();
  } catch (cause) {
    if (!(cause instanceof FileError)) throw cause;
    const advice = "Set TMPDIR to a writable directory with room for a snapshot of the source";
    throw new FileError(cause.code, `${cause.message}. ${advice}`, { cause });
  }
}
