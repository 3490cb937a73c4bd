import type { Timer } from "../../env/env.ts";
import { FlotillaError } from "../errors.ts";
import type { RequestRunner } from "../request-runner.ts";

export type LeaseRunner = Pick<RequestRunner, "nowMs" | "timer" | "onClose">;

/** The client trusts this share of the time to live. The rest allows for clock drift and late timers. */
const TRUSTED_SHARE = 0.9;
const RENEWAL_SHARE = 1 / 3;
const RETRY_SHARE = 1 / 20;

/**
 * Keeps a key from expiring, and tells when it may have expired. The time to live counts from the moment a
 * request was sent, which is before the leader began to count, and on the monotonic clock.
 */
export class KeyLease {
  readonly #runner: LeaseRunner;
  readonly #ttlMs: number;
  readonly #renew: () => Promise<boolean>;
  readonly #controller = new AbortController();
  #trustedUntilMs = 0;
  #expiry: Timer | undefined;
  #renewal: Timer | undefined;

  /** `sentMs`: when the write of the key was sent. `renew` resolves with whether the key was still there. */
  constructor(runner: LeaseRunner, ttlMs: number, sentMs: number, renew: () => Promise<boolean>) {
    this.#runner = runner;
    this.#ttlMs = ttlMs;
    this.#renew = renew;
    runner.onClose.add(this.#closed);
    this.#extend(sentMs);
  }

  /** Reading it checks the clock, because code may run before the timers after the process was paused. */
  get signal(): AbortSignal {
    if (this.#runner.nowMs() >= this.#trustedUntilMs) this.#expired();
    return this.#controller.signal;
  }

  /** Stops renewing, and aborts the signal. */
  end(why: string, cause?: unknown): void {
    if (this.#controller.signal.aborted) return;
    this.#cancelTimers();
    this.#runner.onClose.delete(this.#closed);
    const options = cause === undefined ? undefined : { cause };
    this.#controller.abort(new FlotillaError("LOCK_LOST", why, "notDone", options));
  }

  readonly #closed = (): void => this.end("the client of the lock was closed");

  readonly #expired = (): void => this.end("the lock was not renewed in time, and may have another holder");

  #extend(sentMs: number): void {
    const nowMs = this.#runner.nowMs();
    this.#cancelTimers();
    this.#trustedUntilMs = sentMs + TRUSTED_SHARE * this.#ttlMs;
    this.#expiry = this.#runner.timer(Math.max(0, this.#trustedUntilMs - nowMs), this.#expired);
    this.#renewIn(Math.max(0, sentMs + RENEWAL_SHARE * this.#ttlMs - nowMs));
  }

  #renewIn(delayMs: number): void {
    this.#renewal = this.#runner.timer(delayMs, () => void this.#renewNow());
  }

  async #renewNow(): Promise<void> {
    if (this.signal.aborted) return;
    const sentMs = this.#runner.nowMs();
    try {
      if (!(await this.#renew())) this.end("the lock has expired or was deleted");
      else if (!this.signal.aborted) this.#extend(sentMs);
    } catch (error) {
      const { retryable, outcome, message } = error as FlotillaError;
      if (!retryable && outcome === "notDone") this.end(`cannot renew the lock: ${message}`, error);
      else if (!this.signal.aborted) this.#renewIn(RETRY_SHARE * this.#ttlMs);
    }
  }

  #cancelTimers(): void {
    this.#expiry?.cancel();
    this.#renewal?.cancel();
  }
}
