/**
 * The stalls of this node's event loop, whatever their cause: a long step, a stopped process, or a lack of
 * CPU time. During a stall, requests wait in the sockets, and so does the news that their clients have left.
 * A pop must not run before that news was read (`docs/internals/decisions/data-types.md#blocking-commands`).
 */
import type { Clock } from "../env/env.ts";

/** The node has stalled if a tick is this late. */
const LATE_MS = 450;
/** After this many punctual ticks, the node has read what was waiting in its sockets. */
const CATCH_UP_TICKS = 2;
/** The time in which the node catches up, and a repeated pop arrives and commits. */
const HOLD_MS = 250;

export class Stalls {
  readonly #clock: Pick<Clock, "nowMs">;
  #dueMs = Number.POSITIVE_INFINITY;
  /** The start of the last stall. Stalls count as one if the node has not caught up between them. */
  #startMs = 0;
  #ticksLeft = 0;
  #caughtUpMs = Number.NEGATIVE_INFINITY;
  #heldUntilMs: number | undefined;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  /** To be called with each tick. The next one is due after `tickMs`. */
  tick(tickMs: number): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs > this.#dueMs + LATE_MS) {
      if (this.#ticksLeft === 0) this.#startMs = this.#dueMs;
      this.#ticksLeft = CATCH_UP_TICKS;
    } else if (this.#ticksLeft > 0 && --this.#ticksLeft === 0) this.#caughtUpMs = nowMs;
    this.#dueMs = nowMs + tickMs;
  }

  /** Whether the node is in a stall, or may not have read all that arrived during one. */
  get isCatchingUp(): boolean {
    return this.#ticksLeft > 0 || this.#clock.nowMs() > this.#dueMs + LATE_MS;
  }

  /** When a request that the node read at `readMs` may have arrived in its socket. */
  arrivalOf(readMs: number): number {
    if (this.#ticksLeft > 0 || readMs < this.#caughtUpMs) return Math.min(readMs, this.#startMs);
    return readMs > this.#dueMs + LATE_MS ? this.#dueMs : readMs;
  }

  /** To be called when a pop must be repeated. After a stall, the next long step then has to wait for it. */
  awaitPop(): void {
    if (this.isCatchingUp) this.#heldUntilMs ??= this.#clock.nowMs() + HOLD_MS;
  }

  /** Whether only pops may run. The next hold cannot begin before this has returned `false`. */
  holdsCalls(): boolean {
    if (this.#heldUntilMs === undefined) return false;
    if (this.#clock.nowMs() < this.#heldUntilMs) return true;
    this.#heldUntilMs = undefined;
    return false;
  }
}
