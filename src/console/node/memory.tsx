import type { JSX } from "preact";
import type { NodeStatus } from "../../../protocol/messages.ts";
import { bytes, inWords } from "../../health/figures.ts";
import { Bar, Card, Table } from "../controls.tsx";
import { count } from "../format.ts";

const COLUMNS = [{ name: "Use" }, { name: "", class: "grow" }, { name: "Size", class: "number" }];

/** What the clients of a node hold. */
export function Memory({ status }: { readonly status: NodeStatus }): JSX.Element {
  const { maxBytes, uses, waiting } = status.memory.account;
  const rows = Object.entries(uses)
    .filter(([, used]) => used > 0)
    .map(([name, used]) => ({
      key: name,
      cells: [inWords(name), <Bar key="bar" fraction={Math.min(1, used / maxBytes)} />, bytes(used)],
    }));
  return (
    <Card title={`Memory of clients: at most ${bytes(maxBytes)}, ${count(waiting)} waiting`}>
      <Table columns={COLUMNS} rows={rows} />
    </Card>
  );
}
