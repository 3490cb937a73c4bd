import type { Clock } from "../env/env.ts";
import { WORK } from "../time/kinds.ts";
import type { TimeBudget } from "../time/time-budget.ts";

/** While further messages wait for their delivery, the output gathers them for this long. */
const GATHER_MS = 100;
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
  #sinceMs = 0;
  /** The writes of the current round, of which the first `#written` are done. */
  #round: (() => void)[] = [];
  #written = 0;
  #isScheduled = false;

  constructor(clock: Pick<Clock, "nowMs">, time: TimeBudget) {
    this.#clock = clock;
    this.#time = time;
  }

  /** Calls `write` once, normally at the end of this turn. */
  add(write: () => void): void {
    if (this.#gathering.push(write) === 1) this.#sinceMs = this.#clock.nowMs();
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
    const isDue = time.waiting(WORK.messages) === 0 || this.#clock.nowMs() >= this.#sinceMs + GATHER_MS;
    if (this.#round.length === 0 && isDue) [this.#round, this.#gathering] = [this.#gathering, []];
    while (this.#written < this.#round.length) {
      this.#round[this.#written++]!();
      time.charge(SOCKET_WRITE_US);
      if (this.#written === this.#round.length) [this.#round, this.#written] = [[], 0];
      else if (!time.hasTime(WORK.replies)) break;
    }
    if (this.#round.length + this.#gathering.length > 0) this.#schedule();
  };
}
