import { ERRORS, type ErrorName } from "../../protocol/errors.ts";
import type { LatencyStatus } from "../../protocol/messages.ts";
import { WindowedLatency } from "./windowed-latency.ts";
import { ReturnStats } from "./write/receipt-returns.ts";

/** The reported latencies cover the current window of this length and the previous one. */
const WINDOW_MS = 30_000;

/**
 * Counts the requests that a node answered, and measures the time from the arrival of a request to its reply.
 */
export class RequestStats {
  reads = 0;
  writes = 0;
  errors = 0;
  redirected = 0;
  /**
   * The errors that this node's clients received, wherever they arose. In contrast, `errors` counts the
   * errors that arose in this node's replicas.
   */
  readonly clientErrors = Object.fromEntries(Object.keys(ERRORS).map((name) => [name, 0])) as Record<
    ErrorName,
    number
  >;
  readonly returns = new ReturnStats();
  readonly readLatency = new WindowedLatency();
  readonly writeLatency = new WindowedLatency();
  #windowStartedMs = 0;
  #secondStartedMs = 0;
  #countAtSecond = 0;
  #perSecond = 0;

  get perSecond(): number {
    return this.#perSecond;
  }

  /** The number of `clientErrors`, without redirects. */
  get clientErrorCount(): number {
    return (
      Object.values(this.clientErrors).reduce((sum, count) => sum + count) - this.clientErrors.NOT_LEADER
    );
  }

  read(latencyMs: number): void {
    this.reads++;
    this.readLatency.record(latencyMs);
  }

  write(latencyMs: number): void {
    this.writes++;
    this.writeLatency.record(latencyMs);
  }

  /** To be called several times a second. */
  tick(nowMs: number): void {
    const elapsed = nowMs - this.#secondStartedMs;
    if (elapsed >= 1000) {
      const count = this.reads + this.writes;
      this.#perSecond = Math.round(((count - this.#countAtSecond) * 1000) / elapsed);
      this.#countAtSecond = count;
      this.#secondStartedMs = nowMs;
    }
    if (nowMs - this.#windowStartedMs >= WINDOW_MS) {
      this.readLatency.rotate();
      this.writeLatency.rotate();
      this.#windowStartedMs = nowMs;
    }
  }

  get readMs(): LatencyStatus | null {
    return this.readLatency.status();
  }

  get writeMs(): LatencyStatus | null {
    return this.writeLatency.status();
  }
}
