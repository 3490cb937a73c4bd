import { WORK } from "../time/kinds.ts";
import type { TimeBudget } from "../time/time-budget.ts";

/**
 * Bun continues only five handshakes in a turn, the newest first. If the node began more than it can finish,
 * the older ones would starve.
 */
const BEGUN_PER_TURN = 3;
const HANDSHAKE_US = 500;

/**
 * The connections of one port that wait for their TLS handshake, which takes about a millisecond of CPU time.
 * Each turn begins with the newest one, and continues with the oldest. So a peer or an operator who connects
 * just after thousands of clients need not wait for all of them.
 */
export class TlsHandshakes {
  readonly #time: TimeBudget;
  readonly #waiting: (() => boolean)[] = [];

  constructor(time: TimeBudget) {
    this.#time = time;
  }

  /** See `ConnectionHandler.wantsTls`. */
  readonly add = (begin: () => boolean): void => {
    if (this.#waiting.push(begin) === 1) this.#time.defer(WORK.handshakes, this.#begin);
  };

  readonly #begin = (): void => {
    const time = this.#time;
    const waiting = this.#waiting;
    for (let begun = 0; waiting.length > 0; ) {
      const begin = begun === 0 ? waiting.pop()! : waiting.shift()!;
      if (!begin()) continue;
      time.charge(HANDSHAKE_US);
      if (++begun === BEGUN_PER_TURN || (begun > 1 && !time.hasTime(WORK.handshakes))) break;
    }
    if (waiting.length > 0) time.defer(WORK.handshakes, this.#begin);
  };
}
