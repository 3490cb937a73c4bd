import type { DiskReads } from "../../storage/table/disk-reads.ts";
import type { DiskWait } from "../../storage/table/disk-wait.ts";
import { MISSED_RUNS_MAX, missedRunsAfter } from "./parked.ts";

/**
 * Delays work until the data that it needs is in memory. This is for recurring work, such as applying
 * entries, that cannot be rolled back when it finds data missing.
 */
export class PrefetchingWork {
  readonly #disk: DiskReads | undefined;
  readonly #wake: () => void;
  #wait: DiskWait | undefined;
  #missedRuns = 0;

  /** `wake` is called when the data has been fetched. */
  constructor(disk: DiskReads | undefined, wake: () => void) {
    this.#disk = disk;
    this.#wake = wake;
  }

  get isWaiting(): boolean {
    return this.#wait?.isOver === false;
  }

  /**
   * Calls `prefetch`, and returns whether the work may start. If the result is `false`, data is still being
   * fetched: call `mayStart` again once `isWaiting` is false.
   */
  mayStart(prefetch: () => void): boolean {
    this.#missedRuns = this.#wait === undefined ? 0 : missedRunsAfter(this.#wait, this.#missedRuns);
    if (this.#missedRuns < MISSED_RUNS_MAX) prefetch();
    this.#wait = this.#disk?.takeWait();
    this.#wait?.whenOver(this.#wake);
    return this.#wait === undefined;
  }
}
