/** Watches the event loop of this process, and the files of its engine. */
import { createHistogram, type RecordableHistogram } from "node:perf_hooks";
import { directoryBytes, writtenBytesOf } from "../harness/usage.ts";

const PROBE_MS = 1;

/**
 * Measures how late a timer of one millisecond fires while the probe is on: other events wait that long for
 * the event loop. It also measures how much of the delay the thread spent computing. In the rest it slept in
 * a call or waited for a processor.
 */
export class LoopProbe {
  readonly late: RecordableHistogram = createHistogram();
  readonly computing: RecordableHistogram = createHistogram();
  #dueMs = 0;
  #armedCpuMs = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;

  start(): void {
    this.#dueMs = performance.now() + PROBE_MS;
    this.#armedCpuMs = threadCpuMs();
    this.#timer = setTimeout(this.#tick, PROBE_MS);
  }

  /** Stops the probe. A tick that is overdue now counts too. */
  stop(): void {
    clearTimeout(this.#timer);
    if (performance.now() > this.#dueMs) this.#record();
  }

  readonly #tick = (): void => {
    this.#record();
    this.start();
  };

  #record(): void {
    const lateMs = performance.now() - this.#dueMs;
    record(this.late, lateMs);
    record(this.computing, Math.min(lateMs, threadCpuMs() - this.#armedCpuMs - PROBE_MS));
  }
}

/** Records whole microseconds, at least one, since a histogram accepts no zero. */
function record(histogram: RecordableHistogram, ms: number): void {
  histogram.record(Math.max(1, Math.round(ms * 1000)));
}

export function percentileMs(histogram: RecordableHistogram, percentile: number): number {
  // A percentile is rounded up to the end of its bucket, which may exceed the highest value.
  return Math.min(maxMs(histogram), histogram.count === 0 ? 0 : histogram.percentile(percentile) / 1000);
}

export function maxMs(histogram: RecordableHistogram): number {
  return histogram.count === 0 ? 0 : histogram.max / 1000;
}

/** Processor time that this thread has used, in milliseconds. */
export function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

/** Processor time that all threads of this process have used, in milliseconds. */
export function processCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/**
 * An engine counts as idle after this long without a write. A merge may compute for a while before it writes.
 */
const REST_MS_MIN = 200;
const REST_MS_MAX = 1500;
const REST_BYTES_PER_MS = 100_000;
const LOOK_MS = 20;
const SETTLE_MS_MAX = 600_000;

/** Waits until the engine in `directory` writes no more. Resolves to how long that took, in milliseconds. */
export async function settle(directory: string): Promise<number> {
  const began = performance.now();
  let seen = "";
  let changed = began;
  for (;;) {
    const now = performance.now();
    const bytes = directoryBytes(directory);
    const state = `${bytes} ${writtenBytesOf(process)}`;
    if (state !== seen) {
      seen = state;
      changed = now;
    }
    const restMs = Math.min(REST_MS_MIN + bytes / REST_BYTES_PER_MS, REST_MS_MAX);
    if (now - changed >= restMs) return changed - began;
    if (now - began > SETTLE_MS_MAX) throw new Error(`the engine is still writing after ${SETTLE_MS_MAX} ms`);
    await Bun.sleep(LOOK_MS);
  }
}
