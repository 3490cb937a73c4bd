import type { PendingClientRequest } from "./pending-request.ts";

/** Enough for tens of thousands of writes to a shard a second, if each takes a few milliseconds. */
const UNDER_WAY_MAX = 256;

/**
 * Limits the writes in flight to a shard's leaderless keyspaces. The others wait here: a node
 * refuses what reaches it long after it was sent (`protocol/client/causal-clock.ts`), and so would refuse the
 * last ones of very many.
 */
export class WriteWindow {
  readonly #send: (pending: PendingClientRequest) => void;
  #underWay = 0;
  #waiting: PendingClientRequest[] = [];
  #waitingFrom = 0;
  #isDraining = false;

  constructor(send: (pending: PendingClientRequest) => void) {
    this.#send = send;
  }

  /** `false`: the write waits, and is sent later. */
  admit(pending: PendingClientRequest): boolean {
    pending.window = this;
    if (this.#underWay === UNDER_WAY_MAX) {
      this.#waiting.push(pending);
      return false;
    }
    this.#underWay++;
    return true;
  }

  /** A write has ended, with a result or with an error. */
  finished(pending: PendingClientRequest): void {
    // It has waited in vain.
    if (pending.attempts === 0) return;
    this.#underWay--;
    // What is sent may fail at once, and so end during `#send`.
    if (this.#isDraining) return;
    this.#isDraining = true;
    while (this.#underWay < UNDER_WAY_MAX && this.#waitingFrom < this.#waiting.length) {
      const next = this.#waiting[this.#waitingFrom++]!;
      if (next.settled) continue;
      this.#underWay++;
      this.#send(next);
    }
    this.#isDraining = false;
    if (this.#waitingFrom < this.#waiting.length) return;
    this.#waiting = [];
    this.#waitingFrom = 0;
  }
}
