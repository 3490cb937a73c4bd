import { assert } from "../lib/assert.ts";
import type { RaftConfig } from "./types.ts";

/**
 * Counts the ticks since this node last heard the current leader or granted a vote. Two nodes that time out
 * together may split the vote (Raft §5.2). So each follower of a known leader is given a different timeout.
 * Any other node draws a random timeout, from `electionTicks` to just under twice that.
 */
export class ElectionTimer {
  readonly #electionTicks: number;
  readonly #random: RaftConfig["random"];
  #elapsed = 0;
  #timeout = 0;
  #isShortened = false;
  #heldTicks = 0;

  constructor(config: Pick<RaftConfig, "electionTicks" | "random">) {
    this.#electionTicks = config.electionTicks;
    this.#random = config.random;
    this.randomize();
  }

  tick(): void {
    this.#elapsed++;
    if (this.#heldTicks > 0) this.#heldTicks--;
  }

  /**
   * Restarts the count, because the node has heard the leader or granted a vote. A shortened timeout is
   * replaced by a random one.
   */
  restart(): void {
    if (this.#isShortened) this.randomize();
    else this.#elapsed = 0;
  }

  restartWith(ticks: number): void {
    this.#elapsed = 0;
    this.#isShortened = false;
    this.#timeout = ticks;
  }

  /** Changes the timeout without restarting the count. */
  adjust(ticks: number): void {
    this.#timeout = ticks;
  }

  /** Restarts with a new random timeout. */
  randomize(): void {
    const extra = this.#random.below(this.#electionTicks);
    assert(
      extra >= 0 && extra < this.#electionTicks,
      `election timer: the random source returned ${extra}, expected less than ${this.#electionTicks}`,
    );
    this.restartWith(this.#electionTicks + extra);
  }

  /** Makes the timer expire within `ticks`, to replace a lost leader sooner. Lasts until the next restart. */
  shorten(ticks: number): void {
    this.#isShortened = true;
    this.#timeout = Math.min(this.#timeout, this.#elapsed + ticks);
  }

  /**
   * Delays this node's campaign until at least `ticks` from now, so that another candidate has time to win.
   * Does nothing unless `shorten` has cut the timeout.
   */
  postpone(ticks: number): void {
    if (this.#isShortened) this.#timeout = Math.max(this.#timeout, this.#elapsed + ticks);
  }

  /** Keeps an ordinary timeout from expiring within `ticks`, so that another candidate has time to win. */
  holdFor(ticks: number): void {
    if (!this.#isShortened) this.#heldTicks = ticks;
  }

  /** Whether the timeout, extended by `extra` ticks, has passed. After `shorten`, no extension applies. */
  expiredBy(extra: number): boolean {
    if (this.#isShortened) return this.#elapsed >= this.#timeout;
    return this.#heldTicks === 0 && this.#elapsed >= this.#timeout + extra;
  }
}
