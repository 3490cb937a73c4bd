/**
 * Removes files on the background thread: removing some megabytes takes the file system milliseconds, or tens
 * of them when the disk is busy.
 */
import type { Background, FileSystem, Log } from "../../env/env.ts";
import { messageOf } from "../storage-error.ts";

/** The background job that removes files. */
export const REMOVE_JOB = "storage.remove";

/** Removes files, with a pause after each. Throws `FileError`. */
export async function removeFiles(
  fs: FileSystem,
  paths: readonly string[],
  pause: () => Promise<void>,
): Promise<void> {
  for (const path of paths) {
    fs.remove(path);
    await pause();
  }
}

export class FileRemovals {
  readonly #background: Background;
  readonly #log: Log;
  #waiting: string[] = [];
  #running: Promise<void> | undefined;
  #closed = false;

  constructor(background: Background, log: Log) {
    this.#background = background;
    this.#log = log;
  }

  /**
   * Queues a file for removal. If that fails, or after `close`, the file stays until the store is opened
   * again.
   */
  remove(path: string): void {
    if (this.#closed) return;
    this.#waiting.push(path);
    this.#running ??= this.#run();
  }

  /** Settles when the queue is empty. */
  async settled(): Promise<void> {
    await this.#running;
  }

  /**
   * Removes what is queued, then ignores further calls. Iterators may outlive a store, and when they release
   * their files, the directory may belong to another store.
   */
  close(): Promise<void> {
    this.#closed = true;
    return this.settled();
  }

  async #run(): Promise<void> {
    // Collect all files that are dropped in this turn.
    await Promise.resolve();
    while (this.#waiting.length > 0) {
      const paths = this.#waiting;
      this.#waiting = [];
      try {
        await this.#background.run(REMOVE_JOB, paths);
      } catch (error) {
        this.#log.warn("cannot remove files that are no longer needed", {
          files: paths.length,
          error: messageOf(error),
        });
      }
    }
    this.#running = undefined;
  }
}
