import { assert } from "../lib/assert.ts";
import type { RaftConfig } from "./types.ts";

/**
 * Counts the ticks since this node last heard the current leader or granted a vote. `Election` gives each
 * follower of a known leader a different, fixed timeout. In all other cases the timeout is random, from
 * `electionTicks` to just under twice that, so that split votes do not repeat (Raft §5.2).
 */
export class ElectionTimer {
  readonly #electionTicks: number;
  readonly #random: RaftConfig["random"];
  #elapsed = 0;
  #timeout = 0;
  #isShortened = false;

  constructor(config: Pick<RaftConfig, "electionTicks" | "random">) {
    this.#electionTicks = config.electionTicks;
    this.#random = config.random;
    this.randomize();
  }

  tick(): void {
    this.#elapsed++;
  }

  /**
   * Called when the node hears the leader or grants a vote. Also undoes `shorten`, with a new random timeout.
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

  /** Restarts with a new random timeout. */
  randomize(): void {
    const extra = this.#random.below(this.#electionTicks);
    assert(
      extra >= 0 && extra < this.#electionTicks,
      `election timer: the random source returned ${extra}, expected less than ${this.#electionTicks}`,
    );
    this.restartWith(this.#electionTicks + extra);
  }

  /** Shortens the timeout to `ticks` from now. The next restart cancels that. */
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

  /** Whether the timeout, extended by `extra` ticks, has passed. After `shorten`, no extension applies. */
  expiredBy(extra: number): boolean {
    return this.#elapsed >= this.#timeout + (this.#isShortened ? 0 : extra);
  }
}
