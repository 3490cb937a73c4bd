/** Draws the throughput of each load over the number of nodes, as SVG. */
import { COLORS, svgOf, text } from "../harness/svg.ts";

export interface Series {
  readonly name: string;
  /** Requests a second, for each size of the cluster. */
  readonly rates: readonly number[];
}

const PLOT = { left: 70, right: 560, top: 40, bottom: 340 };
const LINE_HEIGHT = 14;
const GRID_LINES_MAX = 6;

export function chartOf(title: string, sizes: readonly number[], series: readonly Series[]): string {
  const highest = Math.max(...series.flatMap(({ rates }) => rates));
  const unit = 10 ** Math.floor(Math.log10(highest / GRID_LINES_MAX));
  const step = unit * [1, 2, 5, 10].find((factor) => highest <= factor * unit * GRID_LINES_MAX)!;
  const steps = Math.ceil(highest / step);
  const x = (size: number): number =>
    Math.round(PLOT.left + ((PLOT.right - PLOT.left) * size) / Math.max(...sizes));
  const y = (rate: number): number =>
    Math.round(PLOT.bottom - ((PLOT.bottom - PLOT.top) * rate) / (steps * step));

  const grid = Array.from({ length: steps + 1 }, (_, i) => i * step).flatMap((rate) => [
    `<path d="M${PLOT.left} ${y(rate)}H${PLOT.right}" stroke="#ddd"/>`,
    text(PLOT.left - 8, y(rate) + 4, rate.toLocaleString("en-US"), 'text-anchor="end"'),
  ]);
  // The labels are placed from the bottom up, so that they do not overlap.
  let labelY = PLOT.bottom + LINE_HEIGHT;
  const lines = series
    .toSorted((a, b) => a.rates.at(-1)! - b.rates.at(-1)!)
    .flatMap(({ name, rates }, i) => {
      const color = COLORS[i % COLORS.length];
      const points = rates.map((rate, at) => `${x(sizes[at]!)},${y(rate)}`).join(" ");
      labelY = Math.min(labelY - LINE_HEIGHT, y(rates.at(-1)!) + 4);
      return [
        `<polyline points="${points}" fill="none" stroke="${color}" stroke-width="2"/>`,
        text(PLOT.right + 8, labelY, name, `fill="${color}"`),
      ];
    });
  return svgOf(title, [
    ...grid,
    ...sizes.map((size) => text(x(size), PLOT.bottom + 18, String(size), 'text-anchor="middle"')),
    text((PLOT.left + PLOT.right) / 2, PLOT.bottom + 38, "nodes", 'text-anchor="middle"'),
    ...lines,
  ]);
}
