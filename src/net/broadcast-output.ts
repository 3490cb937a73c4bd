import type { Clock } from "../env/env.ts";
import { WORK } from "../time/kinds.ts";
import type { TimeBudget } from "../time/time-budget.ts";

/**
 * While further messages wait for their delivery, a round of writes is followed by a pause of this many times
 * its CPU time, up to `PAUSE_MS_MAX`.
 */
const PAUSE_FACTOR = 8;
const PAUSE_MS_MAX = 500;
const SOCKET_WRITE_US = 5;

/**
 * Writes the output of connections that have got a message with many receivers. A socket write costs as much
 * as adding dozens of messages to an output. So these writes stay within the time budget, and a saturated
 * node puts many messages into each.
 */
export class BroadcastOutput {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #time: TimeBudget;
  #gathering: (() => void)[] = [];
  #pausedUntilMs = 0;
  /** The writes of the current round, of which the first `#written` are done. */
  #round: (() => void)[] = [];
  #written = 0;
  #roundMs = 0;
  #isScheduled = false;

  constructor(clock: Pick<Clock, "nowMs">, time: TimeBudget) {
    this.#clock = clock;
    this.#time = time;
  }

  /** Calls `write` once, normally at the end of this turn. */
  add(write: () => void): void {
    this.#gathering.push(write);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#time.defer(WORK.replies, this.#write);
  }

  readonly #write = (): void => {
    const time = this.#time;
    this.#isScheduled = false;
    const startMs = this.#clock.nowMs();
    const isDue = time.waiting(WORK.messages) === 0 || startMs >= this.#pausedUntilMs;
    if (this.#round.length === 0 && isDue) {
      [this.#round, this.#gathering] = [this.#gathering, []];
      this.#roundMs = 0;
    }
    if (this.#round.length > 0) {
      do {
        this.#round[this.#written++]!();
        time.charge(SOCKET_WRITE_US);
      } while (this.#written < this.#round.length && time.hasTime(WORK.replies));
      const nowMs = this.#clock.nowMs();
      this.#roundMs += nowMs - startMs;
      this.#pausedUntilMs = nowMs + Math.min(PAUSE_MS_MAX, PAUSE_FACTOR * this.#roundMs);
      if (this.#written === this.#round.length) [this.#round, this.#written] = [[], 0];
    }
    if (this.#round.length + this.#gathering.length > 0) this.#schedule();
  };
}
