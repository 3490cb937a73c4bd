import type { Percentiles } from "../../src/load/recorder.ts";
import type { Cell } from "../harness/output.ts";
import { medians } from "../harness/statistics.ts";
import { type Run, SUBJECTS } from "./run.ts";

/** The medians of the runs of one subject. */
export interface Result extends Run {
  readonly label: string;
  readonly runs: number;
}

export const PERCENTILES = { p50: "p50", p99: "p99", p999: "p99.9", max: "max" } as const;
export const FIELDS = Object.keys(PERCENTILES) as readonly (keyof Percentiles)[];
export const LATENCY_HEAD: readonly string[] = [
  ...["GET", "SET"].flatMap((command) => Object.values<string>(PERCENTILES).with(0, `${command} p50`)),
  ...["CPU, % of a core", "peak memory, MiB", "written, MiB"],
];

export function resultsOf(all: readonly Run[]): Result[] {
  return Object.entries(SUBJECTS).flatMap(([name, { label }]) => {
    const runs = all.filter(({ subject }) => subject === name);
    return runs.length === 0 ? [] : { ...medians(runs), label, runs: runs.length };
  });
}

/** The figures below `LATENCY_HEAD`. */
export function latencyCells({ get, set, cpuPercent, peakMib, writtenMib }: Result): Cell[] {
  const latencies = [get, set].flatMap((percentiles) => FIELDS.map((field) => percentiles[field]));
  return [...latencies, ...[cpuPercent, peakMib, writtenMib].map(Math.round)];
}
