import type { Clock } from "../env/env.ts";
import { RunningTime } from "../lib/running-time.ts";

/** A client that closes its connection this long after its last byte has waited for a reply. */
export const GIVE_UP_MS = 250;
/** A stall of the node counts as at most this long. It matches the interval of `tick`. */
const GAP_MS_MAX = 100;
/** Queues prefer their newest requests for this long after a request was cancelled. */
const NEWEST_FIRST_MS = 1000;
/** Meanwhile, one choice in so many still goes to the oldest request, so that no request starves. */
const CHOICES_PER_OLDEST = 4;

/**
 * Recognizes clients that give up on a busy node. Such clients usually retry, and a queue in the order of
 * arrival would then spend all its time on requests that are just about to be abandoned. So after a
 * cancellation, the queues serve the newest requests first, whose clients will still be there for the reply.
 */
export class Departures {
  /** How often the waiting requests of a client were cancelled. */
  cancellations = 0;
  readonly #clock: Pick<Clock, "nowMs">;
  /** The node may read a client's last bytes before a stall, and the end of its connection after it. */
  readonly #running: RunningTime;
  #cancelledMs = Number.NEGATIVE_INFINITY;
  #choices = 0;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
    this.#running = new RunningTime(clock.nowMs(), GAP_MS_MAX);
  }

  tick(nowMs: number): void {
    this.#running.tick(nowMs);
  }

  /** Converts the current monotonic time to a time without the node's stalls. */
  at(nowMs: number): number {
    return this.#running.at(nowMs);
  }

  /** Whether a client that leaves now has given up. `heardMs` is the result of `at` for its last bytes. */
  isLate(heardMs: number): boolean {
    return this.at(this.#clock.nowMs()) - heardMs >= GIVE_UP_MS;
  }

  noteCancellation(): void {
    this.cancellations++;
    this.#cancelledMs = this.#clock.nowMs();
  }

  get isRecent(): boolean {
    return this.#clock.nowMs() < this.#cancelledMs + NEWEST_FIRST_MS;
  }

  /** Whether a queue should take its newest request next. Call it once for each choice. */
  prefersNewest(): boolean {
    return this.isRecent && ++this.#choices % CHOICES_PER_OLDEST !== 0;
  }
}
