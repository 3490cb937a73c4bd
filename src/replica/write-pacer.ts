/**
 * Slows the writes of a node down to the rate at which its engine flushes and compacts
 * (`docs/internals/decisions/storage.md#large-data`).
 *
 * Replicas bypass the engine's write-ahead log, and with it the engine's own throttle. So the node pauses
 * writes after each turn. The pause grows with the bytes written and with the engine's backlog.
 */
import type { Clock } from "../env/env.ts";
import type { Engine } from "../storage/engine.ts";

/**
 * Sets the length of the pauses: a larger value makes them shorter. For example, at an `Engine.strain` of
 * 0.5, writing 16 KiB causes a pause of 2 ms.
 */
const BYTES_PER_MS = 16 * 1024;
/**
 * The maximum length of a pause. A write may wait for one pause on the leader and another on a follower, and
 * must still finish well within its timeout.
 */
const PAUSE_MS_MAX = 800;
/** Shorter pauses accumulate until they reach this length, since a timer takes at least a millisecond. */
const PAUSE_MS_MIN = 1;

export interface WritePacerDependencies {
  readonly clock: Pick<Clock, "nowMs">;
  readonly engine: Pick<Engine, "strain" | "unloggedBytes">;
  /** Whether the node is so far behind that writes must stop altogether. */
  readonly mustStop: () => boolean;
  readonly timer: (delayMs: number, callback: () => void) => void;
  readonly resume: () => void;
}

export class WritePacer {
  readonly #deps: WritePacerDependencies;
  /** The id of the current pause, by which its timer recognizes it, or 0 if there is no pause. */
  #pause = 0;
  #pauses = 0;
  /** The value of `engine.unloggedBytes` at the last `update`. */
  #countedBytes = 0;
  #owedMs = 0;
  #heldSinceMs: number | undefined;
  #heldMs = 0;
  #releasedMs = Number.NEGATIVE_INFINITY;
  #isStopped = false;

  constructor(deps: WritePacerDependencies) {
    this.#deps = deps;
  }

  /** Whether leaders must hold their writes back, and followers their acknowledgements. */
  get isHolding(): boolean {
    return this.#heldSinceMs !== undefined;
  }

  /**
   * Whether a write that arrived at `startedMs` must wait. Each write waits for at most one pause, so that
   * back-to-back pauses cannot delay it forever. While `mustStop` returns true, all writes wait.
   */
  holds(startedMs: number): boolean {
    return this.isHolding && (this.#isStopped || startedMs >= this.#releasedMs);
  }

  /** For how long the node has held writes back since its start. */
  get heldMs(): number {
    return (
      this.#heldMs + (this.#heldSinceMs === undefined ? 0 : this.#deps.clock.nowMs() - this.#heldSinceMs)
    );
  }

  /**
   * Starts or ends a pause. Call it after each turn. Call it at each tick too, because the result of
   * `mustStop` can change without any write.
   */
  update(): void {
    const { engine, timer } = this.#deps;
    const bytes = engine.unloggedBytes - this.#countedBytes;
    if (bytes > 0) this.#owedMs = Math.min(PAUSE_MS_MAX, this.#owedMs + pauseMsOf(bytes, engine.strain));
    this.#countedBytes += bytes;
    // A finished compaction may have let the engine catch up completely. End the pause early in that case.
    if (this.#pause !== 0 && engine.strain === 0) [this.#pause, this.#owedMs] = [0, 0];
    if (this.#pause === 0 && this.#owedMs >= PAUSE_MS_MIN) {
      const pause = ++this.#pauses;
      this.#pause = pause;
      timer(this.#owedMs, () => this.#end(pause));
      this.#owedMs = 0;
    }
    this.#holdOrRelease();
  }

  #end(pause: number): void {
    if (pause !== this.#pause) return;
    this.#pause = 0;
    this.#holdOrRelease();
    this.update();
  }

  #holdOrRelease(): void {
    const { clock, mustStop, resume } = this.#deps;
    this.#isStopped = mustStop();
    if (this.#pause !== 0 || this.#isStopped) this.#heldSinceMs ??= clock.nowMs();
    else if (this.#heldSinceMs !== undefined) {
      this.#heldMs = this.heldMs;
      this.#heldSinceMs = undefined;
      this.#releasedMs = clock.nowMs();
      resume();
    }
  }
}

/**
 * The pause after writing `bytes`. `strain` says how far flushes or compactions are behind, from 0 to 1. Near
 * 1 the pause grows steeply, so that a slow disk can finish a long compaction before writes must stop.
 */
function pauseMsOf(bytes: number, strain: number): number {
  const share = Math.min(strain, 0.99);
  return ((bytes / BYTES_PER_MS) * share) / (1 - share) ** 2;
}
