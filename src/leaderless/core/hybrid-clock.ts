/**
 * A hybrid logical clock (Kulkarni et al. 2014): it follows the wall clock, never goes back, and is always
 * ahead of every timestamp that it has seen. So a write that follows another one, as its client saw it, gets
 * the later timestamp even if it is coordinated by a node whose clock is behind.
 *
 * A wrong clock does little harm. A timestamp from further ahead than `AHEAD_MS_MAX` does not move the clock:
 * only the timestamps of the key that has it go on from there. And a change is sent before it is durable only
 * if its timestamp was reserved on disk before. So a restart, also one with a clock that was set back, never
 * gives two changes of a key the same timestamp.
 */
import { MOMENTS_PER_MS } from "../../../protocol/client/causal-clock.ts";
import { assert } from "../../lib/assert.ts";
import { msOf, NO_TIMESTAMP, type Timestamp, timestampAt } from "./version.ts";

/** How far ahead of this node's time a timestamp may be that moves the clock. */
export const AHEAD_MS_MAX = 10_000;
/**
 * How far ahead timestamps are reserved. This is less than `AHEAD_MS_MAX`, because a restarted node's clock
 * begins at the end of its reservation, and other nodes must accept its timestamps.
 */
const RESERVATION_MS = 4_000;

export class HybridClock {
  #last: Timestamp;
  #reserved: Timestamp;

  /** `reserved`: what an earlier life of this data directory reserved, or `NO_TIMESTAMP`. */
  constructor(reserved: Timestamp) {
    this.#last = reserved;
    this.#reserved = reserved;
  }

  /** The newest timestamp that was handed out or seen. */
  get last(): Timestamp {
    return this.#last;
  }

  /**
   * What has to be noted on disk, and then told to `reserve`, so that there are timestamps for a while;
   * `undefined`: nothing yet.
   */
  wanted(nowMs: number): Timestamp | undefined {
    const ahead = Math.max(this.#last, timestampAt(nowMs)) + (RESERVATION_MS / 2) * MOMENTS_PER_MS;
    return ahead < this.#reserved
      ? undefined
      : ((ahead + (RESERVATION_MS / 2) * MOMENTS_PER_MS) as Timestamp);
  }

  /** Continues where the reservation of an earlier life can have ended, because it is not known. */
  skipReservation(nowMs: number): void {
    this.observe(timestampAt(nowMs + RESERVATION_MS), nowMs);
  }

  /** The disk has `reserved`. */
  reserve(reserved: Timestamp): void {
    assert(reserved >= this.#reserved, "a reservation of stamps goes back");
    this.#reserved = reserved;
  }

  /** A timestamp above `after`, that of the key's latest change, and above all that were handed out. */
  next(nowMs: number, after = NO_TIMESTAMP): Timestamp {
    this.observe(after, nowMs);
    this.#last = Math.max(this.#last + 1, timestampAt(nowMs)) as Timestamp;
    return Math.max(this.#last, after + 1) as Timestamp;
  }

  /** Whether a change with this timestamp may leave the node before it is durable here. */
  isReserved(timestamp: Timestamp): boolean {
    return timestamp < this.#reserved;
  }

  /** Takes note of a timestamp from elsewhere. False, and nothing changes, if it is too far in the future. */
  observe(timestamp: Timestamp, nowMs: number): boolean {
    if (isFromTheFuture(timestamp, nowMs)) return false;
    if (timestamp > this.#last) this.#last = timestamp;
    return true;
  }
}

/** Whether a timestamp is so far ahead of `nowMs` that a clock must be wrong. */
export function isFromTheFuture(timestamp: Timestamp, nowMs: number): boolean {
  return timestamp !== NO_TIMESTAMP && msOf(timestamp) > nowMs + AHEAD_MS_MAX;
}
