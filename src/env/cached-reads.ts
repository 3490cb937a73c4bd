import * as nodeFs from "node:fs";
import type { CachedReads } from "./env.ts";
import type { ReadNoWait } from "./system-calls.ts";

/**
 * Some file systems refuse every read that must not wait. A file counts as such after this many useless
 * fetches in a row.
 */
const USELESS_FETCHES_MAX = 8;

/** `CachedReads` of an open file on Linux: `preadv2` with `RWF_NOWAIT`, and a read in Bun's thread pool. */
export class LinuxCachedReads implements CachedReads {
  /** `false` once the file system has shown that it has no such reads. */
  isSupported = true;
  /** The fetch in progress, which needs the descriptor. */
  fetching: Promise<boolean> | undefined;
  readonly #descriptor: number;
  readonly #read: ReadNoWait;
  #uselessFetches = 0;

  constructor(descriptor: number, read: ReadNoWait) {
    this.#descriptor = descriptor;
    this.#read = read;
  }

  read(target: Uint8Array, length: number, position: number): boolean {
    const count = this.#read(this.#descriptor, target, length, position);
    if (count < 0) this.isSupported = false;
    return count === length;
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
