import type { LogIndex } from "../../../protocol/ids.ts";

/**
 * Tracks the age of a replica's data. The leader reports its commit index at some time. Once the replica has
 * applied that index, it has everything that was committed by that time.
 */
export class Staleness {
  /** This replica has everything that was committed before this time. */
  #currentAtMs = Number.NEGATIVE_INFINITY;
  /** The leader's commit index at `#commitAtMs`, or `undefined` once the replica has applied that index. */
  #commit: LogIndex | undefined;
  #commitAtMs = 0;

  /** Records that the leader's commit index was `commit` at some time at or after `atMs`. */
  heard(commit: LogIndex, applied: LogIndex, atMs: number): void {
    this.#settle(applied);
    // While an earlier commit index is not applied yet, ignore the new one. Under constant writes, a replica
    // that always aimed at the newest index might never reach it, and its age would keep growing.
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

  /** Makes the age unknown. Call it after the machine was suspended, which stops the monotonic clock. */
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
