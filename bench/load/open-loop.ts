/**
 * Sends requests at a fixed rate, on the schedule of `src/load/`. A latency counts from the time at which the
 * request was due, so a pause of the server counts for every request that it delays.
 */
import { systemClock } from "../../src/env/system-clock.ts";
import type { Driver } from "../../src/load/driver.ts";
import { Recorder, type Summary } from "../../src/load/recorder.ts";
import { Runner } from "../../src/load/runner.ts";
import type { WorkSource } from "../../src/load/workload.ts";

export interface OpenLoop {
  readonly source: WorkSource;
  /** Requests per second. */
  readonly rate: number;
  /** The most requests in flight. */
  readonly clients: number;
}

/** Sends requests until `end` settles. Counts failed requests, and rejects only if `end` does. */
export async function sendSteadily(
  { source, rate, clients }: OpenLoop,
  end: Promise<unknown>,
  request: (kind: string, client: number, key: number) => Promise<unknown>,
): Promise<Summary> {
  const clock = systemClock();
  const submit: Driver["submit"] = (client, kind, key) =>
    request(kind, client, key).then(
      () => runner.succeeded(client, true, clock.nowMs()),
      (error: Error) => runner.failed(client, kind, error.message, clock.nowMs()),
    );
  const runner: Runner = new Runner({ driver: { submit }, clock, clients });
  const recorder = new Recorder();
  recorder.begin(clock.nowMs());
  await Promise.all([runner.start({ source, recorder, rate }).done, end.finally(() => runner.stop())]);
  recorder.end(clock.nowMs());
  return recorder.summary();
}
