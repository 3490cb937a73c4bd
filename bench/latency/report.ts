import { plainTable } from "../../src/cli/table.ts";
import type { Percentiles } from "../../src/load/recorder.ts";
import { median } from "../engine/report.ts";
import { type Run, SUBJECTS } from "./run.ts";

/** The medians of the runs of one subject. */
export interface Result extends Omit<Run, "subject" | "load"> {
  readonly label: string;
  readonly runs: number;
}

export const PERCENTILES = { p50: "p50", p99: "p99", p999: "p99.9", max: "max" } as const;
export const FIELDS = Object.keys(PERCENTILES) as readonly (keyof Percentiles)[];

export function resultsOf(all: readonly Run[]): Result[] {
  return Object.entries(SUBJECTS).flatMap(([name, { label }]) => {
    const runs = all.filter(({ subject }) => subject === name);
    if (runs.length === 0) return [];
    const of = (figure: (run: Run) => number): number => median(runs.map(figure));
    const latencies = (kind: "get" | "set"): Percentiles => ({
      p50: of((run) => run[kind].p50),
      p99: of((run) => run[kind].p99),
      p999: of((run) => run[kind].p999),
      max: of((run) => run[kind].max),
    });
    return {
      label,
      runs: runs.length,
      get: latencies("get"),
      set: latencies("set"),
      cpuPercent: of((run) => run.cpuPercent),
      stolenPercent: of((run) => run.stolenPercent),
      peakMib: of((run) => run.peakMib),
      writtenMib: of((run) => run.writtenMib),
    };
  });
}

export function textTable(results: readonly Result[]): string {
  const names = Object.values(PERCENTILES);
  const head = [
    "runs",
    ...["GET", "SET"].flatMap((command) => names.map((name, i) => (i === 0 ? `${command} ${name}` : name))),
    ...["CPU %", "peak MiB", "written MiB", "stolen %"],
  ];
  const table = plainTable(["server", ...head], {}, { right: head.map((_, i) => i + 1) });
  for (const { label, runs, get, set, cpuPercent, peakMib, writtenMib, stolenPercent } of results) {
    table.push([
      label,
      String(runs),
      ...[get, set].flatMap((latencies) => FIELDS.map((field) => formatMs(latencies[field]))),
      ...[cpuPercent, peakMib, writtenMib, stolenPercent].map((figure) => figure.toFixed(0)),
    ]);
  }
  return `${table.toString()}\nLatencies are in milliseconds. Each figure is the median of the runs.`;
}

function formatMs(ms: number): string {
  return ms.toFixed(ms < 1 ? 2 : ms < 10 ? 1 : 0);
}
