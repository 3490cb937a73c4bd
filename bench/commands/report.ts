/** The tables of the workload `commands`. */
import { type Cell, formatNumber, tableOf } from "../harness/output.ts";
import { median } from "../harness/statistics.ts";
import { SLOW_RATIO, type Timing } from "./stopwatch.ts";

const VERY_SLOW_RATIO = 30;
const GROWTH_MAX = 2;
const LEGEND = "Times are microseconds of the main thread per request. Lower ratios are better.";

export function commandsReport(timings: readonly Timing[], peer: string): string {
  const sides = timings.some(({ micros }) => "baseline" in micros) ? ["ours", "baseline"] : ["ours"];
  const sorted = timings
    .filter(({ failure }) => failure === undefined)
    .sort((a, b) => ratioOf(b, "ours") - ratioOf(a, "ours"));
  const besideRedis = sorted.filter(({ beside }) => beside === undefined);
  const tables = [...Map.groupBy(sorted, ({ beside }) => beside)]
    .sort(([a = "~"], [b = "~"]) => (a < b ? -1 : 1))
    .map(([beside = peer, rows]) =>
      tableOf(
        [`beside ${beside}`, "theirs", ...sides.flatMap((side) => [side, "ratio"])],
        rows.map((row) => [
          row.what,
          row.micros.peer,
          ...sides.flatMap((side) => [row.micros[side], ratioOf(row, side)]),
        ]),
      ),
    );
  const growing = growingRows(besideRedis, "ours");
  const summaries = sides.map((side) => summaryOf(besideRedis, side, peer));
  const head = [
    "all rows",
    "rows",
    "median ratio",
    `% above ${SLOW_RATIO}`,
    `above ${VERY_SLOW_RATIO}`,
    "growing",
  ];
  return [
    ...tables,
    ...(growing.length > 0 ? [tableOf(["growing", "ratio at a tenth of the size", "ratio"], growing)] : []),
    ...(besideRedis.length > 0 ? [tableOf(head, summaries)] : []),
    ...timings.flatMap(({ what, failure }) => (failure === undefined ? [] : `FAILED ${what}: ${failure}`)),
    LEGEND,
  ].join("\n\n");
}

function summaryOf(rows: readonly Timing[], side: string, peer: string): Cell[] {
  const ratios = rows.map((row) => ratioOf(row, side));
  const above = (limit: number): number => ratios.filter((ratio) => ratio > limit).length;
  return [
    `${side} beside ${peer}`,
    rows.length,
    median(ratios),
    `${formatNumber((100 * above(SLOW_RATIO)) / rows.length)} (${above(SLOW_RATIO)})`,
    above(VERY_SLOW_RATIO),
    growingRows(rows, side).length,
  ];
}

/** The rows whose ratio is more than twice that of the same case at a tenth of the size. */
function growingRows(rows: readonly Timing[], side: string): Cell[][] {
  const ratios = new Map(rows.map((row) => [row.what, ratioOf(row, side)]));
  return [...ratios].flatMap(([what, ratio]) => {
    const smaller = ratios.get(what.replace(/^([^:]*\d)0:/, "$1:"))!;
    return ratio > GROWTH_MAX * smaller ? [[what, smaller, ratio]] : [];
  });
}

function ratioOf({ micros }: Timing, side: string): number {
  return micros[side]! / micros.peer!;
}
