import * as nodeFs from "node:fs";
import type { CachedReads } from "./env.ts";
import type { PageCacheCalls } from "./system-calls.ts";

/**
 * Some file systems refuse every read that must not wait. A file counts as such after this many useless
 * fetches in a row.
 */
const USELESS_FETCHES_MAX = 8;

/**
 * `CachedReads` of an open file on Linux: `preadv2` with `RWF_NOWAIT`, `posix_fadvise`, and a read in Bun's
 * thread pool. From Linux 5.9 to 6.11, a failed `preadv2` starts no fetch, so the advice is necessary.
 */
export class LinuxCachedReads implements CachedReads {
  /** `false` once the file system has shown that it has no such reads. */
  isSupported = true;
  /** The fetch in progress, which needs the descriptor. */
  fetching: Promise<boolean> | undefined;
  readonly #descriptor: number;
  readonly #calls: PageCacheCalls;
  #uselessFetches = 0;

  constructor(descriptor: number, calls: PageCacheCalls) {
    this.#descriptor = descriptor;
    this.#calls = calls;
  }

  read(target: Uint8Array, length: number, position: number): boolean {
    const count = this.#calls.readNoWait(this.#descriptor, target, length, position);
    if (count < 0) this.isSupported = false;
    return count === length;
  }

  start(length: number, position: number): void {
    this.#calls.willNeed(this.#descriptor, length, position);
  }

  fetch(length: number, position: number): Promise<boolean> {
    const target = Buffer.allocUnsafe(length);
    this.fetching = new Promise((resolve) => {
      nodeFs.read(this.#descriptor, target, 0, length, position, (error, count) => {
        this.fetching = undefined;
        const isComplete = !error && count === length;
        if (isComplete) this.#uselessFetches = this.read(target, 1, position) ? 0 : this.#uselessFetches + 1;
        if (this.#uselessFetches >= USELESS_FETCHES_MAX) this.isSupported = false;
        resolve(isComplete);
      });
    });
    return this.fetching;
  }
}
