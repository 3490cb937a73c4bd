/** What the caller of the client library receives for each kind of response. */

import { decodeObject } from "../../protocol/cbor-object.ts";
import type { ChangePage } from "../../protocol/client/feed-messages.ts";
import { splitPreviewSchema } from "../../protocol/client/split-preview.ts";
import type {
  ClientResponse,
  ClusterStatus,
  GroupLogStatus,
  JoinedCluster,
  KeyExplanation,
  KeyValue,
  NodeStatus,
  PlacementStatus,
  Topology,
} from "../../protocol/messages.ts";
import { ownedPart } from "../../protocol/uint8-array.ts";
import { fromUtf8 } from "../lib/bytes.ts";
import type { Answer } from "./pending-request.ts";

/** A snapshot, and the address of the node that has it. */
export interface OpenedSnapshot {
  readonly snapshot: number;
  readonly address: string;
}

/** The values of a key that no later write has replaced, the newest one last. */
export interface Siblings {
  readonly values: readonly Uint8Array[];
  /** Pass it to the next write of the key, which then replaces these values. */
  readonly context: Uint8Array;
}

export interface RevisedValue {
  readonly value: Uint8Array | undefined;
  readonly revision: number;
}

type Response<Kind extends ClientResponse["kind"]> = Extract<ClientResponse, { kind: Kind }>;

function answer<Kind extends ClientResponse["kind"], T>(
  kind: Kind,
  pick: (response: Response<Kind>) => T,
): Answer<T> {
  // The cast is safe: `RequestRunner` compares the kinds before it calls `pick`.
  return { kind, pick: pick as (response: ClientResponse) => T };
}

export const PONG = answer("pong", () => undefined);
export const BOOLEAN = answer("boolean", ({ value }) => value);
export const INTEGER = answer("integer", ({ value }) => value);
export const VALUE = answer("value", ({ value }) => (value === undefined ? undefined : ownedPart(value)));
export const TEXT = answer("value", ({ value }) => (value === undefined ? undefined : fromUtf8(value)));
/** To getWithRevision. */
export const REVISED_VALUE = answer<"value", RevisedValue>("value", ({ value, revision = 0 }) => ({
  value: value && ownedPart(value),
  revision,
}));
/** To get, in a keyspace that keeps concurrent values. */
export const SIBLINGS = answer<"siblings", Siblings>("siblings", ({ context, values }) => ({
  values: values.map(ownedPart),
  context: ownedPart(context),
}));
export const ENTRIES = answer("entries", ({ entries, more }) => ({ entries: entries.map(ownedEntry), more }));
export const TOPOLOGY = answer<"topology", Topology>("topology", ({ topology }) => topology);
/** As `TOPOLOGY`, but `RequestRunner` repeats the request until the cluster has shards. */
export const SHARDED_TOPOLOGY = answer<"topology", Topology>("topology", ({ topology }) => topology);
export const NODE_STATUS = answer<"nodeStatus", NodeStatus>("nodeStatus", ({ status }) => status);
export const EXPLANATION = answer<"explanation", KeyExplanation>(
  "explanation",
  ({ explanation }) => explanation,
);
export const GROUP_LOG = answer<"groupLog", GroupLogStatus>("groupLog", ({ log }) => log);
export const KEYSPACES = answer("keyspaces", ({ keyspaces }) => keyspaces);
export const JOINED = answer<"joined", JoinedCluster>("joined", ({ cluster }) => cluster);
/** To rebalance. */
export const SPLIT_PREVIEW = answer("value", ({ value }) =>
  splitPreviewSchema(decodeObject(value!), "preview"),
);
export const PLACEMENT = answer<"placement", PlacementStatus>("placement", ({ placement }) => placement);
export const CLUSTER_STATUS = answer<"clusterStatus", ClusterStatus>("clusterStatus", ({ status }) => status);
/** To ttl. */
export const TIME = answer("integer", ({ value }) => {
  if (value < -1n) return undefined;
  return value < 0n ? Number.POSITIVE_INFINITY : Number(value);
});
/** To openSnapshot. */
export const SNAPSHOT = answer<"snapshot", OpenedSnapshot>("snapshot", ({ snapshot, address }) => ({
  snapshot,
  address,
}));
export const CHANGES = answer<"changes", ChangePage>("changes", (page) => page);
/** To openSession. */
export const SESSION = answer("integer", ({ value }) => Number(value));

const ownedEntry = (entry: KeyValue): KeyValue => ({
  key: ownedPart(entry.key),
  value: ownedPart(entry.value),
  ...(entry.type && { type: entry.type }),
});
