import type { Clock, Timer } from "../../../src/env/env.ts";
import type { VirtualClock } from "../../support/virtual-clock.ts";

/** As in `src/env/system-clock.ts`. */
const END_OF_TURN_MS_MAX = 1;

/**
 * A process on a machine of a simulated cluster. Everything that happens to it goes through `run`. So it can
 * pause, like a virtual machine that migrates or a long garbage collection. It can also end at any moment,
 * even during a call. What its code does afterwards has no effect. It is also the clock of its node.
 *
 * With a cost factor, work takes time. A callback still runs at one instant of the world's clock, but `spend`
 * moves the clocks of the process ahead. The process is then busy until the world has caught up.
 */
export class SimulatedProcess implements Clock {
  readonly #world: VirtualClock;
  readonly #onUncaught: (error: unknown) => void;
  /** It may change, but neither from nor to 0. */
  costFactor: number;
  #phase: "running" | "paused" | "dead" = "running";
  /** Events that arrived while the process was paused or busy, in order. */
  #held: (() => void)[] = [];
  /** By the world's clock. */
  #busyUntilMs = 0;
  /** With a cost factor: the callbacks for the end of the turn, and how many held events precede them. */
  readonly #ends: (() => void)[] = [];
  #eventsLeft: number | undefined;
  #isScheduled = false;
  #isInCallback = false;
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
  constructor(world: VirtualClock, onUncaught: (error: unknown) => void, costFactor = 0) {
    this.#world = world;
    this.costFactor = costFactor;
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

  /** How far the process is ahead of the world, because of the time that it has spent. */
  get aheadMs(): number {
    return this.#ownWorldMs - this.#world.nowMs();
  }

  /** Whether a new event must wait for earlier work. */
  get isBusy(): boolean {
    return this.costFactor > 0 && !this.#isInCallback && (this.aheadMs > 0 || this.#held.length > 0);
  }

  /** Whether callbacks for the end of a turn still wait for earlier work. */
  get isInTurn(): boolean {
    return this.#ends.length > 0;
  }

  get #ownWorldMs(): number {
    return Math.max(this.#world.nowMs(), this.#busyUntilMs);
  }

  spend(durationMs: number): void {
    if (!this.isDead) this.#busyUntilMs = this.#ownWorldMs + durationMs * this.costFactor;
  }

  /** Runs `callback` now, when the process resumes or has time, or never if the process ends. */
  run(callback: () => void): void {
    if (this.#phase === "dead") return;
    if (this.#phase === "paused" || this.isBusy) {
      this.#held.push(callback);
      this.#schedule();
    } else {
      this.#eventsLeft ??= 0;
      this.#call(callback);
    }
  }

  #call(callback: () => void): void {
    const wasInCallback = this.#isInCallback;
    this.#isInCallback = true;
    try {
      callback();
    } catch (error) {
      // The callback may have ended this process, which the compiler does not know.
      if (!this.isDead) this.#onUncaught(error);
    } finally {
      this.#isInCallback = wasInCallback;
    }
  }

  #schedule(): void {
    if (this.#isScheduled || this.#phase !== "running" || this.#held.length + this.#ends.length === 0) return;
    this.#isScheduled = true;
    if (this.aheadMs > 0 || this.#held.length > 0) this.#world.timer(this.aheadMs, this.#step);
    else this.#world.endOfTurn(this.#step);
  }

  /** A turn serves the events that were waiting when it began, and then the callbacks for its end. */
  readonly #step = (): void => {
    if (this.#phase === "running" && this.aheadMs === 0) {
      this.#eventsLeft ??= this.#held.length;
      if (this.#eventsLeft-- > 0) this.#call(this.#held.shift()!);
      else this.#endTurn();
    }
    this.#isScheduled = false;
    this.#schedule();
  };

  #endTurn(): void {
    this.turns++;
    const ends = this.#ends;
    for (let i = 0; ends.length > 0 && this.#phase === "running" && this.aheadMs <= END_OF_TURN_MS_MAX; i++) {
      if (i > this.#world.endsPerTimerMax) throw new Error("the event loop spins without progress");
      this.#call(ends.shift()!);
    }
    this.#eventsLeft = undefined;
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
      this.#worldBaseMs = this.#ownWorldMs;
      this.#suspendedAtMs = undefined;
    }
    this.#phase = "running";
    if (this.costFactor > 0) this.#schedule();
    else for (const callback of this.#held.splice(0)) this.run(callback);
  }

  die(): void {
    this.#phase = "dead";
    this.#held = [];
  }

  /** From now on the monotonic clock runs `rate` times as fast as real time. */
  drift(rate: number): void {
    this.#ownBaseMs = this.nowMs();
    this.#worldBaseMs = this.#ownWorldMs;
    this.#rate = rate;
  }

  nowMs(): number {
    if (this.#suspendedAtMs !== undefined) return this.#suspendedAtMs;
    return this.#ownBaseMs + (this.#ownWorldMs - this.#worldBaseMs) * this.#rate;
  }

  wallMs(): number {
    return this.#world.wallMs() + this.aheadMs + this.wallOffsetMs;
  }

  timer(delayMs: number, callback: () => void): Timer {
    let isCancelled = false;
    const timer = this.#world.timer(this.aheadMs + delayMs / this.#rate, () => {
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
    if (this.costFactor > 0) {
      this.#ends.push(callback);
      this.#schedule();
      return;
    }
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
