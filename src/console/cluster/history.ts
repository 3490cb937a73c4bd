/** What the page has observed since it was opened. Nodes keep no history; Prometheus does. */
import { useEffect, useState } from "preact/hooks";
import { rangeOf } from "../../../protocol/client/shard-rows.ts";
import type { ClusterStatus, RequestStatus } from "../../../protocol/messages.ts";
import { widthOf } from "../../../protocol/shard-range.ts";
import type { Overview } from "../../health/overview.ts";
import { counted } from "../../lib/counted.ts";
import { groupName } from "../format.ts";

export interface History {
  readonly samples: readonly Sample[];
  /** Oldest first. */
  readonly events: readonly ClusterEvent[];
  /** The last known URL of each other node. A node reports only those to which it is connected. */
  readonly urls: ReadonlyMap<string, string>;
  readonly last?: ClusterStatus;
}

export interface Sample {
  readonly atMs: number;
  /** Requests per second in the whole cluster. */
  readonly reads: number;
  readonly writes: number;
  readonly errors: number;
  /** The highest p99 of any node. */
  readonly readMs: number | null;
  readonly writeMs: number | null;
}

export interface ClusterEvent {
  readonly atMs: number;
  readonly text: string;
}

const SAMPLES_MAX = 600;
const EVENTS_MAX = 50;

export function useHistory(overview: Overview | undefined): History {
  const [history, setHistory] = useState<History>({ samples: [], events: [], urls: new Map() });
  useEffect(() => {
    if (overview !== undefined) setHistory((known) => observe(known, overview, Date.now()));
  }, [overview]);
  return history;
}

function observe(history: History, { status, urls }: Overview, atMs: number): History {
  const { samples, events, last } = history;
  const reported = urls.map(({ node, url }) => [node, url] as const);
  if (last?.clusterId !== status.clusterId)
    return { samples: [], events: [], urls: new Map(reported), last: status };
  const changes = [...nodeChanges(last, status), ...groupChanges(last, status)];
  return {
    samples: [...samples, sampleOf(last, status, atMs)].slice(-SAMPLES_MAX),
    events: [...events, ...changes.map((text) => ({ atMs, text }))].slice(-EVENTS_MAX),
    urls: new Map([...history.urls, ...reported]),
    last: status,
  };
}

function sampleOf(before: ClusterStatus, after: ClusterStatus, atMs: number): Sample {
  const nodes = after.nodes.flatMap(({ status }) => status ?? []);
  const rate = (counter: "reads" | "writes" | "clientErrors"): number =>
    nodes.reduce((sum, { id, uptimeMs, requests }) => {
      const earlier = before.nodes.find((node) => node.id === id)?.status;
      // The counters of a node start again when it restarts.
      if (!earlier || uptimeMs <= earlier.uptimeMs) return sum;
      const increase = Math.max(0, (requests[counter] ?? 0) - (earlier.requests[counter] ?? 0));
      return sum + (1000 * increase) / (uptimeMs - earlier.uptimeMs);
    }, 0);
  const highest = (latency: keyof RequestStatus & `${string}Ms`): number | null => {
    const known = nodes.flatMap(({ requests }) => requests[latency]?.p99 ?? []);
    return known.length === 0 ? null : Math.max(...known);
  };
  return {
    atMs,
    reads: rate("reads"),
    writes: rate("writes"),
    errors: rate("clientErrors"),
    readMs: highest("readMs"),
    writeMs: highest("writeMs"),
  };
}

function* nodeChanges(before: ClusterStatus, after: ClusterStatus): Iterable<string> {
  for (const { id, status } of after.nodes) {
    const earlier = before.nodes.find((node) => node.id === id)?.status;
    if (earlier === undefined) yield `${id} joined the cluster.`;
    else if (earlier === null && status !== null) yield `${id} responds again.`;
    else if (earlier !== null && status === null) yield `${id} stopped responding.`;
    else if (earlier !== null && status!.uptimeMs < earlier.uptimeMs) yield `${id} restarted.`;
  }
  for (const { id } of before.nodes) {
    if (!after.nodes.some((node) => node.id === id)) yield `${id} left the cluster.`;
  }
}

function* groupChanges(before: ClusterStatus, after: ClusterStatus): Iterable<string> {
  if (after.shards.length > before.shards.length)
    yield `Raft groups split; the cluster now has ${after.shards.length}.`;
  const earlier = new Map(before.shards.map((group) => [group.shard, group]));
  const changed = after.shards.filter(({ shard, leader, term }) => {
    const known = earlier.get(shard);
    return known !== undefined && (known.leader !== leader || (leader !== null && known.term !== term));
  });
  for (const [leader, groups] of Map.groupBy(changed, (group) => group.leader)) {
    const [first] = groups;
    if (leader === null) {
      const shards = groups.reduce((sum, group) => sum + widthOf(rangeOf(group)), 0);
      yield `${counted(shards, "shard has", "shards have")} no leader.`;
    } else if (groups.length === 1)
      yield `${leader} became the leader of ${groupName(first!)} in term ${first!.term}.`;
    else yield `${leader} became the leader of ${groups.length} groups.`;
  }
}
