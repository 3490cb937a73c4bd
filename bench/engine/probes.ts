/**
 * Measurements besides elapsed time. Without /proc, the memory is what Bun reports, and the written bytes are
 * unknown.
 */
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createHistogram, type RecordableHistogram } from "node:perf_hooks";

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

/** Resets the peak that `peakMemoryBytes` reports. */
export function resetPeakMemory(): void {
  try {
    writeFileSync("/proc/self/clear_refs", "5");
  } catch {
    // Without a reset, the peak is that of the whole process, which runs one group.
  }
}

/** The highest memory of the process, in bytes. */
export function peakMemoryBytes(): number {
  return procNumber("/proc/self/status", /^VmHWM:\s+(\d+) kB/m, 1024) ?? process.memoryUsage.rss();
}

/** Bytes that the process has written to disk, or `undefined` if the system does not report it. */
export function writtenBytes(): number | undefined {
  return procNumber("/proc/self/io", /^wchar: (\d+)/m, 1);
}

function procNumber(path: string, pattern: RegExp, unit: number): number | undefined {
  try {
    const match = pattern.exec(readFileSync(path, "utf8"));
    return match === null ? undefined : Number(match[1]) * unit;
  } catch {
    return undefined;
  }
}

/** The size of all files in a directory and below. */
export function directoryBytes(directory: string): number {
  let bytes = 0;
  for (const entry of readdirSync(directory, { withFileTypes: true, recursive: true })) {
    if (!entry.isFile()) continue;
    try {
      bytes += statSync(join(entry.parentPath, entry.name)).size;
    } catch {
      // The running engine removed the file in the meantime.
    }
  }
  return bytes;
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
    const state = `${bytes} ${writtenBytes()}`;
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
