/**
 * Bounds the pipelined steps that the connections of a node have at the coordinator. With `--pipeline-order
 * connection`, every pipeline may go there. Without a bound, they would fill the coordinator's queue and hold
 * many locks for long, so that the requests of other clients time out. Batches wait here in the order of
 * their arrival, and their timeout has not begun yet.
 */
export class GuestGate {
  readonly #later: (callback: () => void) => void;
  readonly #waiting: { readonly steps: number; readonly send: (isDelayed: boolean) => void }[] = [];
  readonly #stepsMax: number;
  #steps = 0;
  #hasSeenOutage = false;

  /** A batch of more than `stepsMax` steps is sent when no other one is in flight. */
  constructor(later: (callback: () => void) => void, stepsMax: number) {
    this.#later = later;
    this.#stepsMax = stepsMax;
  }

  /** The steps that are in flight or waiting. */
  get steps(): number {
    return this.#waiting.reduce((sum, { steps }) => sum + steps, this.#steps);
  }

  /** Calls `send` when there is room. `isDelayed` is true after an outage. Call `leave` at the response. */
  enter(steps: number, send: (isDelayed: boolean) => void): void {
    this.#waiting.push({ steps, send });
    this.#admit();
  }

  /** After an outage, all waiting batches are sent. Otherwise they would time out one after the other. */
  leave(steps: number, isOutage: boolean): void {
    this.#steps -= steps;
    if (this.#waiting.length === 0) return;
    this.#hasSeenOutage ||= isOutage;
    this.#later(this.#admit);
  }

  readonly #admit = (): void => {
    const isDelayed = this.#hasSeenOutage;
    this.#hasSeenOutage = false;
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (!isDelayed && this.#steps > 0 && this.#steps + next.steps > this.#stepsMax) return;
      this.#waiting.shift();
      this.#steps += next.steps;
      next.send(isDelayed);
    }
  };
}
