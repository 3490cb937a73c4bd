import type { Clock } from "../../env/env.ts";

export interface StreamLimits {
  /** The maximum number of snapshots that are sent at the same time. */
  readonly streams: number;
  /** The maximum number of bytes per second of all snapshots together, on average. */
  readonly bytesPerSecond: number;
  /**
   * Budget that was not used is saved up for this long. Must exceed the time between two attempts to send.
   */
  readonly burstMs: number;
}

/**
 * The budget for all snapshots that a node sends. Each pins memory, and all compete with clients for disk and
 * network. Bytes are a token bucket: one part may overdraw it, and the next waits until that is paid back.
 */
export class StreamBudget {
  readonly #limits: StreamLimits;
  readonly #clock: Pick<Clock, "nowMs">;
  #active = 0;
  #bytes: number;
  #atMs: number;

  constructor(limits: StreamLimits, clock: Pick<Clock, "nowMs">) {
    this.#limits = limits;
    this.#clock = clock;
    this.#bytes = this.#burst;
    this.#atMs = clock.nowMs();
  }

  /** The number of snapshots being sent. */
  get active(): number {
    return this.#active;
  }

  /** Whether one more may begin. */
  get hasRoom(): boolean {
    return this.#active < this.#limits.streams;
  }

  /** Begins a snapshot. Returns false if too many are being sent, unless this one may not wait. */
  begin(mayWait = true): boolean {
    if (mayWait && !this.hasRoom) return false;
    this.#active++;
    return true;
  }

  end(): void {
    this.#active--;
  }

  /** Whether a part may be sent now. */
  get maySend(): boolean {
    const nowMs = this.#clock.nowMs();
    const earned = ((nowMs - this.#atMs) / 1000) * this.#limits.bytesPerSecond;
    this.#bytes = Math.min(this.#burst, this.#bytes + earned);
    this.#atMs = nowMs;
    return this.#bytes > 0;
  }

  /** Charges the bytes of a sent part. */
  sent(bytes: number): void {
    this.#bytes -= bytes;
  }

  get #burst(): number {
    const { bytesPerSecond, burstMs } = this.#limits;
    return (bytesPerSecond * burstMs) / 1000;
  }
}
