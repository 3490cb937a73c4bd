import { type TestJob, testJob } from "./test-job.ts";

/** A job that calls `act` once, when a restore has read this share of the backup in order to send it. */
export function restoreJobThat(act: (job: TestJob) => void, share = 0.6): TestJob {
  const job = testJob();
  let bytesLeft = Number.POSITIVE_INFINITY;
  job.progress.begin = (phase, _unit, total) => {
    if (phase === "restoring") bytesLeft = share * total!;
  };
  job.progress.advance = (bytes) => {
    bytesLeft -= bytes;
    if (bytesLeft > 0) return;
    bytesLeft = Number.POSITIVE_INFINITY;
    act(job);
  };
  return job;
}

export function interrupt(job: TestJob): void {
  job.stop.abort(new Error("interrupted"));
}
