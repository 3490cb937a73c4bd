import type { FileSystem } from "../../env/env.ts";

/**
 * Wraps `fs` so that syncs of one directory are ordered: one at a time, and none after a failed one.
 *
 * Several parts of a store create, rename and remove files in its directory, and each syncs it for its own
 * names. A failed sync may have lost all of these names, and the next one would succeed without writing them.
 * So a caller that asks after a failure, or during the sync that fails, gets the error too. Calls during a
 * sync share the next one.
 */
export function orderedSyncs(fs: FileSystem, directory: string): FileSystem {
  const syncs = new DirectorySyncs(fs, directory);
  return {
    open: (path, mode) => fs.open(path, mode),
    exists: (path) => fs.exists(path),
    list: (path) => fs.list(path),
    makeDirectory: (path) => fs.makeDirectory(path),
    removeDirectory: (path) => fs.removeDirectory(path),
    rename: (from, to) => fs.rename(from, to),
    link: (from, to) => fs.link(from, to),
    remove: (path) => fs.remove(path),
    holdDirectory: (path) => fs.holdDirectory(path),
    syncDirectory: (path) => (path === directory ? syncs.sync() : fs.syncDirectory(path)),
    syncDirectorySync: (path) => (path === directory ? syncs.syncNow() : fs.syncDirectorySync(path)),
    lock: (path) => fs.lock(path),
    lockHolder: (path) => fs.lockHolder(path),
  };
}

class DirectorySyncs {
  readonly #fs: FileSystem;
  readonly #directory: string;
  #running: Promise<void> | undefined;
  /** Starts when the running sync has ended. */
  #next: Promise<void> | undefined;
  #failure: { readonly error: unknown } | undefined;

  constructor(fs: FileSystem, directory: string) {
    this.#fs = fs;
    this.#directory = directory;
  }

  sync(): Promise<void> {
    // The next sync has not started, even if the one before it has just ended.
    if (this.#next !== undefined) return this.#next;
    const running = this.#running;
    if (running === undefined) return this.#start();
    this.#next = running.then(() => {
      this.#next = undefined;
      return this.#start();
    });
    return this.#next;
  }

  syncNow(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
    try {
      this.#fs.syncDirectorySync(this.#directory);
    } catch (error) {
      this.#failure = { error };
      throw error;
    }
  }

  #start(): Promise<void> {
    const sync = this.#sync().finally(() => {
      if (this.#running === sync) this.#running = undefined;
    });
    this.#running = sync;
    return sync;
  }

  async #sync(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure.error;
    try {
      await this.#fs.syncDirectory(this.#directory);
    } catch (error) {
      this.#failure = { error };
      throw error;
    }
  }
}
