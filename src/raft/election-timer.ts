import { assert } from "../lib/assert.ts";
import type { RaftConfig } from "./types.ts";

/**
 * The election timer: ticks since this node heard the current leader or granted a vote. The followers of a
 * leader get different timeouts. Any other timeout is drawn at random from [electionTicks, 2 ×
 * electionTicks), so that split votes end (Raft §5.2).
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

  /** The node heard the leader or granted a vote. */
  restart(): void {
    if (this.#isShortened) this.randomize();
    else this.#elapsed = 0;
  }

  /** Restarts with a timeout of `ticks`. */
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

  /** A shortened timeout leaves another candidate at least `ticks` from now. */
  postpone(ticks: number): void {
    if (this.#isShortened) this.#timeout = Math.max(this.#timeout, this.#elapsed + ticks);
  }

  /** Whether the timeout has passed, and `extra` ticks more. A shortened timeout is not extended. */
  expiredBy(extra: number): boolean {
    return this.#elapsed >= this.#timeout + (this.#isShortened ? 0 : extra);
  }
}
