import type { JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import { HISTORY_MS } from "../../health/request-history.ts";
import { count, milliseconds } from "../format.ts";
import { Chart, type Series } from "./chart.tsx";
import type { Sample } from "./history.ts";

const RATES: readonly Series[] = [
  { field: "reads", label: "Reads", color: "--accent" },
  { field: "writes", label: "Writes", color: "--second" },
  { field: "errors", label: "Errors", color: "--critical" },
];
const LATENCIES: readonly Series[] = [
  { field: "readMs", label: "Reads", color: "--accent" },
  { field: "writeMs", label: "Writes", color: "--second" },
];
const PERIODS = { "Last hour": HISTORY_MS, "Last 10 minutes": 600_000, "Last minute": 60_000 };

/** The charts of the cluster, for a period that the user chooses. */
export function Charts(props: { readonly samples: readonly Sample[] }): JSX.Element {
  const [periodMs, setPeriodMs] = useState(HISTORY_MS);
  const samples = useMemo(
    () => props.samples.filter(({ atMs }) => props.samples.at(-1)!.atMs - atMs <= periodMs),
    [props.samples, periodMs],
  );
  return (
    <>
      <div class="row period">
        <select
          aria-label="Period"
          value={periodMs}
          onChange={({ currentTarget }) => setPeriodMs(Number(currentTarget.value))}
        >
          {Object.entries(PERIODS).map(([name, ms]) => (
            <option key={name} value={ms}>
              {name}
            </option>
          ))}
        </select>
        {samples.some(({ isPartial }) => isPartial) && (
          <span class="muted">Dashed lines lack the figures of a node that was down or has restarted.</span>
        )}
      </div>
      <div class="columns">
        <Chart title="Requests per second" series={RATES} samples={samples} format={count} />
        <Chart
          title="Latency, p99 of the last minute"
          series={LATENCIES}
          samples={samples}
          format={milliseconds}
        />
      </div>
    </>
  );
}
