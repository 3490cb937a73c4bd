/** A ping is sent at least every two seconds, so the result follows a slower link within 16 seconds. */
const SAMPLES = 8;

/** Measures the round trip of one connection with its pings. */
export class RoundTrips {
  readonly #samplesMs: number[] = [];
  /** Only one ping is timed at once. */
  #timed: { readonly ping: number; readonly sentMs: number } | undefined;

  /** The shortest of the recent round trips, which is the least affected by queues and busy nodes. */
  get shortestMs(): number | undefined {
    return this.#samplesMs.length === 0 ? undefined : Math.min(...this.#samplesMs);
  }

  sent(ping: number, nowMs: number): void {
    this.#timed ??= { ping, sentMs: nowMs };
  }

  answered(ping: number, nowMs: number): void {
    if (this.#timed?.ping !== ping) return;
    this.#samplesMs.push(nowMs - this.#timed.sentMs);
    if (this.#samplesMs.length > SAMPLES) this.#samplesMs.shift();
    this.#timed = undefined;
  }
}
