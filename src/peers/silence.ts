/**
 * Measures how long a peer has been silent. While this process is busy or paused, the peer's messages wait
 * unread in the operating system, which is not the peer's fault. So a long gap between two checks counts only
 * in part.
 */
export class Silence {
  readonly #gapMsMax: number;
  #checkedMs: number;
  #silentMs = 0;

  /** One gap between two calls of `check` adds at most `gapMsMax` to the silence. */
  constructor(nowMs: number, gapMsMax: number) {
    this.#checkedMs = nowMs;
    this.#gapMsMax = gapMsMax;
  }

  /**
   * Resets the silence. Call it when the peer has sent something, or has read bytes that were queued for it.
   */
  end(): void {
    this.#silentMs = 0;
  }

  /** Returns the milliseconds of silence so far. Call it regularly. */
  check(nowMs: number): number {
    this.#silentMs += Math.min(nowMs - this.#checkedMs, this.#gapMsMax);
    this.#checkedMs = nowMs;
    return this.#silentMs;
  }
}
