/** The shortest time over which the load is averaged. */
const WINDOW_MS = 50;
/** A thread that is runnable for this share of the time limits the node. */
const SATURATED_SHARE = 0.75;

/** Tells whether the node's main thread is short of CPU time. It measures only when it is asked. */
export class CpuSaturation {
  readonly #runnableMs: () => number | undefined;
  #sample: { readonly atMs: number; readonly runnableMs: number } = {
    atMs: -WINDOW_MS,
    runnableMs: Number.NaN,
  };
  #isSaturated = false;

  /** `runnableMs`: see `ResourceUsage`. While that is unknown, the thread does not count as saturated. */
  constructor(runnableMs: () => number | undefined) {
    this.#runnableMs = runnableMs;
  }

  isSaturated(nowMs: number): boolean {
    const last = this.#sample;
    if (nowMs - last.atMs >= WINDOW_MS) {
      this.#sample = { atMs: nowMs, runnableMs: this.#runnableMs() ?? Number.NaN };
      this.#isSaturated = this.#sample.runnableMs - last.runnableMs >= SATURATED_SHARE * (nowMs - last.atMs);
    }
    return this.#isSaturated;
  }
}
