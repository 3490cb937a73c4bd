import type { KeyspaceUsage } from "../../protocol/client/keyspace-usage.ts";
import { rangeOf } from "../../protocol/client/shard-rows.ts";
import type { ClusterStatus } from "../../protocol/messages.ts";

const POLL_MS = 200;
const POLLS_MAX = 25;

/** Like `sumUsage`, but waits a few seconds for nodes that still renew their estimates. */
export async function currentUsage(
  status: () => Promise<ClusterStatus>,
  pause: (ms: number) => Promise<void>,
): Promise<readonly KeyspaceUsage[]> {
  for (let polls = 1; ; polls++) {
    const found = await status();
    const isOld = ({ status }: ClusterStatus["nodes"][number]): boolean =>
      status?.keyspaces !== undefined &&
      (status.keyspaces.ageMs ?? Number.POSITIVE_INFINITY) > polls * POLL_MS;
    if (polls === POLLS_MAX || !found.nodes.some(isOld)) return sumUsage(found);
    await pause(POLL_MS);
  }
}

/** Adds up what the nodes report. While the leader of a group is missing among them, or counted twice, the sizes are estimates. */
export function sumUsage({ nodes, shards }: ClusterStatus): readonly KeyspaceUsage[] {
  const reports = nodes
    .flatMap(({ status }) => status?.keyspaces ?? [])
    .sort((a, b) => b.version - a.version);
  const shardCount = Math.max(0, ...shards.map((group) => rangeOf(group).end));
  const isWhole = reports.reduce((sum, report) => sum + report.shards, 0) === shardCount;
  const byName = Map.groupBy(
    reports.flatMap(({ usage }) => usage),
    ({ name }) => name,
  );
  return (reports[0]?.usage ?? []).map((newest) => {
    const parts = byName.get(newest.name)!;
    const sum = (field: "keys" | "bytes" | "evictedKeys" | "refusedWrites"): number =>
      parts.reduce((total, part) => total + part[field], 0);
    return {
      ...newest,
      keys: sum("keys"),
      bytes: sum("bytes"),
      isEstimate: !isWhole || parts.length < reports.length || parts.some(({ isEstimate }) => isEstimate),
      peakBytes: Math.max(...parts.map(({ peakBytes }) => peakBytes)),
      isRefusing: parts.some(({ isRefusing }) => isRefusing),
      evictedKeys: sum("evictedKeys"),
      refusedWrites: sum("refusedWrites"),
    };
  });
}
