import { jobHost } from "../../src/bin/job-host.ts";
import type { Job } from "../../src/transfer/job.ts";

export interface TestJob extends Job {
  readonly warnings: string[];
  readonly stop: AbortController;
}

/** A job in the real environment that shows no progress. */
export function testJob(): TestJob {
  const warnings: string[] = [];
  const stop = new AbortController();
  const ignore = (): void => {};
  return {
    env: jobHost().env,
    progress: { begin: ignore, advance: ignore, setTotal: ignore, end: ignore },
    signal: stop.signal,
    warn: (text) => void warnings.push(text),
    warnings,
    stop,
  };
}
