import { JobError } from "../job.ts";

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
  /** Begins a file, which appears or replaces the old one only when it is finished. */
  create(name: string): Promise<FileSink>;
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

export function damaged(store: BackupStore, name: string, finding: string): JobError {
  return new JobError("DAMAGED", `the backup ${store.location} is damaged: ${name} ${finding}`);
}

export function isDamage(error: unknown): error is JobError {
  return error instanceof JobError && error.code === "DAMAGED";
}

/** Runs a call of the file system or of S3, and names the action and the file if it fails. */
export async function attempt<T>(action: string, location: string, call: () => Promise<T>): Promise<T> {
  try {
    return await call();
  } catch (cause) {
    throw new JobError("STORE_FAILED", `cannot ${action} ${location}: ${(cause as Error).message}`, {
      cause,
    });
  }
}
