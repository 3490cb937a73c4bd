/**
 * Lets a node lead one large step at a time, in all its groups together, to bound its memory
 * (`docs/internals/decisions/time-and-memory.md#large-steps`). The groups take turns, so that none starves.
 */
import type { Clock } from "../../env/env.ts";

/** A waiting group asks with each tick. If it does not for this long, its step is gone. */
const TURN_MS = 500;

export class LargeStepGate {
  /** A step above this size is large. */
  readonly bytesMin: number;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #longestPendingBytes: () => number;
  /** In the order of arrival. */
  readonly #waiting = new Set<object>();
  /** When a group first had to wait only because the first in line had not asked again. */
  #offeredMs: number | undefined;

  /** `longestPendingBytes` returns the size of the node's largest record that is executed but not applied. */
  constructor(clock: Pick<Clock, "nowMs">, bytesMin: number, longestPendingBytes: () => number) {
    this.bytesMin = bytesMin;
    this.#clock = clock;
    this.#longestPendingBytes = longestPendingBytes;
  }

  get isOccupied(): boolean {
    return this.#longestPendingBytes() > this.bytesMin;
  }

  /** Returns whether a large step of `group` may run now. If not, the group keeps its place in line. */
  admits(group: object): boolean {
    this.#waiting.add(group);
    if (this.isOccupied) {
      this.#offeredMs = undefined;
      return false;
    }
    const [first] = this.#waiting;
    if (first !== group) {
      this.#offeredMs ??= this.#clock.nowMs();
      if (this.#clock.nowMs() < this.#offeredMs + TURN_MS) return false;
    }
    this.#waiting.delete(first!);
    this.#offeredMs = undefined;
    return first === group || this.admits(group);
  }
}
