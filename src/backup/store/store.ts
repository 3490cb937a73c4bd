import { JobError } from "../../migration/job.ts";

/** Where backups are kept: a directory, or a prefix in an S3 bucket. */
export interface BackupStore {
  /** The path or URL, for messages. */
  readonly location: string;
  /** The subdirectory with this name. It need not exist. */
  child(name: string): BackupStore;
  /** The names of the files and subdirectories, in any order; none if the location does not exist. */
  list(): Promise<readonly string[]>;
  /** The content in pieces that the caller owns; `undefined`: there is no such file. */
  read(name: string): Promise<AsyncIterable<Uint8Array> | undefined>;
  /**
   * Begins a file, which appears or replaces the old one only when it is finished. `isContested`: another
   * process may write the same file. If one does so after this call, `finish` changes nothing, and rejects
   * with the cause `Overtaken`.
   */
  create(name: string, isContested?: boolean): Promise<FileSink>;
  /** Deletes a file if it exists. */
  remove(name: string): Promise<void>;
  /** Deletes this subdirectory with its files. */
  removeAll(): Promise<void>;
}

export interface FileSink {
  /** The bytes must not change afterwards. */
  write(bytes: Uint8Array): Promise<void>;
  /** Resolves when the file is durable under its name. */
  finish(): Promise<void>;
  /** Discards the file. Never rejects. */
  abort(): Promise<void>;
}

/** Stores read files in pieces of this size. */
export const PIECE_BYTES = 4 * 1024 * 1024;

const CONTESTED_ATTEMPTS_MAX = 10;

export class Overtaken extends Error {
  override readonly name = "Overtaken";
  override readonly message = "another process writes the same file";
}

/**
 * Writes a file durably, or leaves it as it was. For a contested file, `fill` runs again if another process
 * has written the file meanwhile. So what `fill` has read from the store is not older than the file that it
 * replaces, however long this process is paused.
 */
export async function writeFile<T>(
  store: BackupStore,
  name: string,
  isContested: boolean,
  fill: (sink: Pick<FileSink, "write">) => Promise<T>,
): Promise<T> {
  for (let attempts = 1; ; attempts++) {
    const sink = await store.create(name, isContested);
    try {
      const result = await fill(sink);
      await sink.finish();
      return result;
    } catch (error) {
      await sink.abort();
      if (!((error as Error).cause instanceof Overtaken) || attempts === CONTESTED_ATTEMPTS_MAX) throw error;
    }
  }
}

export function damaged(store: BackupStore, name: string, finding: string): JobError {
  return new JobError("DAMAGED", `the backup ${store.location} is damaged: ${name} ${finding}`);
}

export function isDamage(error: unknown): error is JobError {
  return error instanceof JobError && error.code === "DAMAGED";
}

/** Whether the store could not be used, which says nothing about the backups in it. */
export function isStoreFailure(error: unknown): error is JobError {
  return error instanceof JobError && (error.code === "STORE_FAILED" || error.code === "INTERRUPTED");
}

/** Runs a call of the file system or of S3, and names the action and the file if it fails. */
export async function attempt<T>(action: string, location: string, call: () => Promise<T>): Promise<T> {
  try {
    return await call();
  } catch (cause) {
    const code = cause instanceof JobError ? cause.code : "STORE_FAILED";
    throw new JobError(code, `cannot ${action} ${location}: ${(cause as Error).message}`, {
      cause,
    });
  }
}
