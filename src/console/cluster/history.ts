/**
 * The figures of the charts, and the events that the page has observed. The nodes supply the past, and each
 * poll adds to it.
 */
import { useCallback, useEffect, useMemo, useState } from "preact/hooks";
import { rangeOf } from "../../../protocol/client/shard-rows.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { widthOf } from "../../../protocol/shard-range.ts";
import type { Overview } from "../../health/overview.ts";
import {
  type ClusterHistory,
  HISTORY_GAP_MS,
  HISTORY_MS,
  type Rates,
  totalOf,
} from "../../health/request-history.ts";
import { counted } from "../../lib/counted.ts";
import type { Api } from "../api.ts";
import { groupName } from "../format.ts";
import { useRequest } from "../use-request.ts";

export interface History {
  /** Oldest first. */
  readonly samples: readonly Sample[];
  /** Oldest first. */
  readonly events: readonly ClusterEvent[];
  /** The last known URL of each other node. A node reports only those to which it is connected. */
  readonly urls: ReadonlyMap<string, string>;
}

/** What the polls have shown. `samples` has no gap. */
interface Observed extends History {
  readonly last?: { readonly status: ClusterStatus; readonly atMs: number };
  /** When the polls began, or resumed after a gap. */
  readonly sinceMs?: number;
}

export interface Sample extends Rates {
  /** By the browser's clock. */
  readonly atMs: number;
}

export interface ClusterEvent {
  readonly atMs: number;
  readonly text: string;
}

const EVENTS_MAX = 50;

export function useHistory(api: Api, overview: Overview | undefined): History {
  const [observed, setObserved] = useState<Observed>({ samples: [], events: [], urls: new Map() });
  useEffect(() => {
    if (overview !== undefined) setObserved((known) => observe(known, overview, Date.now()));
  }, [overview]);
  // After a login, the page must not ask with the new user before the overview shows that the user has the
  // permission.
  const sinceMs = overview && observed.sinceMs;
  const past = useRequest(
    useCallback(async () => (sinceMs === undefined ? [] : loadPast(api)), [api, sinceMs]),
  );
  // A failed request is repeated once for each overview.
  useEffect(() => {
    if (past.error !== undefined) past.reload();
  }, [overview]);
  return useMemo(() => {
    const polledFromMs = observed.samples[0]?.atMs ?? Number.POSITIVE_INFINITY;
    const earlier = past.value?.filter(({ atMs }) => atMs < polledFromMs) ?? [];
    return { ...observed, samples: [...earlier, ...observed.samples] };
  }, [observed, past.value]);
}

async function loadPast(api: Api): Promise<readonly Sample[]> {
  // The nodes answer at once, but the response may wait for a silent one. So the ages count from the request.
  const askedMs = Date.now();
  const { steps } = await api.json<ClusterHistory>("v1/history");
  return steps.map(({ ageMs, ...rates }) => ({ ...rates, atMs: askedMs - ageMs }));
}

function observe(observed: Observed, { status, urls }: Overview, atMs: number): Observed {
  const { samples, events, last } = observed;
  const reported = urls.map(({ node, url }) => [node, url] as const);
  const restarted = { samples: [], sinceMs: atMs, last: { status, atMs } };
  if (last?.status.clusterId !== status.clusterId)
    return { ...restarted, events: [], urls: new Map(reported) };
  const changes = [...nodeChanges(last.status, status), ...groupChanges(last.status, status)];
  const next = {
    ...observed,
    events: [...events, ...changes.map((text) => ({ atMs, text }))].slice(-EVENTS_MAX),
    urls: new Map([...observed.urls, ...reported]),
    last: { status, atMs },
  };
  // The page was hidden or offline, or the browser's clock was set. The nodes know what happened meanwhile.
  if (atMs < last.atMs || atMs - last.atMs > HISTORY_GAP_MS) return { ...next, ...restarted };
  const recent = samples.filter((sample) => atMs - sample.atMs <= HISTORY_MS);
  return { ...next, samples: [...recent, ...sampleOf(last.status, status, atMs)] };
}

/** Returns no sample if no node has answered both polls. */
function sampleOf(before: ClusterStatus, after: ClusterStatus, atMs: number): readonly Sample[] {
  const nodes = after.nodes.flatMap(({ id, status }) => {
    const earlier = before.nodes.find((node) => node.id === id)?.status;
    // The counters of a node start again when it restarts.
    if (!status || !earlier || status.uptimeMs <= earlier.uptimeMs) return [];
    const { requests, uptimeMs } = status;
    const rate = (counter: "reads" | "writes" | "clientErrors"): number =>
      (1000 * Math.max(0, (requests[counter] ?? 0) - (earlier.requests[counter] ?? 0))) /
      (uptimeMs - earlier.uptimeMs);
    return {
      reads: rate("reads"),
      writes: rate("writes"),
      errors: rate("clientErrors"),
      readMs: requests.readMs?.p99 ?? null,
      writeMs: requests.writeMs?.p99 ?? null,
      members: after.nodes.filter(({ standing }) => standing !== "removed").length,
    };
  });
  return nodes.length === 0 ? [] : [{ atMs, ...totalOf(nodes) }];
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
  if (after.shards.length > before.shards.length) {
    yield `Raft groups split; the cluster now has ${after.shards.length}.`;
  }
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
