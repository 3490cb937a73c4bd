/** One run: starts a server, fills it, sends the load, and measures what the server and the machine use. */
import { existsSync, readFileSync, statSync } from "node:fs";
import type { Percentiles, Summary } from "../../src/load/recorder.ts";
import { freePorts } from "../../test/support/free-port.ts";
import { MIB } from "../collections/bench-node.ts";
import { startKvrocks } from "../compare/kvrocks.ts";
import { type Servers, startFlotilla, startPrograms, startRedis } from "../compare/servers.ts";
import { peakMibOf } from "../large/store.ts";
import { type Dataset, fill, sendSteadily } from "./steady-load.ts";

interface Subject {
  readonly label: string;
  /** The program that must be on the PATH. */
  readonly program?: string;
  readonly start: (baseline: string | undefined) => Promise<Servers>;
}

export const SUBJECTS = {
  ours: { label: "Flotilla", start: () => startFlotilla(1) },
  baseline: { label: "baseline", start: (checkout) => startFlotilla(1, { checkout }) },
  // The load repeats a few random values. Compression would exploit that, unlike with real random data.
  kvrocks: { label: "Kvrocks", program: "kvrocks", start: () => startKvrocks("--rocksdb.compression", "no") },
  redis: { label: "Redis", program: "redis-server", start: () => startRedis() },
  diskless: { label: "Redis without a disk", program: "redis-server", start: startDisklessRedis },
} as const satisfies Record<string, Subject>;
export type SubjectName = keyof typeof SUBJECTS;

export interface Load extends Dataset {
  /** Requests per second. */
  readonly rate: number;
  readonly seconds: number;
  /** Seconds of the same load before the measurement. */
  readonly warmup: number;
}

export interface Run {
  readonly subject: SubjectName;
  readonly load: Load;
  readonly get: Percentiles;
  readonly set: Percentiles;
  /** The server's CPU time, in percent of one core. */
  readonly cpuPercent: number;
  /** The time that the hypervisor withheld from the machine, in percent of one core. */
  readonly stolenPercent: number;
  /** The peak of resident memory, including the time of filling. */
  readonly peakMib: number;
  /** What all processes wrote to the server's disk. */
  readonly writtenMib: number;
}

const WRITE_SHARE = 0.3;
const SECTOR_BYTES = 512;

export async function measureRun(subject: SubjectName, load: Load, baseline?: string): Promise<Run> {
  await using servers = await SUBJECTS[subject].start(baseline);
  const { ports, directory, processes } = servers;
  const { rate, seconds, warmup } = load;
  const send = (duration: number, seed: number): Promise<[Summary, Summary]> =>
    Promise.all([
      sendSteadily(ports, load, "get", rate * (1 - WRITE_SHARE), duration, seed),
      sendSteadily(ports, load, "put", rate * WRITE_SHARE, duration, seed + 1),
    ]);
  await fill(ports, load);
  // With the seed of the measurement, the warm-up would cache exactly the keys that are read next.
  if (warmup > 0) await send(warmup, 3);
  const before = { cpu: servers.cpuSeconds(), stolen: stolenSeconds(), written: writtenBytes(directory) };
  const [get, set] = await send(seconds, 1);
  if (get.misses > 0) throw new Error(`${get.misses} reads found no value`);
  return {
    subject,
    load,
    get: percentilesOf(get),
    set: percentilesOf(set),
    cpuPercent: (100 * (servers.cpuSeconds() - before.cpu)) / seconds,
    stolenPercent: (100 * (stolenSeconds() - before.stolen)) / seconds,
    peakMib: peakMibOf(processes[0]!.pid),
    writtenMib: (writtenBytes(directory) - before.written) / MIB,
  };
}

function startDisklessRedis(): Promise<Servers> {
  const ports = freePorts(1);
  return startPrograms(ports, (directory) => [
    ["redis-server", "--port", String(ports[0]), "--bind", "127.0.0.1", "--dir", directory, "--save", ""],
  ]);
}

function percentilesOf({ p50, p99, p999, max }: Percentiles): Percentiles {
  return { p50, p99, p999, max };
}

function stolenSeconds(): number {
  return Number(readFileSync("/proc/stat", "utf8").split(/\s+/)[8]) / 100;
}

/**
 * The bytes written so far to the block device of `directory`, or 0 if it has none. A process's own counter
 * is useless here: it counts a whole folio of the page cache, up to megabytes, for each small synced write.
 */
function writtenBytes(directory: string): number {
  const { dev } = statSync(directory);
  const path = `/sys/dev/block/${(dev >> 8) & 0xfff}:${(dev & 0xff) | ((dev >> 12) & 0xfff00)}/stat`;
  return existsSync(path) ? Number(readFileSync(path, "utf8").trim().split(/\s+/)[6]) * SECTOR_BYTES : 0;
}
