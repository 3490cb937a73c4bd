/**
 * The load generator: sends a workload to a cluster and measures throughput and latency.
 *
 * The generator often shares a machine with the servers, so it bypasses the client library and spends only a
 * few microseconds of CPU time per operation. `runner.ts` schedules the clients, and each driver implements
 * one protocol.
 */
import type { Clock, Timer } from "../env/env.ts";
import { seededRandom } from "../lib/prng.ts";
import { type Driver, REQUEST_TIMEOUT_MS, type ResendCounts } from "./driver.ts";
import type { LoadOptions } from "./options.ts";
import type { Progress } from "./progress.ts";
import { Recorder, type Summary } from "./recorder.ts";
import { errorLines, grouped, progressLine } from "./report.ts";
import { Runner } from "./runner.ts";
import { KeySpace, LoadSource, Workload } from "./workload.ts";

const PROGRESS_MS = 1000;

export interface BenchDependencies {
  readonly driver: Driver;
  readonly clock: Clock;
  readonly progress: Progress;
  /** Resolves when the user ends the run early. */
  readonly interrupted: Promise<unknown>;
}

export interface Measurement {
  readonly summary: Summary;
  readonly resends: ResendCounts;
  /** Less than the requested duration if the run was interrupted. */
  readonly seconds: number;
}

/** Connects, loads the keys if requested, and measures. Rejects if one of the first two steps fails. */
export async function bench(options: LoadOptions, deps: BenchDependencies): Promise<Measurement> {
  const { driver, clock } = deps;
  const runner = new Runner({ driver, clock, clients: options.clients });
  try {
    await driver.open(runner);
    void deps.interrupted.then(() => runner.stop());
    if (options.loadKeys) await loadKeys(options.keys, runner, deps);
    return await measure(options, runner, deps);
  } finally {
    driver.close();
  }
}

async function loadKeys(keys: number, runner: Runner, { clock, progress }: BenchDependencies): Promise<void> {
  const recorder = new Recorder();
  const source = new LoadSource(keys);
  let progressAtMs = clock.nowMs();
  recorder.begin(progressAtMs);
  const timer = everySecond(clock, (nowMs) => {
    if (recorder.look(nowMs).opsPerSecond > 0) progressAtMs = nowMs;
    // A retried request fails only after its timeout, so the source would take minutes to give up.
    else if (nowMs - progressAtMs > REQUEST_TIMEOUT_MS) runner.stop();
    progress.show(`loading keys: ${grouped(source.stored)} of ${grouped(keys)}`);
  });
  await runner.start({ source, recorder }).done;
  timer.cancel();
  progress.finish();
  if (source.stored === keys) return;
  recorder.end(clock.nowMs());
  const problem = `could not load the keys; ${source.stored} of ${keys} are stored`;
  throw new Error([problem, ...errorLines(recorder.summary())].join("\n"));
}

async function measure(options: LoadOptions, runner: Runner, deps: BenchDependencies): Promise<Measurement> {
  const { driver, clock, progress, interrupted } = deps;
  const wait = (seconds: number): Promise<unknown> =>
    Promise.race([interrupted, new Promise<void>((resolve) => clock.timer(seconds * 1000, resolve))]);
  const recorder = new Recorder();
  const random = seededRandom(options.seed + 1);
  const source = new Workload(options.workload, new KeySpace(options.keys), random, options.distribution);
  const { done } = runner.start({ source, recorder, rate: options.rate });
  await wait(options.warmupSeconds);
  const beginMs = clock.nowMs();
  recorder.begin(beginMs);
  const { redirects, retries } = driver;
  const timer = everySecond(clock, (nowMs) =>
    progress.show(progressLine((nowMs - beginMs) / 1000, recorder.look(nowMs))),
  );
  await wait(options.seconds);
  timer.cancel();
  const endMs = clock.nowMs();
  recorder.end(endMs);
  runner.stop();
  await done;
  progress.finish();
  return {
    summary: recorder.summary(),
    resends: { redirects: driver.redirects - redirects, retries: driver.retries - retries },
    seconds: Math.min(options.seconds, Math.ceil((endMs - beginMs) / 100) / 10),
  };
}

function everySecond(clock: Clock, action: (nowMs: number) => void): Timer {
  const tick = (): void => {
    timer = clock.timer(PROGRESS_MS, tick);
    action(clock.nowMs());
  };
  let timer = clock.timer(PROGRESS_MS, tick);
  return { cancel: () => timer.cancel() };
}
