/**
 * Notices steps that keep reaching a limit. Some libraries hide such an error and repeat the step forever, so
 * that a job queue stops without a message.
 */
import type { FailingStep } from "../../../protocol/client/status-messages.ts";
import type { Clock, Log } from "../../env/env.ts";

/** A step is reported from this many failures on, and forgotten after `FORGET_MS` without one. */
const FAILURES_MIN = 3;
const FORGET_MS = 10 * 60_000;
const STEPS_MAX = 16;

export class FailingSteps {
  /** The steps that were undone at a limit, since the start of the node. */
  total = 0;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #log: Pick<Log, "warn">;
  /** By name, in the order of their last failures. */
  readonly #steps = new Map<string, FailingStep & { readonly lastMs: number }>();

  constructor(clock: Pick<Clock, "nowMs">, log: Pick<Log, "warn">) {
    this.#clock = clock;
    this.#log = log;
  }

  get repeated(): readonly FailingStep[] {
    this.#forget();
    return [...this.#steps.values()]
      .filter(({ failures }) => failures >= FAILURES_MIN)
      .map(({ name, failures, error }) => ({ name, failures, error }));
  }

  record(name: string, error: string): void {
    this.total++;
    this.#forget();
    const failures = (this.#steps.get(name)?.failures ?? 0) + 1;
    this.#steps.delete(name);
    if (this.#steps.size >= STEPS_MAX) {
      const [rarest] = [...this.#steps.values()].sort((a, b) => a.failures - b.failures);
      this.#steps.delete(rarest!.name);
    }
    this.#steps.set(name, { name, failures, error, lastMs: this.#clock.nowMs() });
    // The intervals between the lines double.
    if (Number.isInteger(Math.log2(failures / FAILURES_MIN)))
      this.#log.warn("a step keeps reaching a limit", { step: name, failures, error });
  }

  #forget(): void {
    const oldestMs = this.#clock.nowMs() - FORGET_MS;
    for (const { name, lastMs } of this.#steps.values()) if (lastMs < oldestMs) this.#steps.delete(name);
  }
}
