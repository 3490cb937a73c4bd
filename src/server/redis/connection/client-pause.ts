import type { Clock } from "../../../env/env.ts";

/** Commands that have no keys to write, and may change something nevertheless. */
const MAY_WRITE = /^(s?publish|eval|evalsha)$/;

/** CLIENT PAUSE: holds back the commands of this node's Redis clients for some time. */
export class ClientPause {
  readonly #clock: Clock;
  readonly #ended: () => void;
  #untilMs = Number.NEGATIVE_INFINITY;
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
    this.#untilMs = Math.max(this.#untilMs, this.#clock.nowMs() + ms);
    this.isActive = true;
    this.#clock.timer(ms, () => {
      if (this.isActive && this.#clock.nowMs() >= this.#untilMs) this.end();
    });
  }

  end(): void {
    if (!this.isActive) return;
    this.isActive = false;
    this.#untilMs = Number.NEGATIVE_INFINITY;
    this.#ended();
  }

  /**
   * Whether a command has to wait; CLIENT never has to, so that a pause can be ended. `isWrite`: it writes,
   * without a flag that says so.
   */
  holds({ name, row }: PausedCommand, isWrite: boolean): boolean {
    if (!this.isActive || name.startsWith("client|")) return false;
    return !this.#onlyWrites || isWrite || row.flags.includes("write") || MAY_WRITE.test(name);
  }
}

interface PausedCommand {
  readonly name: string;
  readonly row: { readonly flags: readonly string[] };
}
