/** Repeats requests across a failover, which may outlast the timeout of one request. */
import type { ErrorName } from "../../protocol/errors.ts";
import { FlotillaError } from "../client/errors.ts";
import { type Job, pause } from "./job.ts";

export interface RetryPolicy {
  /** Counts from the first failure. */
  readonly patienceMs: number;
  /** `failingMs`: the time since the first failure. */
  shouldRetry(error: FlotillaError, failingMs: number): boolean;
}

/** See `patiently`. */
export interface PatientJob extends Job {
  readonly retryPolicy?: RetryPolicy;
}

const RETRY_DELAY_MS = 200;
const PATIENCE_MS = 5 * 60_000;
/** A failover is over sooner, and causes no warning. */
const WARN_EVERY_MS = 10_000;

const TRANSIENT: readonly ErrorName[] = [
  "TIMEOUT",
  "UNAVAILABLE",
  "OVERLOADED",
  "SHUTTING_DOWN",
  "SESSION_EXPIRED",
];
const ACROSS_FAILOVER: RetryPolicy = {
  patienceMs: 30_000,
  shouldRetry: ({ code }) => TRANSIENT.includes(code),
};
/** Errors that concern one key, and say nothing about the others. */
const OF_ONE_KEY: readonly ErrorName[] = [
  "DENIED",
  "TOO_LARGE",
  "BAD_REQUEST",
  "WRONG_TYPE",
  "NOT_AN_INTEGER",
];

/** An earlier attempt may have taken effect when `isRepeated` is true. */
export async function retrying<Result>(
  job: PatientJob,
  attempt: (isRepeated: boolean) => Promise<Result>,
  { patienceMs, shouldRetry } = job.retryPolicy ?? ACROSS_FAILOVER,
): Promise<Result> {
  const { clock } = job.env;
  let failedMs: number | undefined;
  for (;;) {
    try {
      return await attempt(failedMs !== undefined);
    } catch (error) {
      failedMs ??= clock.nowMs();
      const failingMs = clock.nowMs() - failedMs;
      if (!(error instanceof FlotillaError && shouldRetry(error, failingMs))) throw error;
      job.signal.throwIfAborted();
      if (failingMs >= patienceMs) throw error;
      await pause(clock, RETRY_DELAY_MS);
    }
  }
}

/** Returns a job that repeats a failed request for minutes, because its failure would cost far more work. */
export function patiently(job: Job): PatientJob {
  let warnedMs = Number.NEGATIVE_INFINITY;
  const shouldRetry = (error: FlotillaError, failingMs: number): boolean => {
    if (!TRANSIENT.includes(error.code)) return false;
    if (failingMs >= WARN_EVERY_MS && job.env.clock.nowMs() >= warnedMs + WARN_EVERY_MS) {
      warnedMs = job.env.clock.nowMs();
      job.warn(`still trying after ${Math.round(failingMs / 1000)} seconds: ${error.message}`);
    }
    return true;
  };
  return { ...job, retryPolicy: { patienceMs: PATIENCE_MS, shouldRetry } };
}

export function isRejection(error: unknown): error is FlotillaError {
  return error instanceof FlotillaError && OF_ONE_KEY.includes(error.code);
}

/** Like `Promise.all`, but no request is still in flight when it rejects. */
export async function settled<Result>(promises: readonly (Result | Promise<Result>)[]): Promise<Result[]> {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}
