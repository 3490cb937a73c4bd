import "./cluster.css";
import type { JSX } from "preact";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { bytes, percent } from "../../health/figures.ts";
import type { Overview } from "../../health/overview.ts";
import { counted } from "../../lib/counted.ts";
import type { Api } from "../api.ts";
import { Card, Empty, Loaded, Stat } from "../controls.tsx";
import { count, timeOfDay } from "../format.ts";
import type { Requested } from "../use-request.ts";
import { Charts } from "./charts.tsx";
import { DemoPanel, useDemo } from "./demo.tsx";
import { HealthSummary } from "./health-summary.tsx";
import type { ClusterEvent, History } from "./history.ts";
import { KeyspaceTable } from "./keyspace-table.tsx";
import { NodeTable } from "./node-table.tsx";
import { ShardMap, shardCount } from "./shard-map.tsx";

export function ClusterView(props: {
  readonly api: Api;
  readonly overview: Requested<Overview>;
  readonly history: History;
  readonly isDemo: boolean;
}): JSX.Element {
  const { overview, history } = props;
  const demo = useDemo(props.api, props.isDemo, overview.reload);
  const events = [...(demo?.state.events ?? []), ...history.events].sort((a, b) => a.atMs - b.atMs);
  return (
    <>
      {demo && <DemoPanel demo={demo} status={overview.error ? undefined : overview.value?.status} />}
      <Loaded request={{ ...overview, error: undefined }}>
        {(loaded) => (
          <>
            <HealthSummary overview={loaded} />
            <div class="columns wide-first">
              <ShardMap status={loaded.status} />
              <Events events={events} />
            </div>
            <Totals status={loaded.status} />
            <NodeTable status={loaded.status} />
            <KeyspaceTable status={loaded.status} />
            <Charts samples={history.samples} />
          </>
        )}
      </Loaded>
    </>
  );
}

function Totals({ status }: { readonly status: ClusterStatus }): JSX.Element {
  const { available, nodes, redundancy, shards } = status;
  const live = nodes.flatMap((node) => node.status ?? []);
  const trees = live.flatMap(({ engines }) =>
    engines.flatMap(({ memtableBytes, levels }) => [memtableBytes, ...levels.map((level) => level.bytes)]),
  );
  const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
  return (
    <dl class="card stats">
      <Stat
        label="Nodes up"
        tone={live.length < nodes.length ? "warning" : undefined}
        note={`cluster ${status.clusterId.slice(0, 8)}`}
      >
        {live.length} of {nodes.length}
      </Stat>
      <Stat
        label="Available"
        tone={available < 1 ? "critical" : undefined}
        note={`${counted(shardCount(status), "shard")} in ${counted(shards.length, "group")}`}
      >
        {percent(available)}
      </Stat>
      <Stat label="Tolerated failures" note={`${counted(redundancy.replicas, "replica")} per shard`}>
        {counted(redundancy.toleratedFailures, "node")}
      </Stat>
      <Stat label="Requests" note="per second">
        {count(sum(live.map(({ requests }) => requests.perSecond)))}
      </Stat>
      <Stat label="Data" note="on all nodes that are up">
        {bytes(sum(trees))}
      </Stat>
    </dl>
  );
}

function Events({ events }: { readonly events: readonly ClusterEvent[] }): JSX.Element {
  return (
    <Card title="Events" class="events">
      {events.length === 0 ? (
        <Empty>Elections, failures and joins appear here while this page is open.</Empty>
      ) : (
        <ol aria-live="polite">
          {events.toReversed().map(({ atMs, text }) => (
            <li key={`${atMs} ${text}`}>
              <time>{timeOfDay(atMs)}</time> {text}
            </li>
          ))}
        </ol>
      )}
    </Card>
  );
}
