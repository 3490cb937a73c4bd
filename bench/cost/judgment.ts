/** Compares the costs of the sides, and says whether the machine was steady enough for that. */
import type { Sample } from "../harness/meter.ts";
import { formatNumber, tableOf } from "../harness/output.ts";
import { median } from "../harness/statistics.ts";
import type { Measured } from "../harness/turns.ts";

export const CONTROL = "control";
export const REDIS = "redis";
const TOLERANCE = 1.1;

type Figure = (sample: Sample) => number;

const CPU_TIME: Figure = ({ servingMicros }) => servingMicros!;
const FIGURES: Readonly<Record<string, Figure>> = {
  "CPU time": CPU_TIME,
  "main thread": ({ mainThreadMicros }) => mainThreadMicros!,
  "elapsed time": ({ opsPerSecond }) => 1e6 / opsPerSecond,
};

/** Whether the CPU time of the control is within the tolerance of this checkout's. */
export function isSteady(result: Measured): boolean {
  const ratio = ratioOf(result, CONTROL, CPU_TIME);
  return ratio <= TOLERANCE && ratio >= 1 / TOLERANCE;
}

/** Judges the CPU time of this checkout against the best baseline. */
export function verdictOf(result: Measured): "cannot judge" | "worse" | "ok" | "no baseline" {
  if (!isSteady(result)) return "cannot judge";
  const baselines = Object.keys(result.samples).filter((side) => !["ours", CONTROL, REDIS].includes(side));
  if (baselines.length === 0) return "no baseline";
  return baselines.some((side) => ratioOf(result, side, CPU_TIME) > TOLERANCE) ? "worse" : "ok";
}

export function costTables(results: readonly Measured[]): string[] {
  const others = [...new Set(results.flatMap(({ samples }) => Object.keys(samples)))].slice(1);
  const tables = Object.entries(FIGURES).map(([title, figure]) => {
    const isJudged = figure === CPU_TIME;
    const rows = results.map((result) => {
      const { what, samples } = result;
      const cell = (side: string): string | undefined =>
        samples[side] &&
        `${formatNumber(median(samples[side].map(figure)))} (${ratioOf(result, side, figure).toFixed(2)})`;
      const judged = isJudged ? [samples.ours!.length, verdictOf(result)] : [];
      return [what, median(samples.ours!.map(figure)), ...others.map(cell), ...judged];
    });
    return `${tableOf([title, "ours", ...others, ...(isJudged ? ["rounds", "verdict"] : [])], rows)}\n`;
  });
  return [...tables, LEGEND];
}

const LEGEND = `Times are microseconds per request, and medians of the rounds. In parentheses: ours divided by that side, so lower is better.
CPU time: all threads of all servers, without the compiler's. Main thread: that of the busiest server.
Elapsed time: the inverse of the rate. At a fixed rate, it is only the interval between requests.
worse: ours takes over 10% more CPU time than a baseline; ok: it does not. cannot judge: the control differs by over 10%.`;

/** A disturbance affects all sides of a round, so each round has its own ratio. */
function ratioOf({ samples }: Measured, side: string, figure: Figure): number {
  return median(samples.ours!.map((ours, round) => figure(ours) / figure(samples[side]![round]!)));
}
