/**
 * A hybrid logical clock (Kulkarni et al. 2014): it follows the wall clock, never goes back, and is always
 * ahead of every stamp that it has seen. A write that follows another one, as its client saw it, so gets the
 * later stamp even if it is coordinated by a node whose clock is behind.
 *
 * A wrong clock does little harm. A stamp from further ahead than `AHEAD_MS_MAX` does not move the clock:
 * only the stamps of the key that has it go on from there. And a change is sent before it is durable only if
 * its stamp was reserved on disk before. So a restart, also one with a clock that was set back, never gives
 * two changes of a key the same stamp.
 */
import { MOMENTS_PER_MS } from "../../../protocol/client/causal-clock.ts";
import { assert } from "../../lib/assert.ts";
import { msOf, NO_STAMP, type Stamp, stampAt } from "./version.ts";

/** How far ahead of this node's time a stamp may be that moves the clock. */
export const AHEAD_MS_MAX = 10_000;
/**
 * How much is reserved at a time: less than others accept, since a restarted node begins behind its
 * reservation.
 */
const RESERVATION_MS = 4_000;

export class HybridClock {
  #last: Stamp;
  #reserved: Stamp;

  /** `reserved`: what an earlier life of this data directory reserved, or `NO_STAMP`. */
  constructor(reserved: Stamp) {
    this.#last = reserved;
    this.#reserved = reserved;
  }

  /** The newest stamp that was handed out or seen. */
  get last(): Stamp {
    return this.#last;
  }

  /**
   * What has to be noted on disk, and then told to `reserve`, so that there are stamps for a while;
   * `undefined`: nothing yet.
   */
  wanted(nowMs: number): Stamp | undefined {
    const ahead = Math.max(this.#last, stampAt(nowMs)) + (RESERVATION_MS / 2) * MOMENTS_PER_MS;
    return ahead < this.#reserved ? undefined : ((ahead + (RESERVATION_MS / 2) * MOMENTS_PER_MS) as Stamp);
  }

  /** The disk has `reserved`. */
  reserve(reserved: Stamp): void {
    assert(reserved >= this.#reserved, "a reservation of stamps goes back");
    this.#reserved = reserved;
  }

  /** A stamp above `after`, that of the key's latest change, and above all that were handed out. */
  next(nowMs: number, after = NO_STAMP): Stamp {
    this.observe(after, nowMs);
    this.#last = Math.max(this.#last + 1, stampAt(nowMs)) as Stamp;
    return Math.max(this.#last, after + 1) as Stamp;
  }

  /** Whether a change with this stamp may leave the node before it is durable here. */
  isReserved(stamp: Stamp): boolean {
    return stamp < this.#reserved;
  }

  /** Takes note of a stamp from elsewhere. False, and nothing changes, if it is too far in the future. */
  observe(stamp: Stamp, nowMs: number): boolean {
    if (isFromTheFuture(stamp, nowMs)) return false;
    if (stamp > this.#last) this.#last = stamp;
    return true;
  }
}

/** Whether a stamp is so far ahead of `nowMs` that a clock must be wrong. */
export function isFromTheFuture(stamp: Stamp, nowMs: number): boolean {
  return stamp !== NO_STAMP && msOf(stamp) > nowMs + AHEAD_MS_MAX;
}
