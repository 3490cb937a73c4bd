/** Draws the latencies of `GET` and `SET` by percentile, as SVG with a logarithmic axis. */

import { formatNumber } from "../harness/output.ts";
import { COLORS, svgOf, text } from "../harness/svg.ts";
import { FIELDS, PERCENTILES, type Result } from "./report.ts";

const PLOT = { top: 60, bottom: 320, width: 280 };
const PANELS = [
  { kind: "get", left: 70 },
  { kind: "set", left: 410 },
] as const;
const LEGEND = { top: 362, columns: 3, width: 220, height: 17 };

export function chartOf(results: readonly Result[]): string {
  if (results.length === 0) throw new Error("cannot draw the chart, because no latency was measured");
  const { valueBytes } = results[0]!.load;
  const title = `Latency with values of ${formatNumber(valueBytes)} bytes`;
  const all = results.flatMap(({ get, set }) => [get.p50, get.max, set.p50, set.max]);
  const lowest = Math.floor(Math.log10(Math.min(...all)));
  const decades = Math.floor(Math.log10(Math.max(...all))) + 1 - lowest;
  const y = (ms: number): number =>
    Math.round(PLOT.bottom - ((PLOT.bottom - PLOT.top) * (Math.log10(ms) - lowest)) / decades);
  const marks = Array.from({ length: decades + 1 }, (_, i) => Number(`1e${lowest + i}`));
  const panels = PANELS.flatMap(({ kind, left }) => {
    const x = (i: number): number => Math.round(left + (PLOT.width * (i + 0.5)) / FIELDS.length);
    return [
      text(left + PLOT.width / 2, PLOT.top - 10, kind.toUpperCase(), 'text-anchor="middle"'),
      ...marks.flatMap((ms) => [
        `<path d="M${left} ${y(ms)}h${PLOT.width}" stroke="#ddd"/>`,
        text(left - 6, y(ms) + 4, `${ms} ms`, 'text-anchor="end"'),
      ]),
      ...FIELDS.map((field, i) => text(x(i), PLOT.bottom + 18, PERCENTILES[field], 'text-anchor="middle"')),
      ...results.map((result, row) => {
        const points = FIELDS.map((field, i) => `${x(i)},${y(result[kind][field])}`).join(" ");
        return `<polyline points="${points}" fill="none" stroke="${COLORS[row]}" stroke-width="2"/>`;
      }),
    ];
  });
  const legend = results.map(({ label, load }, i) => {
    const left = PANELS[0].left + (i % LEGEND.columns) * LEGEND.width;
    const top = LEGEND.top + Math.floor(i / LEGEND.columns) * LEGEND.height;
    return text(left, top, `— ${label}, ${formatNumber(load.rate)}/s`, `fill="${COLORS[i]}"`);
  });
  return svgOf(title, [...panels, ...legend]);
}
