import type { JSX } from "preact";
import type { NodeStatus } from "../../../protocol/messages.ts";
import { bytes, roundTrip } from "../../health/figures.ts";
import { Card, type Column, Table } from "../controls.tsx";

const COLUMNS: readonly Column[] = [
  { name: "Node" },
  { name: "Round trip", class: "number" },
  { name: "Sent", class: "number" },
  { name: "Received", class: "number" },
];

export function Peers({ status }: { readonly status: NodeStatus }): JSX.Element {
  const rows = status.peers.map(({ id, connected, roundTripMs, sentBytes, receivedBytes }) => ({
    key: id,
    cells: [id, connected ? roundTrip(roundTripMs) : "not connected", bytes(sentBytes), bytes(receivedBytes)],
  }));
  return (
    <Card title="Peers">
      <Table columns={COLUMNS} rows={rows} />
    </Card>
  );
}
