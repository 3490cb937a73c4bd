import type { FileHandle } from "../../env/env.ts";

export interface FileRange {
  readonly handle: FileHandle;
  readonly position: number;
  readonly length: number;
}

/** The fetches that one request waits for. `DiskReads` maintains the public fields. */
export class DiskWait {
  /** The ranges whose fetch has not started, and the number of those whose fetch has. */
  readonly queued: FileRange[] = [];
  inFlight = 0;
  /** Whether a fetch has failed. The request must then wait for the disk, so that it gets the error. */
  hasFailed = false;
  #listeners: (() => void)[] = [];

  get isOver(): boolean {
    return this.inFlight === 0 && this.queued.length === 0;
  }

  /** `listener` must not read from the engine. */
  whenOver(listener: () => void): void {
    if (this.isOver) listener();
    else this.#listeners.push(listener);
  }

  /** Drops the fetches that have not started. */
  cancel(): void {
    this.queued.length = 0;
    this.notify();
  }

  /** To be called after a fetch has ended. */
  notify(): void {
    if (!this.isOver) return;
    const listeners = this.#listeners;
    this.#listeners = [];
    for (const listener of listeners) listener();
  }
}
