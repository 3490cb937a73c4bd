/**
 * Decides whether a step that has reached its usual CPU limit may continue as a long step
 * (`docs/internals/decisions/time-and-memory.md#long-steps`).
 */
import { LimitExceeded, TransactionAborted } from "../../data/errors.ts";
import type { Clock, Log } from "../../env/env.ts";
import { LogQuota } from "../../lib/log-quota.ts";
import type { Pauses } from "../../time/pauses.ts";

/** A step that has run long in vain keeps the usual limit until it has not reached that for this long. */
const PENALTY_MS = 10 * 60_000;
/**
 * With this many penalties, all steps keep the usual limit. A program may build a new script for each
 * attempt.
 */
const PENALTIES_MAX = 3;
const LOGGED_STEPS_MAX = 10;
const LOG_PERIOD_MS = 60_000;
const BEGUN = "a long step has begun, and all clients of this node wait for it";

/** Undoes a step that must wait for the node's rest or another large step. The client's node resends it. */
export class MustRest extends TransactionAborted {
  readonly restMs: number;

  constructor(restMs: number) {
    super("BLOCKED", "the leader rests after a long step; nothing was done");
    this.restMs = restMs;
  }
}

export class LongSteps {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #pauses: Pick<Pauses, "begin" | "restMs">;
  readonly #log: Pick<Log, "warn">;
  readonly #quota: LogQuota;
  /** The long step that runs now, if the log has a line for its beginning. */
  #logged: { readonly name: string; readonly startMs: number } | undefined;
  /** By the name of the step: when its penalty ends, and the error of its long attempt. */
  readonly #penalties = new Map<string, { endMs: number; readonly cause: string | undefined }>();
  /** The size limit under which the penalties were given. Another one may let the steps succeed. */
  #stepBytesMax = 0;

  constructor(
    clock: Pick<Clock, "nowMs" | "timer">,
    pauses: Pick<Pauses, "begin" | "restMs">,
    log: Pick<Log, "warn">,
  ) {
    this.#clock = clock;
    this.#pauses = pauses;
    this.#log = log;
    this.#quota = new LogQuota({
      clock,
      linesMax: LOGGED_STEPS_MAX,
      periodMs: LOG_PERIOD_MS,
      report: (message, omitted) => log.warn(message, { omitted }),
    });
  }

  /** Announces a pause for a step that started at `startMs` and has met the error `exceeded`, or throws. */
  admit(name: string, startMs: number, exceeded: TransactionAborted, stepBytesMax: number): void {
    if (stepBytesMax !== this.#stepBytesMax) this.#penalties.clear();
    this.#stepBytesMax = stepBytesMax;
    const nowMs = this.#clock.nowMs();
    for (const [other, { endMs }] of this.#penalties) if (endMs <= nowMs) this.#penalties.delete(other);
    const penalty = this.#penalties.get(name);
    if (penalty !== undefined) penalty.endMs = nowMs + PENALTY_MS;
    if (penalty !== undefined || this.#penalties.size >= PENALTIES_MAX) {
      const { error, message } = exceeded.response;
      // A higher CPU limit would only lead to the earlier error again.
      if (penalty?.cause !== undefined)
        throw new LimitExceeded(
          error,
          `the step was stopped early, because an earlier attempt has run long and failed: ${penalty.cause}`,
        );
      const subject = penalty === undefined ? "several other steps have" : "an earlier attempt has";
      throw new LimitExceeded(
        error,
        `${message}. This lower limit applies for ${PENALTY_MS / 60_000} minutes, because ${subject} run long and failed`,
      );
    }
    const restMs = this.#pauses.restMs(startMs);
    if (restMs > 0) throw new MustRest(restMs);
    this.#pauses.begin();
    this.#logged = this.#quota.take(BEGUN) ? { name, startMs } : undefined;
    if (this.#logged !== undefined) this.#log.warn(BEGUN, { step: name });
  }

  /** To be called when the admitted step has ended. `undoneBy` is the error for which it was undone. */
  end(undoneBy: string | undefined): void {
    if (this.#logged === undefined) return;
    const { name, startMs } = this.#logged;
    const fields = { step: name, durationMs: Math.round(this.#clock.nowMs() - startMs) };
    if (undoneBy === undefined) this.#log.warn("a long step has ended", fields);
    else this.#log.warn("a long step was undone", { ...fields, error: undoneBy });
  }

  /**
   * To be called when a long step has reached a limit. Pass its error as `cause`, unless that is about time.
   */
  penalize(name: string, cause: string | undefined): void {
    this.#penalties.set(name, { endMs: this.#clock.nowMs() + PENALTY_MS, cause });
  }
}
