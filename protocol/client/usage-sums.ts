import type { ClusterStatus } from "../messages.ts";
import type { KeyspaceUsage } from "./keyspace-usage.ts";
import { rangeOf } from "./shard-rows.ts";

/**
 * Adds up what the nodes report. While the leader of a group is missing among them, or counted twice, the
 * sizes are estimates.
 */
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
