/**
 * Slows the writes of a node down to the rate at which its engine flushes and compacts (`docs/internals/decisions/large-data.md`).
 *
 * The engine's own throttle delays only writes to its WAL, which replicas do not use. So the node pauses after each turn, for a time that
 * grows with the bytes of that turn and with the engine's strain.
 */
import type { Clock } from "../env/env.ts";
import type { Engine } from "../storage/engine.ts";

/** At a strain of one half, writes continue at half this rate. */
const BYTES_PER_MS = 16 * 1024;
/** A write may wait for a pause of the leader and for one of the followers, and must stay well within its timeout. */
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
  #isPausing = false;
  /** The bytes of the engine that have been paid for with `#owedMs`. */
  #countedBytes = 0;
  #owedMs = 0;
  #heldSinceMs: number | undefined;
  #heldMs = 0;

  constructor(deps: WritePacerDependencies) {
    this.#deps = deps;
  }

  /** Whether leaders must hold their writes back, and followers their acknowledgements. */
  get isHolding(): boolean {
    return this.#heldSinceMs !== undefined;
  }

  /** For how long the node has held writes back since its start. */
  get heldMs(): number {
    return (
      this.#heldMs + (this.#heldSinceMs === undefined ? 0 : this.#deps.clock.nowMs() - this.#heldSinceMs)
    );
  }

  /** To be called after each turn, and with each tick, because no event reports the end of a stop. */
  update(): void {
    const { clock, engine, mustStop, timer, resume } = this.#deps;
    const bytes = engine.unloggedBytes - this.#countedBytes;
    if (bytes > 0) this.#owedMs = Math.min(PAUSE_MS_MAX, this.#owedMs + pauseMsOf(bytes, engine.strain));
    this.#countedBytes += bytes;
    if (!this.#isPausing && this.#owedMs >= PAUSE_MS_MIN) {
      this.#isPausing = true;
      timer(this.#owedMs, this.#endPause);
      this.#owedMs = 0;
    }
    if (this.#isPausing || mustStop()) this.#heldSinceMs ??= clock.nowMs();
    else if (this.#heldSinceMs !== undefined) {
      this.#heldMs = this.heldMs;
      this.#heldSinceMs = undefined;
      resume();
    }
  }

  /** What was applied during the pause is paid for later. Otherwise one pause could follow another, and the waiting writes get no turn. */
  readonly #endPause = (): void => {
    const owedMs = this.#owedMs;
    this.#isPausing = false;
    this.#owedMs = 0;
    this.#countedBytes = this.#deps.engine.unloggedBytes;
    this.update();
    this.#owedMs = owedMs;
  };
}

/** The square leaves a slow disk the time to finish a long merge before writes must stop. */
function pauseMsOf(bytes: number, strain: number): number {
  const share = Math.min(strain, 0.99);
  return ((bytes / BYTES_PER_MS) * share) / (1 - share) ** 2;
}
