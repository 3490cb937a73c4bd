import "./node.css";
import type { JSX } from "preact";
import type { NodeStatus } from "../../../protocol/messages.ts";
import { ago, bytes, duration, inWords, NONE } from "../../health/figures.ts";
import type { Overview } from "../../health/overview.ts";
import type { Api } from "../api.ts";
import { NodeState } from "../cluster/node-table.tsx";
import { Bar, Card, Empty, Stat, Table } from "../controls.tsx";
import { count, milliseconds } from "../format.ts";
import { linkTo, type Place } from "../location.ts";
import { Damage } from "./damage.tsx";
import { Disk } from "./disk.tsx";
import { Engine } from "./engine.tsx";
import { EventLoop } from "./event-loop.tsx";
import { Memory } from "./memory.tsx";
import { Peers } from "./peers.tsx";
import { RaftLog } from "./raft-log.tsx";
import { SlowCommands } from "./slow-commands.tsx";

const QUEUE_COLUMNS = [
  { name: "Queue" },
  { name: "", class: "grow" },
  { name: "Used", class: "number" },
  { name: "Limit", class: "number" },
];

export function NodeView(props: {
  readonly api: Api;
  readonly overview: Overview;
  readonly parameters: Place["parameters"];
}): JSX.Element {
  const { api, overview, parameters } = props;
  const { nodes, shards } = overview.status;
  const node = nodes.find(({ id }) => id === parameters.id) ?? nodes[0];
  if (node === undefined) return <Empty>The cluster has no members yet.</Empty>;
  const { id, status } = node;
  return (
    <>
      <nav class="tabs" aria-label="Nodes">
        {nodes.map((each) => (
          <a
            key={each.id}
            href={linkTo("node", { id: each.id })}
            aria-current={each === node ? "page" : undefined}
          >
            {each.id} <NodeState node={each} />
          </a>
        ))}
      </nav>
      {status === null ? (
        <section class="card">
          <Empty>
            {id} ({node.address}) does not respond: {node.error}. It was last seen {ago(node.lastSeenMs)}.
            <br />
            The <a href={linkTo("cluster")}>cluster view</a> says what to do.
          </Empty>
        </section>
      ) : (
        <>
          <Vitals status={status} />
          <EventLoop load={status.eventLoop} />
          <Disk load={status.storage.diskLoad} />
          <Damage status={status} scrub={status.scrub} />
          {status.engines.map((engine) => (
            <Engine key={engine.name} engine={engine} />
          ))}
          <div class="columns">
            <RaftLog
              key={id}
              api={api}
              node={id}
              groups={shards.filter(({ lag }) => lag.some((it) => it.node === id))}
            />
            <div class="stack cards">
              {status.peers.length > 0 && <Peers status={status} />}
              <SlowCommands api={api} node={id} />
              <Memory status={status} />
              <Queues status={status} />
            </div>
          </div>
        </>
      )}
    </>
  );
}

function Vitals({ status }: { readonly status: NodeStatus }): JSX.Element {
  const { memory, requests, storage } = status;
  return (
    <dl class="card stats">
      <Stat label="Uptime" note={`${status.address}, ${status.version}`}>
        {duration(status.uptimeMs)}
      </Stat>
      <Stat label="Requests/s" note={`${count(requests.connections)} connected`}>
        {count(requests.perSecond)}
      </Stat>
      <Stat
        label="Log sync, p99"
        tone={storage.slowDisk ? "warning" : undefined}
        note={`${bytes(storage.logBytes)} of log`}
      >
        {milliseconds(storage.syncMs?.p99)}
      </Stat>
      <Stat label="Memory" note="resident">
        {bytes(memory.residentBytes)}
      </Stat>
      <Stat
        label="Free disk"
        tone={status.readOnly ? "critical" : undefined}
        note={storage.disk && `of ${bytes(storage.disk.totalBytes)}`}
      >
        {storage.disk ? bytes(storage.disk.freeBytes) : NONE}
      </Stat>
    </dl>
  );
}

function Queues({ status }: { readonly status: NodeStatus }): JSX.Element {
  const rows = status.queues.map(({ name, unit, used, max }) => {
    const format = unit === "bytes" ? bytes : count;
    return {
      key: name,
      cells: [inWords(name), <Bar key="bar" fraction={used / max} />, format(used), format(max)],
    };
  });
  return (
    <Card title="Queues">
      <Table columns={QUEUE_COLUMNS} rows={rows} />
    </Card>
  );
}
