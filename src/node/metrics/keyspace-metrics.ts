import type { KeyspaceUsage } from "../../../protocol/client/keyspace-usage.ts";
import { by, counter, gauge, type Metric, type Sources } from "./metric.ts";

const all = ({ status }: Sources): readonly KeyspaceUsage[] => status.keyspaces.usage;
const limited = (sources: Sources): readonly KeyspaceUsage[] =>
  all(sources).filter(({ limit }) => limit !== undefined);
const byKeyspace = (usages: typeof all, read: (usage: KeyspaceUsage) => number | boolean) =>
  by(["keyspace"], (sources: Sources) =>
    usages(sources).map((usage) => [{ keyspace: usage.name }, read(usage)]),
  );
const byLimit = (read: (usage: KeyspaceUsage) => number) =>
  by(["keyspace", "when_full"], (sources: Sources) =>
    limited(sources).map((usage) => [
      { keyspace: usage.name, when_full: usage.limit!.whenFull },
      read(usage),
    ]),
  );

export const KEYSPACE_METRICS: readonly Metric[] = [
  gauge(
    "flotilla_keyspace_keys",
    "Keys of a keyspace in the Raft groups that this node leads. Sum over the nodes for the whole keyspace.",
    byKeyspace(all, (it) => it.keys),
  ),
  gauge(
    "flotilla_keyspace_size_bytes",
    "Size of a keyspace's keys and values in the Raft groups that this node leads. Sum over the nodes " +
      "for the whole keyspace.",
    byKeyspace(all, (it) => it.bytes),
  ),
  gauge(
    "flotilla_keyspace_size_estimated",
    "1 if the number of keys and the size of a keyspace are estimates.",
    byKeyspace(all, (it) => it.isEstimate),
  ),
  gauge(
    "flotilla_keyspace_limit_bytes",
    "Size limit of the whole keyspace. Only keyspaces with a limit appear.",
    byLimit((it) => it.limit!.bytes),
  ),
  gauge(
    "flotilla_keyspace_usage_ratio",
    "How full a keyspace with a size limit is, where 1 means full. Each Raft group has a share of the " +
      "limit, and this is the fullest group that this node leads.",
    byLimit((it) => it.peakBytes / it.limit!.bytes),
  ),
  counter(
    "flotilla_keyspace_evicted_keys_total",
    "Keys that this node has evicted as a leader.",
    byKeyspace(limited, (it) => it.evictedKeys),
  ),
  counter(
    "flotilla_keyspace_refused_writes_total",
    "Commands and transactions that this node has refused, because the keyspace was at its size limit.",
    byKeyspace(limited, (it) => it.refusedWrites),
  ),
];
