import type { JSX } from "preact";
import type { EventLoopLoad } from "../../../protocol/client/status-messages.ts";
import { duration, percent } from "../../health/figures.ts";
import { isSaturated, workByShare } from "../../health/saturation.ts";
import { Bar, Card, Stat, Table } from "../controls.tsx";
import { count, milliseconds } from "../format.ts";

const COLUMNS = [{ name: "Work" }, { name: "", class: "grow" }, { name: "Time", class: "number" }];

/** How busy a node's main thread is, with what, and how long requests wait for it. */
export function EventLoop({ load }: { readonly load: EventLoopLoad }): JSX.Element {
  const { backlog, backlogAgeMs, busyShare, saturatedShare, waitMs } = load;
  const rows = workByShare(load).map(([kind, share]) => ({
    key: kind,
    cells: [kind, <Bar key="bar" fraction={share} />, percent(share)],
  }));
  return (
    <Card title="Main thread">
      <dl class="stats">
        <Stat label="Busy" note="of the last minute">
          {percent(busyShare)}
        </Stat>
        <Stat label="Saturated" tone={isSaturated(load) ? "warning" : undefined} note="of the last minute">
          {percent(saturatedShare)}
        </Stat>
        <Stat label="Wait, p99" note={waitMs === null ? "nothing waited" : `median ${duration(waitMs.p50)}`}>
          {milliseconds(waitMs?.p99)}
        </Stat>
        <Stat label="Backlog" note={backlog === 0 ? "batches" : `batches, oldest ${duration(backlogAgeMs)}`}>
          {count(backlog)}
        </Stat>
      </dl>
      {rows.length > 0 && <Table columns={COLUMNS} rows={rows} />}
    </Card>
  );
}
