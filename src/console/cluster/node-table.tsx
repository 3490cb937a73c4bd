import type { JSX } from "preact";
import { rangeOf } from "../../../protocol/client/shard-rows.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { widthOf } from "../../../protocol/shard-range.ts";
import { isDamaged } from "../../health/damage.ts";
import { ago, bytes, duration, NONE } from "../../health/figures.ts";
import { Badge, Card, type Column, Table } from "../controls.tsx";
import { count, milliseconds } from "../format.ts";
import { linkTo } from "../location.ts";

type Member = ClusterStatus["nodes"][number];

const COLUMNS: readonly Column[] = [
  { name: "Node", class: "title" },
  { name: "State" },
  { name: "Address" },
  { name: "Shards led / held", class: "number" },
  { name: "Requests/s", class: "number" },
  { name: "Write p99", class: "number" },
  { name: "Memory", class: "number" },
  { name: "Free disk", class: "number" },
  { name: "Uptime", class: "number" },
  { name: "Version", class: "number optional" },
];

export function NodeTable({ status: { nodes, shards } }: { readonly status: ClusterStatus }): JSX.Element {
  const rows = nodes.map((node) => {
    const { id, status } = node;
    let led = 0;
    let held = 0;
    for (const group of shards) {
      if (group.leader === id) led += widthOf(rangeOf(group));
      if (group.lag.some((replica) => replica.node === id)) held += widthOf(rangeOf(group));
    }
    const disk = status?.storage.disk;
    const cells = [
      <a key="link" href={linkTo("node", { id })}>
        {id}
      </a>,
      <NodeState key="state" node={node} />,
      node.address,
      `${led} / ${held}`,
      status ? count(status.requests.perSecond) : NONE,
      milliseconds(status?.requests.writeMs?.p99),
      status ? bytes(status.memory.residentBytes) : NONE,
      disk ? bytes(disk.freeBytes) : NONE,
      status ? duration(status.uptimeMs) : `seen ${ago(node.lastSeenMs)}`,
      status?.version ?? node.load?.version ?? NONE,
    ];
    return { key: id, cells };
  });
  return (
    <Card title="Nodes">
      <Table columns={COLUMNS} rows={rows} class="stacked" />
    </Card>
  );
}

export function NodeState({ node: { standing, state, status } }: { readonly node: Member }): JSX.Element {
  if (standing === "removed") return <Badge tone="neutral">removed</Badge>;
  if (status === null) return <Badge tone="critical">{state === "left" ? "stopped" : "down"}</Badge>;
  if (status.damage?.rebuild?.isRunning) return <Badge tone="warning">rebuilding</Badge>;
  if (isDamaged(status)) return <Badge tone="critical">damaged</Badge>;
  if (status.readOnly) return <Badge tone="critical">read-only</Badge>;
  if (standing === "draining") return <Badge tone="warning">draining</Badge>;
  if (!status.readiness.isReady) return <Badge tone="warning">not ready</Badge>;
  return <Badge tone="ok">up</Badge>;
}
