import type { KeyspaceUsage } from "../../../protocol/client/keyspace-usage.ts";
import type { NodeStatus } from "../../../protocol/messages.ts";
import { counter, gauge, type Metric } from "./metric.ts";

/** Sizes cover the groups that the node leads, so their sum over the nodes is that of the cluster. */
export function keyspaceMetrics({ keyspaces }: NodeStatus): Metric[] {
  const all = keyspaces?.usage ?? [];
  const limited = all.filter(({ limit }) => limit !== undefined);
  const series = (usages: readonly KeyspaceUsage[], read: (usage: KeyspaceUsage) => number | boolean) =>
    usages.map((usage) => [{ keyspace: usage.name }, read(usage)] as const);
  const withPolicy = (read: (usage: KeyspaceUsage) => number) =>
    limited.map(
      (usage) => [{ keyspace: usage.name, when_full: usage.limit!.whenFull }, read(usage)] as const,
    );
  return [
    gauge(
      "flotilla_keyspace_keys",
      "Keys in the groups that the node leads.",
      series(all, (it) => it.keys),
    ),
    gauge(
      "flotilla_keyspace_size_bytes",
      "Size of the keys and values in the groups that the node leads.",
      series(all, (it) => it.bytes),
    ),
    gauge(
      "flotilla_keyspace_size_estimated",
      "1 if the keys and the size are estimates.",
      series(all, (it) => it.isEstimate),
    ),
    gauge(
      "flotilla_keyspace_limit_bytes",
      "Size limit of the whole keyspace.",
      withPolicy((it) => it.limit!.bytes),
    ),
    gauge(
      "flotilla_keyspace_usage_ratio",
      "Size of the fullest group that the node leads, as a share of its part of the limit.",
      withPolicy((it) => it.peakBytes / it.limit!.bytes),
    ),
    counter(
      "flotilla_keyspace_evicted_keys_total",
      "Keys that the node has evicted as a leader.",
      series(limited, (it) => it.evictedKeys),
    ),
    counter(
      "flotilla_keyspace_refused_writes_total",
      "Commands and transactions that the node has refused at the size limit.",
      series(limited, (it) => it.refusedWrites),
    ),
  ];
}
