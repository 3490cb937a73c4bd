import type { LogIndex } from "../../../protocol/ids.ts";

/**
 * The age of a follower's data. A leader says how far it had committed at some time; once this replica has
 * applied that much, it has all that was committed by then.
 */
export class Staleness {
  /** This replica has everything that was committed before this time. */
  #currentAtMs = Number.NEGATIVE_INFINITY;
  /**
   * What a leader had committed at `#commitAtMs`, as long as it is not applied; `undefined`: nothing is open.
   */
  #commit: LogIndex | undefined;
  #commitAtMs = 0;

  /** At `atMs` or later, a leader had committed the entries up to `commit` and no others. */
  heard(commit: LogIndex, applied: LogIndex, atMs: number): void {
    this.#settle(applied);
    // An open statement is kept: under constant writes each newer one would be open for as long.
    if (this.#commit !== undefined) return;
    this.#commit = commit;
    this.#commitAtMs = atMs;
    this.#settle(applied);
  }

  /** The age in milliseconds; infinite until the replica was first up to date. */
  ageMs(applied: LogIndex, nowMs: number): number {
    this.#settle(applied);
    return nowMs - this.#currentAtMs;
  }

  /** The clock stood still for an unknown time. */
  forget(): void {
    this.#currentAtMs = Number.NEGATIVE_INFINITY;
    this.#commit = undefined;
  }

  #settle(applied: LogIndex): void {
    if (this.#commit === undefined || applied < this.#commit) return;
    this.#commit = undefined;
    if (this.#commitAtMs > this.#currentAtMs) this.#currentAtMs = this.#commitAtMs;
  }
}
