import type { Clock, Timer } from "../../../src/env/env.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";

/**
 * A process on a machine of a simulated cluster. Everything that happens to it goes through `run`. So it can
 * pause, like a virtual machine that migrates or a long garbage collection. It can also end at any moment,
 * even during a call. What its code does afterwards has no effect. It is also the clock of its node.
 */
export class SimulatedProcess implements Clock {
  readonly #world: VirtualClock;
  readonly #onUncaught: (error: unknown) => void;
  #phase: "running" | "paused" | "dead" = "running";
  /** Events that arrived while the process was paused, in order. */
  #held: (() => void)[] = [];
  /** The number of turns that ended with work. Replicas act only in those. */
  turns = 0;
  /** The error of the machine's wall clock, in milliseconds. */
  wallOffsetMs = 0;
  /** The speed of the monotonic clock, and the time on both clocks when the speed last changed. */
  #rate = 1;
  #worldBaseMs = 0;
  #ownBaseMs = 0;
  /** The time on the monotonic clock while it is suspended. */
  #suspendedAtMs: number | undefined;

  /** `onUncaught` gets what a callback throws while the process is alive. */
  constructor(world: VirtualClock, onUncaught: (error: unknown) => void) {
    this.#world = world;
    this.#onUncaught = onUncaught;
  }

  get isDead(): boolean {
    return this.#phase === "dead";
  }

  get isPaused(): boolean {
    return this.#phase === "paused";
  }

  get isSuspended(): boolean {
    return this.#suspendedAtMs !== undefined;
  }

  /** Runs `callback` now, when the process resumes, or never if the process ends. */
  run(callback: () => void): void {
    if (this.#phase === "dead") return;
    if (this.#phase === "paused") {
      this.#held.push(callback);
      return;
    }
    try {
      callback();
    } catch (error) {
      // The callback may have ended this process, which the compiler does not know.
      if (!this.isDead) this.#onUncaught(error);
    }
  }

  pause(): void {
    if (this.#phase === "running") this.#phase = "paused";
  }

  /** Pauses the process and its monotonic clock. */
  suspend(): void {
    if (this.#phase !== "running") return;
    this.#suspendedAtMs = this.nowMs();
    this.#phase = "paused";
  }

  resume(): void {
    if (this.#phase !== "paused") return;
    if (this.#suspendedAtMs !== undefined) {
      this.#ownBaseMs = this.#suspendedAtMs;
      this.#worldBaseMs = this.#world.nowMs();
      this.#suspendedAtMs = undefined;
    }
    this.#phase = "running";
    const held = this.#held;
    this.#held = [];
    for (const callback of held) this.run(callback);
  }

  die(): void {
    this.#phase = "dead";
    this.#held = [];
  }

  /** From now on the monotonic clock runs `rate` times as fast as real time. */
  drift(rate: number): void {
    this.#ownBaseMs = this.nowMs();
    this.#worldBaseMs = this.#world.nowMs();
    this.#rate = rate;
  }

  nowMs(): number {
    if (this.#suspendedAtMs !== undefined) return this.#suspendedAtMs;
    return this.#ownBaseMs + (this.#world.nowMs() - this.#worldBaseMs) * this.#rate;
  }

  wallMs(): number {
    return this.#world.wallMs() + this.wallOffsetMs;
  }

  timer(delayMs: number, callback: () => void): Timer {
    let isCancelled = false;
    const timer = this.#world.timer(delayMs / this.#rate, () => {
      this.run(() => {
        if (!isCancelled) callback();
      });
    });
    return {
      cancel: () => {
        isCancelled = true;
        timer.cancel();
      },
    };
  }

  endOfTurn(callback: () => void): void {
    this.#world.endOfTurn(() =>
      this.run(() => {
        this.turns++;
        callback();
      }),
    );
  }

  /** Resolves after `delayMs`, if the process is still alive. */
  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.timer(delayMs, resolve));
  }
}
