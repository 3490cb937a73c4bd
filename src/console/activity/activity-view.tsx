import "./activity.css";
import type { JSX } from "preact";
import { useCallback } from "preact/hooks";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import type { BusyKey, ClusterBusiest, Estimate } from "../../health/busiest.ts";
import type { Api } from "../api.ts";
import { bytesOf, lineOf, previewOf } from "../bytes.ts";
import { Badge, Bar, Card, type Column, Empty, Loaded, Table } from "../controls.tsx";
import { count } from "../format.ts";
import { linkTo } from "../location.ts";
import { useRequest } from "../use-request.ts";

const POLL_MS = 3000;
const PROTOCOL_NAMES = { redis: "Redis", binary: "Binary", http: "HTTP" } as const;
const FIGURES: readonly Column[] = [
  { name: "", class: "share" },
  { name: "Requests", class: "number" },
];
const KEY_COLUMNS = [
  { name: "Key", class: "data grow" },
  { name: "Commands", class: "commands" },
  ...FIGURES,
];
const COMMAND_COLUMNS = [{ name: "Command", class: "data grow" }, { name: "Protocol" }, ...FIGURES];

/** The busiest keys and commands of the cluster. */
export function ActivityView({ api }: { readonly api: Api }): JSX.Element {
  const request = useRequest(
    useCallback(() => api.json<ClusterBusiest>("v1/busiest"), [api]),
    POLL_MS,
  );
  // The frame of the page reports a node that does not respond.
  return (
    <Loaded request={request.value === undefined ? request : { ...request, error: undefined }}>
      {(busiest) => (
        <>
          {busiest.missing.map(({ node, error }) => (
            <p key={node} class="notice warning">
              The figures lack the clients of {node}: {error}.
            </p>
          ))}
          <p class="muted">
            The requests of the last minute, on all nodes. Figures with ≈ are estimated from samples.
          </p>
          <div class="columns wide-first activity">
            <Card title="Busiest keys">
              <Keys {...busiest} />
            </Card>
            <Card title="Busiest commands">
              <Commands {...busiest} />
            </Card>
          </div>
        </>
      )}
    </Loaded>
  );
}

function Keys({ keys, commands, mayListKeys }: ClusterBusiest): JSX.Element {
  if (!mayListKeys) {
    return (
      <Empty>
        This list needs the permission <code>+scan</code>.
      </Empty>
    );
  }
  if (keys.length === 0)
    return <Empty>{commands.length === 0 ? "No key was used." : "No key stands out."}</Empty>;
  const rows = keys.map((key) => ({
    key: JSON.stringify([key.keyspace, key.key, key.hash]),
    cells: [
      <KeyLink key="link" busy={key} />,
      mostFrequent(key.commands),
      ...figuresOf(key, keys[0]!, commands),
    ],
  }));
  return <Table columns={KEY_COLUMNS} rows={rows} />;
}

function Commands({ commands }: ClusterBusiest): JSX.Element {
  if (commands.length === 0) return <Empty>No client has sent a request.</Empty>;
  const rows = commands.map((it) => ({
    key: `${it.protocol} ${it.command}`,
    cells: [
      it.command.replace("|", " "),
      PROTOCOL_NAMES[it.protocol],
      ...figuresOf(it, commands[0]!, commands),
    ],
  }));
  return <Table columns={COMMAND_COLUMNS} rows={rows} />;
}

/** Only the beginning of a long key is known, so its link lists the keys with that prefix. */
function KeyLink({ busy: { keyspace, key, hash } }: { readonly busy: BusyKey }): JSX.Element {
  const bytes = bytesOf(key);
  const isDefault = keyspace === DEFAULT_KEYSPACE;
  const place = {
    keyspace: isDefault ? undefined : keyspace,
    [hash === undefined ? "key" : "prefix"]: lineOf(bytes),
  };
  return (
    <>
      <a href={linkTo("keys", place)}>{previewOf(bytes)}</a>{" "}
      {!isDefault && <Badge tone="neutral">keyspace {keyspace}</Badge>}
    </>
  );
}

function mostFrequent(commands: BusyKey["commands"]): string {
  const names = Object.keys(commands).sort((a, b) => commands[b]! - commands[a]!);
  return `${names.slice(0, 3).join(", ")}${names.length > 3 ? ", …" : ""}`;
}

function figuresOf(
  { requests, variance }: Estimate,
  busiest: Estimate,
  commands: readonly Estimate[],
): readonly JSX.Element[] {
  // Once a node has skipped a request, any figure may lack it.
  const isExact = variance === 0 && commands.every((command) => command.variance === 0);
  return [
    <Bar key="bar" fraction={requests / busiest.requests} />,
    <span key="requests" title={variance === 0 ? undefined : `± ${count(2 * Math.sqrt(variance))}`}>
      {isExact ? count(requests) : `≈ ${count(Number(requests.toPrecision(2)))}`}
    </span>,
  ];
}
