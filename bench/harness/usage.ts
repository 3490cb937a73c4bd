/** What processes and the machine use, as Linux reports it. */

import { existsSync, readdirSync, readFileSync, readlinkSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { sum } from "./statistics.ts";
import { timeMs } from "./timing.ts";

export const MIB = 1024 * 1024;
const TICKS_PER_SECOND = 100;
const SECTOR_BYTES = 512;
const REST_MS_MAX = 100;
const REST_POLL_MS = 0.02;
const NEVER_NOTIFIED = new Int32Array(new SharedArrayBuffer(4));

interface Process {
  readonly pid: number;
}

/** The CPU time of all threads so far, in steps of 10 ms. */
export function cpuMicrosOf({ pid }: Process): number {
  const fields = statOf(pid);
  return ((Number(fields[11]) + Number(fields[12])) * 1e6) / TICKS_PER_SECOND;
}

/** The CPU time of the main thread so far. It is exact enough to time a single pipeline. */
export function mainThreadMicrosOf({ pid }: Process): number {
  return Number.parseInt(readProc(`${pid}/schedstat`), 10) / 1000;
}

/**
 * Like `mainThreadMicrosOf`, once the thread sleeps. The kernel's figure for a running thread lags by up to a
 * tick, and a server may still work on a request after its reply.
 */
export function restingMicrosOf(server: Process): number {
  const endMs = performance.now() + REST_MS_MAX;
  while (server.pid !== process.pid && performance.now() < endMs) {
    if (!/\) R /.test(readProc(`${server.pid}/task/${server.pid}/stat`))) break;
    Atomics.wait(NEVER_NOTIFIED, 0, 0, REST_POLL_MS);
  }
  return mainThreadMicrosOf(server);
}

/**
 * Returns a function that tells the exact CPU time of the processes since, without the threads of Bun's
 * compiler, whose work ends once a load has run for a while. A thread that ends meanwhile is not counted.
 */
export function startServingMeter(processes: readonly Process[]): () => number {
  const read = (): [path: string, micros: number][] =>
    processes
      .flatMap(
        ({ pid }) => attempt(() => readdirSync(`/proc/${pid}/task`))?.map((id) => `${pid}/task/${id}`) ?? [],
      )
      .filter((path) => !readProc(`${path}/comm`).includes("JIT"))
      .map((path) => [path, (Number.parseInt(readProc(`${path}/schedstat`), 10) || 0) / 1000]);
  const before = new Map(read());
  return () => sum(read().map(([path, micros]) => Math.max(0, micros - (before.get(path) ?? 0))));
}

/** The CPU time that the processes use until `work` is done, in percent of one core. */
export async function corePercentDuring(
  processes: readonly Process[],
  work: Promise<unknown>,
): Promise<number> {
  const before = sum(processes.map(cpuMicrosOf));
  const elapsedMs = await timeMs(() => work);
  return (sum(processes.map(cpuMicrosOf)) - before) / elapsedMs / 10;
}

export function residentMibOf({ pid }: Process): number {
  return fieldOf(`${pid}/status`, "VmRSS") / 1024;
}

/** The highest peak of resident memory among the processes. `NaN` if one has ended. */
export function peakMibOf(...processes: readonly Process[]): number {
  return Math.max(...processes.map(({ pid }) => fieldOf(`${pid}/status`, "VmHWM"))) / 1024;
}

export function resetPeakMemory({ pid }: Process): void {
  try {
    writeFileSync(`/proc/${pid}/clear_refs`, "5");
  } catch {
    // Without a reset, the peak is that of the whole process.
  }
}

/**
 * The bytes that all threads have passed to write calls, or `undefined` if the system does not report them.
 * Bun writes to sockets with other calls, so these are essentially the bytes written to files.
 */
export function writtenBytesOf({ pid }: Process): number | undefined {
  const bytes = fieldOf(`${pid}/io`, "wchar");
  return Number.isNaN(bytes) ? undefined : bytes;
}

/** The length of all files below a directory, or the disk space that they occupy. */
export function directoryBytes(directory: string, measure: "length" | "space" = "length"): number {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  // A running store may remove a file in the meantime.
  const entries = names.flatMap((name) => statSync(join(directory, name), { throwIfNoEntry: false }) ?? []);
  const files = entries.filter((entry) => entry.isFile());
  return sum(files.map(({ size, blocks }) => (measure === "length" ? size : blocks * SECTOR_BYTES)));
}

/** Whether a signal has stopped the main thread. */
export function isStopped({ pid }: Process): boolean {
  return /^State:\s*T/m.test(readProc(`${pid}/status`));
}

/**
 * Whether the main thread has used more than its `SCHED_DEADLINE` reservation, and waits for a new period.
 */
export function isThrottled({ pid }: Process): boolean {
  return /^dl\.runtime\s*:\s*-/m.test(readProc(`${pid}/sched`));
}

export function openFilesOf({ pid }: Process): number {
  return readdirSync(`/proc/${pid}/fd`).length;
}

/** The index in `pids` of the process at the other end of a loopback connection, or -1. */
export function callerOf(
  accepted: { remotePort: number; localPort: number },
  pids: readonly (number | undefined)[],
): number {
  const [from, to] = [accepted.remotePort, accepted.localPort].map((port) =>
    port.toString(16).padStart(4, "0"),
  );
  const inode = new RegExp(`:${from} \\w+:${to}(?: +\\S+){6} +(\\d+)`, "i").exec(readProc("net/tcp"))?.[1];
  // Processes may end, and close their files, in the meantime.
  return pids.findIndex((pid) =>
    attempt(() => readdirSync(`/proc/${pid}/fd`))?.some(
      (fd) => attempt(() => readlinkSync(`/proc/${pid}/fd/${fd}`)) === `socket:[${inode}]`,
    ),
  );
}

/**
 * Returns a function that tells how much CPU time the hypervisor has withheld since, in percent of a core.
 */
export function startStealMeter(): () => number {
  const stolenMs = (): number => (Number(readProc("stat").split(/\s+/)[8]) * 1000) / TICKS_PER_SECOND;
  const [before, startMs] = [stolenMs(), performance.now()];
  return () => (100 * (stolenMs() - before)) / (performance.now() - startMs);
}

/**
 * The bytes written so far to the block device of `directory`, or 0 if it has none. A process's `write_bytes`
 * is useless here: it counts a whole folio of the page cache, up to megabytes, for each small synced write.
 */
export function deviceWrittenBytes(directory: string): number {
  const { dev } = statSync(directory);
  const path = `/sys/dev/block/${(dev >> 8) & 0xfff}:${(dev & 0xff) | ((dev >> 12) & 0xfff00)}/stat`;
  return existsSync(path) ? Number(readFileSync(path, "utf8").trim().split(/\s+/)[6]) * SECTOR_BYTES : 0;
}

/** The ids of the running descendants of `ancestor`, without those in `spared` and their descendants. */
export function descendantsOf(ancestor: number, spared: readonly number[] = []): number[] {
  const pids = existsSync("/proc") ? readdirSync("/proc").map(Number).filter(Number.isInteger) : [];
  const children = Map.groupBy(pids, (pid) => {
    const [state, parent] = statOf(pid);
    return state === "Z" || spared.includes(pid) ? undefined : Number(parent);
  });
  const below = (pid: number): number[] => children.get(pid)?.flatMap((id) => [...below(id), id]) ?? [];
  return below(ancestor);
}

/** The fields that follow the name of the process, which may contain blanks. */
function statOf(pid: number): string[] {
  return readProc(`${pid}/stat`).split(") ").at(-1)!.split(" ");
}

function fieldOf(path: string, name: string): number {
  return Number(new RegExp(`^${name}:\\s*(\\d+)`, "m").exec(readProc(path))?.[1]);
}

/** Returns an empty text if the process has ended, or the system has no such file. */
function readProc(path: string): string {
  return attempt(() => readFileSync(`/proc/${path}`, "utf8")) ?? "";
}

function attempt<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
