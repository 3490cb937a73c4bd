/** Builds metrics in the form that the registry of `prom-client` collects. */
import type { DurationCounts } from "../../lib/duration-histogram.ts";

type Labels = Readonly<Record<string, string | number>>;
type Series<Value> = readonly (readonly [labels: Labels, value: Value])[];
/** A value that is unknown is left out. */
type Reading = number | boolean | null | undefined;

interface Sample {
  readonly metricName?: string;
  readonly labels: Labels;
  readonly value: number;
}

export interface Metric {
  readonly name: string;
  readonly help: string;
  readonly type: "counter" | "gauge" | "histogram";
  readonly values: readonly Sample[];
}

/** Histograms have bounds from 2^6 microseconds (64 µs) to 2^23 (8.4 s). */
const FIRST_BUCKET = 6;
const LAST_BUCKET = 23;

export function gauge(name: string, help: string, readings: Reading | Series<Reading>): Metric {
  const series: Series<Reading> =
    typeof readings === "object" && readings !== null ? readings : [[{}, readings]];
  const values = series.flatMap(([labels, value]) => (value == null ? [] : { labels, value: Number(value) }));
  return { name, help, type: "gauge", values };
}

export function counter(name: string, help: string, readings: Reading | Series<Reading>): Metric {
  return { ...gauge(name, help, readings), type: "counter" };
}

export function histogram(name: string, help: string, series: Series<DurationCounts>): Metric {
  const values: Sample[] = [];
  const metricName = `${name}_bucket`;
  for (const [labels, { buckets, microseconds }] of series) {
    let count = 0;
    for (let bucket = 0; bucket < buckets.length; bucket++) {
      count += buckets[bucket]!;
      if (bucket < FIRST_BUCKET || bucket > LAST_BUCKET) continue;
      values.push({ metricName, labels: { ...labels, le: 2 ** bucket / 1e6 }, value: count });
    }
    values.push(
      { metricName, labels: { ...labels, le: "+Inf" }, value: count },
      { metricName: `${name}_sum`, labels, value: microseconds / 1e6 },
      { metricName: `${name}_count`, labels, value: count },
    );
  }
  return { name, help, type: "histogram", values };
}

export function seconds(ms: number | null | undefined): number | undefined {
  return ms == null ? undefined : ms / 1000;
}
