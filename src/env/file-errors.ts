import { FileError } from "./env.ts";

/** Runs a file system call. What it throws becomes a `FileError` that begins with `doing`. */
export function attempt<Result>(doing: string, action: () => Result): Result {
  try {
    return action();
  } catch (error) {
    throw fileError(doing, error);
  }
}

export function fileError(doing: string, error: unknown): FileError {
  const reason = error instanceof Error ? error.message : String(error);
  return new FileError(codeOf(error), `${doing}: ${reason}`, { cause: error });
}

/** The errno name of an error, or SQLite's name. */
export function codeOf(error: unknown): string {
  return error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : "EIO";
}

/**
 * Refuses a file that has another name, which another directory may use for its own data: each would write
 * into the other's. Package managers install files that way, and `cp -l` makes such copies.
 */
export function refuseOtherNames(path: string, links: number): void {
  if (links <= 1) return;
  throw new FileError(
    "EMLINK",
    `cannot use ${path}: it has ${links} names (hard links), so another directory holds the same file, and writing here would change it there. Copy the whole directory with \`cp -r\` and use the copy, or use another directory`,
  );
}
