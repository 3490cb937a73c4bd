export interface QuotaClock {
  nowMs(): number;
  timer(delayMs: number, callback: () => void): unknown;
}

export interface LogQuotaOptions {
  readonly clock: QuotaClock;
  readonly linesMax: number;
  readonly periodMs: number;
  /** Called at the end of a period, once for each message that was omitted. */
  readonly report: (message: string, omitted: number) => void;
}

/**
 * Allows a number of log lines in each period, and counts the others. A period begins with its first line.
 */
export class LogQuota {
  readonly #options: LogQuotaOptions;
  readonly #omitted = new Map<string, number>();
  #periodEndMs = Number.NEGATIVE_INFINITY;
  #lines = 0;

  constructor(options: LogQuotaOptions) {
    this.#options = options;
  }

  /** Returns whether the line may be logged. `message` must be one of a fixed set of texts. */
  take(message: string): boolean {
    const { clock, linesMax, periodMs } = this.#options;
    const nowMs = clock.nowMs();
    if (nowMs >= this.#periodEndMs) {
      this.reportOmitted();
      this.#periodEndMs = nowMs + periodMs;
      this.#lines = 0;
    }
    if (++this.#lines <= linesMax) return true;
    if (this.#lines === linesMax + 1) clock.timer(this.#periodEndMs - nowMs, () => this.reportOmitted());
    this.#omitted.set(message, (this.#omitted.get(message) ?? 0) + 1);
    return false;
  }

  reportOmitted(): void {
    for (const [message, omitted] of this.#omitted) this.#options.report(message, omitted);
    this.#omitted.clear();
  }
}
