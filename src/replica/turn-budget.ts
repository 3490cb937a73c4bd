import type { Call, ErrorResponse, Query } from "../../protocol/messages.ts";
import type { CommandRunner, Trial } from "../data/command-runner.ts";
import type { Transaction } from "../data/transaction.ts";
import type { WorkMeter } from "../data/work-meter.ts";
import type { Clock } from "../env/env.ts";

const BUDGET_MS = 5;

/**
 * Limits the time that a node spends on Redis commands in one turn, so that peers and other clients are
 * served too. The budget is checked only between transactions, so the last transaction may overrun it.
 */
export class TurnBudget {
  readonly work: WorkMeter;
  readonly #clock: Pick<Clock, "nowMs">;
  #spentMs = 0;

  constructor(clock: Pick<Clock, "nowMs">, work: WorkMeter) {
    this.#clock = clock;
    this.work = work;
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

  /** Runs the commands of a request, and deducts their time from the budget. */
  run(
    runner: CommandRunner,
    request: Call | Query,
    transaction: Transaction,
    trial?: Trial,
  ): Uint8Array | ErrorResponse {
    const startedMs = this.#clock.nowMs();
    try {
      return runner.run(request, transaction, this.work, trial);
    } finally {
      this.#spentMs += this.#clock.nowMs() - startedMs;
      if (this.isSpent) this.work.keepAlive();
    }
  }
}
