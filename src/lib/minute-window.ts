const WINDOW_MS = 60_000;
const SAMPLE_MS = 1000;

export interface Minute<Totals> {
  /** The totals of a minute ago, or at the start if that is more recent. */
  readonly first: Totals;
  readonly last: Totals;
  /** At least a full minute. Otherwise a short burst after the start would look like a lasting load. */
  readonly spanMs: number;
}

/** Samples totals that only grow, to tell how much they have gained in the last minute. */
export class MinuteWindow<Totals> {
  readonly #read: () => Totals;
  /** Oldest first, and never empty. */
  readonly #samples: { readonly atMs: number; readonly totals: Totals }[];

  /** `read` must return a copy of the current totals. */
  constructor(read: () => Totals, nowMs: number) {
    this.#read = read;
    this.#samples = [{ atMs: nowMs, totals: read() }];
  }

  /** To be called several times a second. */
  tick(nowMs: number): void {
    if (nowMs - this.#samples.at(-1)!.atMs < SAMPLE_MS) return;
    this.#samples.push({ atMs: nowMs, totals: this.#read() });
    while (nowMs - this.#samples[0]!.atMs > WINDOW_MS) this.#samples.shift();
  }

  until(nowMs: number): Minute<Totals> {
    const { atMs, totals } = this.#samples[0]!;
    return { first: totals, last: this.#read(), spanMs: Math.max(WINDOW_MS, nowMs - atMs) };
  }
}
