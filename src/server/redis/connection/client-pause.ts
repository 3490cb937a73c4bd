import type { Clock, Timer } from "../../../env/env.ts";

/** Commands that have no keys to write, and may change something nevertheless. */
const MAY_WRITE = /^(s?publish|eval|evalsha)$/;

/** A timer with a longer delay would fire at once. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** CLIENT PAUSE: holds back the commands of this node's Redis clients for some time. */
export class ClientPause {
  readonly #clock: Clock;
  readonly #ended: () => void;
  #untilMs = Number.NEGATIVE_INFINITY;
  #timer: Timer | undefined;
  #onlyWrites = true;
  isActive = false;

  /** `ended`: held commands may continue. */
  constructor(clock: Clock, ended: () => void) {
    this.#clock = clock;
    this.#ended = ended;
  }

  /** Begins a pause, or makes the current one longer and stricter. */
  start(ms: number, onlyWrites: boolean): void {
    this.#onlyWrites = onlyWrites && (!this.isActive || this.#onlyWrites);
    this.isActive = true;
    const untilMs = this.#clock.nowMs() + ms;
    if (untilMs <= this.#untilMs) return;
    this.#untilMs = untilMs;
    this.#timer?.cancel();
    this.#timer = this.#clock.timer(Math.min(TIMER_MS_MAX, ms), () => this.end());
  }

  end(): void {
    if (!this.isActive) return;
    this.isActive = false;
    this.#timer?.cancel();
    this.#untilMs = Number.NEGATIVE_INFINITY;
    this.#ended();
  }

  /** Whether a command has to wait. CLIENT never has to, so that a pause can be ended. */
  holds({ command: { name, row }, homeKey, isReadOnly }: PausedCommand): boolean {
    if (!this.isActive || name.startsWith("client|")) return false;
    // A script or transaction writes without a flag that says so.
    const isWrite = homeKey !== undefined && !isReadOnly;
    return !this.#onlyWrites || isWrite || row.flags.includes("write") || MAY_WRITE.test(name);
  }
}

interface PausedCommand {
  readonly command: { readonly name: string; readonly row: { readonly flags: readonly string[] } };
  readonly homeKey: Uint8Array | undefined;
  readonly isReadOnly: boolean;
}
