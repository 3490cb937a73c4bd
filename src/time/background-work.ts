import { WORK } from "./kinds.ts";
import type { TimeBudget } from "./time-budget.ts";

/**
 * A long job. After each item, such as a record, it yields a low estimate of that item's CPU time in
 * microseconds, or `BLOCKED`. Other work may run at any `yield`.
 */
export type Job<Result = void> = Generator<number, Result, void>;

/** A job yields this after it has waited long for the disk. That ends the background work of the turn. */
export const BLOCKED = -1;

/** A request takes several turns, so a job that used its whole share of each would delay it noticeably. */
const STEP_MS = 1;

/** Runs long jobs within the time budget, in one short step for each turn. */
export class BackgroundWork {
  readonly #time: TimeBudget;
  #isStopped = false;

  constructor(time: TimeBudget) {
    this.#time = time;
  }

  /**
   * Runs the first step at once. If a request `isWaiting` for it, that step may take the turn's whole share.
   */
  start(job: Job, isWaiting = false): void {
    this.#time.run(WORK.background, () => this.#step(job, isWaiting));
  }

  /** Starts a job, and returns its result or its error. */
  resultOf<Result>(job: Job<Result>): Promise<Result> {
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    function* settle(): Job {
      try {
        resolve(yield* job);
      } catch (error) {
        reject(error);
      }
    }
    this.start(settle());
    return promise;
  }

  /** Abandons the unfinished jobs. Their promises never settle. */
  stop(): void {
    this.#isStopped = true;
  }

  #step(job: Job, isWaiting: boolean): void {
    const time = this.#time;
    const endMs = time.countedMs(WORK.background) + STEP_MS;
    do {
      const { done, value } = job.next();
      if (done) return;
      if (value === BLOCKED) {
        time.exhaust(WORK.background);
        break;
      }
      time.charge(value);
    } while (time.countedMs(WORK.background) < endMs || (isWaiting && time.hasTime(WORK.background)));
    time.defer(WORK.background, () => {
      if (!this.#isStopped) this.#step(job, false);
    });
  }
}
