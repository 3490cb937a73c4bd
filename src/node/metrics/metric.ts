/**
 * How a metric is declared: its name, description and labels, and a function that reads its values. A scrape
 * calls that function, and `docs/reference/metrics.md` is generated from the rest.
 */
import type { NodeId } from "../../../protocol/ids.ts";
import type { NodeStatus } from "../../../protocol/messages.ts";
import type { DurationCounts } from "../../lib/duration-histogram.ts";
import type { EngineStats } from "../../storage/engine.ts";
import type { Components } from "../components.ts";
import type { Services } from "../services.ts";

/** The meaning of each label. */
export const LABELS = {
  certificate: "`node` for the node's own certificate, or `authority` for the certificate authority.",
  cluster_id: "The id of the cluster.",
  code: "The name of an error code, such as `TIMEOUT`.",
  command: "The name of a Redis command in lower case, such as `get` or `client|list`.",
  engine:
    "`raft` for the storage engine of Raft keyspaces, or `leaderless` for that of leaderless keyspaces.",
  keyspace: "The name of a keyspace.",
  kind: "`read` or `write`.",
  level: "A level of the storage engine's LSM tree. Level 0 has the newest tables.",
  node_id: "The id of this node.",
  peer: "The id of another node.",
  queue: "The name of a queue, such as `waitingWrites`. Of several queues with one name, the fullest counts.",
  reason: "Why the event happened. The metric's description has the values.",
  share: "A share of the node's memory, such as `blockCache`.",
  step: "`script` with its SHA-1 hash, `function` or `command` with its name, or `transaction`.",
  store: "A folder of the data directory: `engine`, `quorum` for leaderless keyspaces, or `raft-log`.",
  use: "What clients hold memory for, such as `output` or `transactions`.",
  version: "The version of Flotilla that the node runs.",
  when_full: "What the keyspace does at its size limit: `refuse`, `evict` or `evict-expiring`.",
  work:
    "A kind of work: `peers`, `requests`, `pipelines`, `handshakes`, `messages`, `writes`, `reads`, " +
    "`applying`, `replies`, `background` or `other`.",
} as const;

/** What a scrape reads. */
export interface Sources {
  readonly status: NodeStatus;
  readonly services: Services;
  readonly components: Components;
  /** The other members of the cluster. */
  readonly peers: readonly NodeId[];
  readonly isUp: (node: NodeId) => boolean;
  readonly engines: readonly { readonly engine: string; readonly stats: EngineStats }[];
}

/** `From` is the part of the sources that the metric reads. */
export interface Metric<From = Sources> {
  readonly name: string;
  readonly help: string;
  readonly type: "counter" | "gauge" | "histogram";
  readonly labels: readonly Label[];
  readonly read: (sources: From) => readonly Sample[];
}

/** One line of a scrape, in the form that the registry of `prom-client` collects. */
interface Sample {
  readonly metricName?: string;
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

type Label = keyof typeof LABELS;
/** A value that is unknown is left out. */
type Reading = number | boolean | null | undefined;

interface Labeled<From, Value> {
  readonly labels: readonly Label[];
  readonly read: (sources: From) => readonly (readonly [labels: Sample["labels"], value: Value])[];
}

/** Reads one value without labels, or several with labels. */
type Reader<From, Value> = ((sources: From) => Value) | Labeled<From, Value>;

/** Histograms have bounds from 2^6 microseconds (64 µs) to 2^23 (8.4 s). */
const FIRST_BUCKET = 6;
const LAST_BUCKET = 23;

/** Declares the labels of a metric. Each series that `read` returns must have those labels. */
export function by<From, Value, Name extends Label>(
  labels: readonly Name[],
  read: (sources: From) => readonly (readonly [Record<NoInfer<Name>, string | number>, Value])[],
): Labeled<From, Value> {
  return { labels, read };
}

export function gauge<From>(name: string, help: string, reader: Reader<From, Reading>): Metric<From> {
  const { labels, read } = labeled(reader);
  return {
    name,
    help,
    type: "gauge",
    labels,
    read: (sources) =>
      read(sources).flatMap(([labels, value]) => (value == null ? [] : { labels, value: Number(value) })),
  };
}

export function counter<From>(name: string, help: string, reader: Reader<From, Reading>): Metric<From> {
  return { ...gauge(name, help, reader), type: "counter" };
}

export function histogram<From>(
  name: string,
  help: string,
  reader: Reader<From, DurationCounts>,
): Metric<From> {
  const { labels, read } = labeled(reader);
  return {
    name,
    help,
    type: "histogram",
    labels,
    read: (sources) => read(sources).flatMap(([labels, counts]) => bucketsOf(name, labels, counts)),
  };
}

function labeled<From, Value>(reader: Reader<From, Value>): Labeled<From, Value> {
  return typeof reader === "function" ? { labels: [], read: (sources) => [[{}, reader(sources)]] } : reader;
}

function bucketsOf(
  name: string,
  labels: Sample["labels"],
  { buckets, microseconds }: DurationCounts,
): Sample[] {
  const values: Sample[] = [];
  const metricName = `${name}_bucket`;
  let count = 0;
  for (let bucket = 0; bucket < buckets.length; bucket++) {
    count += buckets[bucket]!;
    if (bucket < FIRST_BUCKET || bucket > LAST_BUCKET) continue;
    values.push({ metricName, labels: { ...labels, le: 2 ** bucket / 1e6 }, value: count });
  }
  values.push(
    { metricName, labels: { ...labels, le: "+Inf" }, value: count },
    { metricName: `${name}_sum`, labels, value: microseconds / 1e6 },
    { metricName: `${name}_count`, labels, value: count },
  );
  return values;
}

export function seconds(ms: number | null | undefined): number | undefined {
  return ms == null ? undefined : ms / 1000;
}
