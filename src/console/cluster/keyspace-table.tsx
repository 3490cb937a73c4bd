import type { JSX } from "preact";
import { sumUsage } from "../../../protocol/client/usage-sums.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { bytes, NONE } from "../../health/figures.ts";
import { limitText, marked } from "../../health/keyspace-sizes.ts";
import { Card, type Column, Table } from "../controls.tsx";
import { count } from "../format.ts";

const COLUMNS: readonly Column[] = [
  { name: "Keyspace", class: "title" },
  { name: "Keys", class: "number" },
  { name: "Size", class: "number" },
  { name: "Limit", class: "number" },
  { name: "Evicted keys", class: "number" },
  { name: "Refused writes", class: "number" },
  { name: "Redelivery" },
];

export function KeyspaceTable({ status }: { readonly status: ClusterStatus }): JSX.Element | null {
  const rows = sumUsage(status).map((usage) => {
    const { name, limit } = usage;
    const sizes = [marked(usage, count(usage.keys)), marked(usage, bytes(usage.bytes))];
    const ofLimit =
      limit === undefined
        ? [NONE, NONE, NONE]
        : [limitText(limit), count(usage.evictedKeys), count(usage.refusedWrites)];
    return { key: name, cells: [name, ...sizes, ...ofLimit, usage.redeliver ? "on" : "off"] };
  });
  if (rows.length === 0) return null;
  return (
    <Card title="Keyspaces">
      <Table columns={COLUMNS} rows={rows} />
      <p class="muted">~ marks an estimate. Leaderless keyspaces are not measured.</p>
    </Card>
  );
}
