/**
 * How long a peer has been silent, as far as this node could have heard it. While this process is busy or
 * paused, messages of the peer wait in the operating system, so a long gap between two checks counts only in
 * part.
 */
export class Silence {
  readonly #gapMsMax: number;
  #checkedMs: number;
  #silentMs = 0;

  /** `gapMsMax`: how much of the time between two checks counts at most. */
  constructor(nowMs: number, gapMsMax: number) {
    this.#checkedMs = nowMs;
    this.#gapMsMax = gapMsMax;
  }

  /** The peer has sent something, or taken some of the bytes that wait for it. */
  end(): void {
    this.#silentMs = 0;
  }

  /** The silence so far. Call it regularly. */
  check(nowMs: number): number {
    this.#silentMs += Math.min(nowMs - this.#checkedMs, this.#gapMsMax);
    this.#checkedMs = nowMs;
    return this.#silentMs;
  }
}
