import type { Clock, Timer } from "../env/env.ts";
import type { Call } from "./call.ts";

/** The interval is this share of the time waited so far, so polling adds little to a failover of any length. */
const INTERVAL_SHARE = 0.05;
const INTERVAL_MS_MIN = 3;
const INTERVAL_MS_MAX = 250;
/** Only this many waiting calls keep retrying. More would slow down the nodes that are electing a leader. */
const PROBES_MAX = 128;

/**
 * The calls that wait for a leader. While there are any, `look` is called again and again. One look serves all of them, so the
 * client can look more often than each call could be retried.
 */
export class LeaderSearch {
  readonly #clock: Clock;
  readonly #look: () => void;
  readonly #calls = new Set<Call>();
  readonly #probes = new Set<Call>();
  #waitedMs = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, look: () => void) {
    this.#clock = clock;
    this.#look = look;
  }

  get calls(): Iterable<Call> {
    return this.#calls;
  }

  add(call: Call): void {
    this.#calls.add(call);
    if (this.#probes.size < PROBES_MAX) this.#probes.add(call);
    if (this.#timer === undefined) this.#lookLater();
  }

  /** Whether the call should leave the retries to others until a leader is known. */
  isParked(call: Call): boolean {
    return this.#calls.has(call) && !this.#probes.has(call);
  }

  delete(call: Call): void {
    this.#calls.delete(call);
    this.#probes.delete(call);
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #lookLater(): void {
    const delayMs = Math.min(INTERVAL_MS_MAX, Math.max(INTERVAL_MS_MIN, this.#waitedMs * INTERVAL_SHARE));
    this.#waitedMs += delayMs;
    this.#timer = this.#clock.timer(delayMs, () => {
      this.#timer = undefined;
      if (this.#calls.size === 0) {
        this.#waitedMs = 0;
        return;
      }
      this.#look();
      this.#lookLater();
    });
  }
}
