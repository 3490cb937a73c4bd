import "uplot/dist/uPlot.min.css";
import type { JSX } from "preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { NONE } from "../../health/figures.ts";
import { HISTORY_GAP_MS } from "../../health/request-history.ts";
import { Card } from "../controls.tsx";
import { timeOfDay } from "../format.ts";
import type { Sample } from "./history.ts";

export interface Series {
  readonly field: Exclude<keyof Sample, "atMs" | "isPartial">;
  readonly label: string;
  /** The name of a CSS variable. */
  readonly color: string;
}

const HEIGHT = 190;
const SPAN_MS_MIN = 60_000;
/** 1, 2, 5, 10, 20 and so on. uPlot would also step by 2.5, and the labels would round that. */
const WHOLE_STEPS = Array.from({ length: 30 }, (_, at) => [1, 2, 5][at % 3]! * 10 ** Math.floor(at / 3));
/**
 * Each step is at most twice the previous one. uPlot would go from one minute to five, which can leave a
 * single label.
 */
const TIME_STEPS_MS = [5, 10, 15, 30, 60, 120, 180, 300, 600, 900, 1800].map((seconds) => 1000 * seconds);

/**
 * A line chart whose legend shows the values under the cursor, or else the latest ones. Partial figures are
 * dashed.
 */
export function Chart(props: {
  readonly title: string;
  readonly series: readonly Series[];
  readonly samples: readonly Sample[];
  readonly format: (value: number) => string;
}): JSX.Element {
  const { series, samples, format } = props;
  const points = useMemo(() => withGaps(samples), [samples]);
  const element = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const [cursor, setCursor] = useState<number | undefined>(undefined);
  useEffect(() => {
    const container = element.current!;
    const chart = new uPlot(
      optionsOf(series, format, container.clientWidth, setCursor),
      undefined,
      container,
    );
    const resizes = new ResizeObserver(() => chart.setSize({ width: container.clientWidth, height: HEIGHT }));
    resizes.observe(container);
    plot.current = chart;
    return () => {
      resizes.disconnect();
      chart.destroy();
    };
  }, [series, format]);
  useEffect(() => {
    const columns = series.flatMap(({ field }) => linesOf(points, field));
    plot.current?.setData([points.map(({ atMs }) => atMs), ...columns]);
  }, [series, points]);
  const shown = points.at(cursor ?? -1);
  const legend = series.map(({ field, label, color }) => {
    const value = shown?.[field] ?? null;
    return (
      <span key={field} class="legend">
        <i style={{ background: `var(${color})` }} /> {label}{" "}
        <b>{value === null ? NONE : `${shown!.isPartial ? "≥ " : ""}${format(value)}`}</b>
      </span>
    );
  });
  const highest = Math.max(0, ...series.map(({ field }) => Math.max(...samples.map((it) => it[field] ?? 0))));
  return (
    <Card title={props.title} aside={legend}>
      <div
        ref={element}
        class="chart"
        role="img"
        aria-label={`Highest value: ${format(highest)}`}
        style={{ height: `${HEIGHT}px` }}
      />
    </Card>
  );
}

/** A sample, or a time without figures. */
type Point = Pick<Sample, "atMs"> & Partial<Sample>;

function withGaps(samples: readonly Sample[]): readonly Point[] {
  return samples.flatMap((sample, at) => {
    const previousMs = samples[at - 1]?.atMs ?? sample.atMs;
    return sample.atMs - previousMs > HISTORY_GAP_MS
      ? [{ atMs: (previousMs + sample.atMs) / 2 }, sample]
      : sample;
  });
}

/**
 * The solid line of the complete figures, and the dashed line of the partial ones, which extends to its
 * neighbors.
 */
function linesOf(points: readonly Point[], field: Series["field"]): (number | null)[][] {
  const isDashed = (at: number): boolean => [at - 1, at, at + 1].some((near) => points[near]?.isPartial);
  return [
    points.map((point) => (point.isPartial ? null : (point[field] ?? null))),
    points.map((point, at) => (isDashed(at) ? (point[field] ?? null) : null)),
  ];
}

function optionsOf(
  series: readonly Series[],
  format: (value: number) => string,
  width: number,
  onCursor: (index: number | undefined) => void,
): uPlot.Options {
  // Read at each redraw, so the chart follows the color scheme.
  const colorOf = (name: string): string => getComputedStyle(document.body).getPropertyValue(name);
  const axis: uPlot.Axis = {
    stroke: () => colorOf("--muted"),
    font: `11px ${colorOf("--sans")}`,
    ticks: { show: false },
    grid: { stroke: () => colorOf("--border"), width: 1 },
  };
  return {
    width,
    height: HEIGHT,
    ms: 1,
    legend: { show: false },
    padding: [10, 24, 0, 0],
    cursor: { y: false, drag: { x: false }, points: { show: false } },
    hooks: { setCursor: [(chart) => onCursor(chart.cursor.idx ?? undefined)] },
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const endMs = times?.[times.length - 1] ?? Date.now();
          return [Math.min(times?.[0] ?? endMs, endMs - SPAN_MS_MIN), endMs];
        },
      },
      y: { range: (_chart, _min, max) => [0, Math.max(4, 1.15 * (max ?? 0))] },
    },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 26,
        space: 60,
        incrs: TIME_STEPS_MS,
        values: (_chart, times) => times.map(timeOfDay),
      },
      { ...axis, size: 66, space: 28, incrs: WHOLE_STEPS, values: (_chart, values) => values.map(format) },
    ],
    series: [
      {},
      ...series.flatMap(({ color }) => {
        const line = { stroke: () => colorOf(color), points: { show: false } };
        return [
          { ...line, width: 1.5, fill: () => `color-mix(in srgb, ${colorOf(color)} 8%, transparent)` },
          { ...line, width: 1, dash: [3, 3] },
        ];
      }),
    ],
  };
}
