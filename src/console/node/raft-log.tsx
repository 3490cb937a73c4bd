import type { JSX } from "preact";
import { useCallback, useState } from "preact/hooks";
import type { ShardRow } from "../../../protocol/client/shard-rows.ts";
import type { GroupLogStatus } from "../../../protocol/messages.ts";
import { bytes, roleName } from "../../health/figures.ts";
import type { Api } from "../api.ts";
import { Badge, Card, Empty, Loaded, Table } from "../controls.tsx";
import { count, groupName } from "../format.ts";
import { useRequest } from "../use-request.ts";

const POLL_MS = 1000;
const SYSTEM = "system";
const COLUMNS = [
  { name: "Index", class: "number" },
  { name: "Term", class: "number" },
  { name: "Entry", class: "grow" },
  { name: "Size", class: "number optional" },
  { name: "State" },
];

/** The end of the log of one of a node's replicas. */
export function RaftLog(props: {
  readonly api: Api;
  readonly node: string;
  readonly groups: readonly ShardRow[];
}): JSX.Element {
  const { api, node, groups } = props;
  const [chosen, setChosen] = useState<string | undefined>(undefined);
  const group =
    chosen === SYSTEM ? undefined : (groups.find((row) => String(row.shard) === chosen) ?? groups[0]);
  const shard = group?.shard;
  const load = useCallback(
    () => api.json<GroupLogStatus>("v1/log", { query: { node, shard } }),
    [api, node, shard],
  );
  const choice = (
    <select
      aria-label="Raft group"
      value={shard ?? SYSTEM}
      onChange={({ currentTarget }) => setChosen(currentTarget.value)}
    >
      <option value={SYSTEM}>system group</option>
      {groups.map((row) => (
        <option key={row.shard} value={row.shard}>
          {groupName(row)}
        </option>
      ))}
    </select>
  );
  return (
    <Card title="Raft log" aside={choice}>
      <Loaded request={useRequest(load, POLL_MS)}>{(log) => <Entries log={log} />}</Loaded>
    </Card>
  );
}

function Entries({ log }: { readonly log: GroupLogStatus }): JSX.Element {
  const { appliedIndex, commitIndex, learners } = log;
  const rows = log.entries.toReversed().map(({ index, term, kind, bytes: size }) => ({
    key: index,
    cells: [
      count(index),
      term,
      kind,
      bytes(size),
      index <= appliedIndex ? (
        <span class="muted">applied</span>
      ) : (
        <Badge tone="warning">{index <= commitIndex ? "committed" : "uncommitted"}</Badge>
      ),
    ],
  }));
  return (
    <>
      <p>
        <Badge tone={log.role === "leader" ? "accent" : "neutral"}>{roleName(log.role)}</Badge> Term{" "}
        {log.term}, commit index {count(commitIndex)}. Voters: {log.voters.join(", ")}.
        {learners.length > 0 && ` Learners: ${learners.join(", ")}.`}
      </p>
      {rows.length === 0 ? (
        <Empty>The log has no entries since the last snapshot.</Empty>
      ) : (
        <Table class="dense" columns={COLUMNS} rows={rows} />
      )}
    </>
  );
}
