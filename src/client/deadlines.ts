import type { Clock, Timer } from "../env/env.ts";

/** An item with a deadline. `Deadlines` uses `earlier` and `later` as the links of its list. */
export interface Deadlined {
  /** On the monotonic clock. */
  deadlineMs: number;
  earlier: Deadlined | undefined;
  later: Deadlined | undefined;
}

/**
 * Calls `expired` for items whose deadline passes. The items are a linked list, sorted by deadline. All
 * requests have the same timeout, so a new one goes to the end, and adding and removing are cheap.
 *
 * One timer serves all items. It stays as it is when its item is removed early, which is the usual case: it
 * then finds nothing expired, and is set again for the first item.
 */
export class Deadlines<T extends Deadlined> {
  readonly #clock: Clock;
  readonly #expired: (item: T) => void;
  #first: Deadlined | undefined;
  #last: Deadlined | undefined;
  #timer: Timer | undefined;

  constructor(clock: Clock, expired: (item: T) => void) {
    this.#clock = clock;
    this.#expired = expired;
  }

  get isEmpty(): boolean {
    return this.#first === undefined;
  }

  add(item: T): void {
    let before = this.#last;
    while (before !== undefined && before.deadlineMs > item.deadlineMs) before = before.earlier;
    const after = before === undefined ? this.#first : before.later;
    item.earlier = before;
    item.later = after;
    if (before === undefined) this.#first = item;
    else before.later = item;
    if (after === undefined) this.#last = item;
    else after.earlier = item;
    if (this.#timer === undefined) this.#setTimer();
  }

  /** `item` must be in the list. */
  remove(item: T): void {
    const { earlier, later } = item;
    if (earlier === undefined) this.#first = later;
    else earlier.later = later;
    if (later === undefined) this.#last = earlier;
    else later.earlier = earlier;
    item.earlier = undefined;
    item.later = undefined;
  }

  /** Removes the item with the earliest deadline; `undefined`: there is none. */
  takeFirst(): T | undefined {
    const first = this.#first as T | undefined;
    if (first !== undefined) this.remove(first);
    return first;
  }

  /** Stops the timer. Nothing expires after that. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #setTimer(): void {
    const delayMs = Math.max(1, this.#first!.deadlineMs - this.#clock.nowMs());
    this.#timer = this.#clock.timer(delayMs, () => {
      this.#timer = undefined;
      const nowMs = this.#clock.nowMs();
      while (this.#first !== undefined && this.#first.deadlineMs <= nowMs) {
        this.#expired(this.takeFirst()!);
      }
      if (this.#first !== undefined && this.#timer === undefined) this.#setTimer();
    });
  }
}
