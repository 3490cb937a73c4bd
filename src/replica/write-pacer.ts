/**
 * Slows the writes of a node down to the rate at which its engine flushes and compacts
 * (`docs/internals/decisions/large-data.md`).
 *
 * The engine's own throttle delays only writes to its WAL, which replicas do not use. So the node pauses
 * after each turn, for a time that grows with the bytes of that turn and with the engine's strain.
 */
import type { Clock } from "../env/env.ts";
import type { Engine } from "../storage/engine.ts";

/** The scale of `pauseMsOf`. At an `Engine.strain` of 0.5, writes are limited to half this rate. */
const BYTES_PER_MS = 16 * 1024;
/**
 * The maximum length of a pause. A write may wait for one pause on the leader and another on a follower, and
 * must still finish well within its timeout.
 */
const PAUSE_MS_MAX = 800;
/** Shorter pauses are added up, since a timer takes at least a millisecond. */
const PAUSE_MS_MIN = 1;

export interface WritePacerDependencies {
  readonly clock: Pick<Clock, "nowMs">;
  readonly engine: Pick<Engine, "strain" | "unloggedBytes">;
  /** Whether the node is so far behind that writes must stop altogether. */
  readonly mustStop: () => boolean;
  readonly timer: (delayMs: number, callback: () => void) => void;
  /** Called when writes may continue. */
  readonly resume: () => void;
}

export class WritePacer {
  readonly #deps: WritePacerDependencies;
  /** The sequence number of the current pause, or 0 if there is none. */
  #pause = 0;
  #pauses = 0;
  /** The value of `engine.unloggedBytes` up to which pause time has been added to `#owedMs`. */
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
   * Whether a write that arrived at `startedMs` must wait. A write that has waited for one pause does not
   * wait for the next, which may begin before the leader can propose the write.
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
   * To be called after each turn. Also to be called with each tick, because no event reports that `mustStop`
   * has become false.
   */
  update(): void {
    const { engine, timer } = this.#deps;
    const bytes = engine.unloggedBytes - this.#countedBytes;
    if (bytes > 0) this.#owedMs = Math.min(PAUSE_MS_MAX, this.#owedMs + pauseMsOf(bytes, engine.strain));
    this.#countedBytes += bytes;
    // The end of a compaction may remove all strain at once.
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
 * The pause for writing `bytes`. It grows steeply as the strain nears 1, which gives a slow disk the time to
 * finish a long compaction before writes must stop.
 */
function pauseMsOf(bytes: number, strain: number): number {
  const share = Math.min(strain, 0.99);
  return ((bytes / BYTES_PER_MS) * share) / (1 - share) ** 2;
}
