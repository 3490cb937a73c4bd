import type { Call, ErrorResponse, Query } from "../../protocol/messages.ts";
import type { CommandRunner } from "../data/command-runner.ts";
import type { Transaction } from "../data/transaction.ts";
import type { Clock } from "../env/env.ts";

const BUDGET_MS = 5;
const STEPS_PER_CHECK = 256;

/**
 * Limits the time that all shards of a node spend on Redis commands before the event loop serves peers and other clients again. A
 * transaction is never interrupted, so the last one may exceed the budget; the node sends its heartbeats from within it.
 */
export class TurnBudget {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #keepAlive: () => void;
  #spentMs = 0;
  #steps = 0;

  /** `keepAlive` sends heartbeats if they are overdue. */
  constructor(clock: Pick<Clock, "nowMs">, keepAlive: () => void) {
    this.#clock = clock;
    this.#keepAlive = keepAlive;
  }

  get isSpent(): boolean {
    return this.#spentMs >= BUDGET_MS;
  }

  /** Starts a new budget. Returns how many milliseconds of the previous one were spent. */
  renew(): number {
    const spentMs = this.#spentMs;
    this.#spentMs = 0;
    return spentMs;
  }

  /** See `PageStore.step`. */
  readonly step = (): void => {
    this.#steps = (this.#steps + 1) % STEPS_PER_CHECK;
    if (this.#steps === 0) this.#keepAlive();
  };

  /** Runs the commands of a request, and charges their time. */
  run(runner: CommandRunner, request: Call | Query, transaction: Transaction): Uint8Array | ErrorResponse {
    const startedMs = this.#clock.nowMs();
    try {
      return runner.run(request, transaction, this.#keepAlive);
    } finally {
      this.#spentMs += this.#clock.nowMs() - startedMs;
      if (this.isSpent) this.#keepAlive();
    }
  }
}
