/** Virtual time, and machines that each have one event loop and one CPU. */
import { drainMicrotasks } from "bun:jsc";
import type { Clock, Timer } from "../../src/env/env.ts";
import { Heap } from "../../src/lib/heap.ts";

const EPOCH_MS = Date.UTC(2030, 0, 1);
/** As in the system clock: the remaining callbacks of a long turn wait until the sockets have been served. */
const END_OF_TURN_MS_MAX = 1;
/** As in Bun. */
const TIMER_MS_MIN = 1;

interface Scheduled {
  readonly atMs: number;
  readonly order: number;
  readonly run: () => void;
}

export class Timeline {
  nowMs = 0;
  /** The machine whose turn is in progress. */
  current: Machine | undefined;
  readonly #scheduled = new Heap<Scheduled>((a, b) => a.atMs - b.atMs || a.order - b.order);
  #order = 0;

  at(atMs: number, run: () => void): void {
    this.#scheduled.add({ atMs, order: this.#order++, run });
  }

  /** Runs what is due within `delayMs`. Stops early if `isDone` returns true. */
  async advance(delayMs: number, isDone: () => boolean = () => false): Promise<void> {
    // A turn drains the microtasks, so it must not run in one.
    await new Promise<void>((resolve) => {
      setImmediate(() => {
        const endMs = this.nowMs + delayMs;
        for (let next = this.#scheduled.top; !isDone(); next = this.#scheduled.top) {
          this.nowMs = Math.min(endMs, next?.atMs ?? endMs);
          if (next === undefined || next.atMs > endMs) break;
          this.#scheduled.takeTop();
          next.run();
        }
        resolve();
      });
    });
  }
}

/**
 * A turn handles everything that has arrived, and the machine's clock advances by what the turn pays. What
 * arrives meanwhile waits for the next turn, so a busy machine has larger batches, as a real one does. A
 * machine that pays nothing is infinitely fast.
 */
export class Machine implements Clock {
  /** The sum of all payments. */
  busyMs = 0;
  readonly #timeline: Timeline;
  /** When the work that has been paid for ends. */
  #busyUntilMs = 0;
  #isScheduled = false;
  #arrived: (() => void)[] = [];
  readonly #endOfTurn: (() => void)[] = [];

  constructor(timeline: Timeline) {
    this.#timeline = timeline;
  }

  nowMs(): number {
    return Math.max(this.#timeline.nowMs, this.#busyUntilMs);
  }

  wallMs(): number {
    return EPOCH_MS + Math.floor(this.nowMs());
  }

  pay(durationMs: number): void {
    this.#busyUntilMs = this.nowMs() + durationMs;
    this.busyMs += durationMs;
  }

  timer(delayMs: number, callback: () => void): Timer {
    let isCancelled = false;
    this.after(Math.max(TIMER_MS_MIN, delayMs), this, () => {
      if (!isCancelled) callback();
    });
    return {
      cancel: (): void => {
        isCancelled = true;
      },
    };
  }

  /** Calls `callback` in the first turn of `receiver` that begins `delayMs` or more from now. */
  after(delayMs: number, receiver: Machine, callback: () => void): void {
    this.#timeline.at(this.nowMs() + delayMs, () => receiver.post(callback));
  }

  /** Calls `callback` in the next turn. */
  post(callback: () => void): void {
    this.#arrived.push(callback);
    this.#schedule();
  }

  endOfTurn(callback: () => void): void {
    this.#endOfTurn.push(callback);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#timeline.at(this.nowMs(), this.#turn);
  }

  readonly #turn = (): void => {
    this.#timeline.current = this;
    const arrived = this.#arrived;
    this.#arrived = [];
    for (const callback of arrived) {
      callback();
      drainMicrotasks();
    }
    const untilMs = this.nowMs() + END_OF_TURN_MS_MAX;
    while (this.#endOfTurn.length > 0 && this.nowMs() <= untilMs) this.#endOfTurn.shift()!();
    drainMicrotasks();
    this.#timeline.current = undefined;
    this.#isScheduled = false;
    if (this.#arrived.length + this.#endOfTurn.length > 0) this.#schedule();
  };
}
