import { SYSTEM_SHARD } from "../../../protocol/client/shard-rows.ts";
import type { AccessStatus, NodeStatus, PeerStatus, QueueStatus } from "../../../protocol/messages.ts";
import type { OwnCertificate } from "../../env/env.ts";

type Storage = NodeStatus["storage"];

/**
 * The figures of this node that Redis commands show. Each is read when it is used, so a command pays only for
 * those in its reply.
 */
export interface OwnStatus extends Pick<NodeStatus, "eventLoop" | "keyspaces"> {
  readonly self: Pick<NodeStatus, "id">;
  readonly featureLevel: () => number;
  readonly clusterId: () => string;
  readonly uptimeMs: () => number;
  readonly peers: () => readonly PeerStatus[];
  readonly connections: () => number;
  readonly queues: () => readonly QueueStatus[];
  readonly host: {
    readonly disk: {
      readonly isReadOnly: boolean;
      readonly syncs: { readonly isSlow: boolean; readonly spells: number };
    };
    /** Including that of the system group. */
    readonly replicas: readonly { readonly appliedIndex: number; status(): NodeStatus["shards"][number] }[];
  };
  readonly stats: Pick<NodeStatus["requests"], "reads" | "writes" | "redirected" | "perSecond">;
  readonly engine: { stats(): Pick<Storage, "memtableBytes" | "tables" | "tableBytes" | "compactions"> };
  readonly logStore: { readonly byteLength: number };
  readonly clock: { readonly status: NodeStatus["clock"] };
  readonly certificate: () => OwnCertificate | undefined;
  readonly requiresTls: boolean;
  readonly access: () => AccessStatus;
  /** Whether any keyspace has a size limit. Reading `keyspaces` starts a measurement. */
  readonly hasSizeLimits?: boolean;
  readonly memoryUse: () => NodeStatus["memory"];
}

export function dataReplicasOf({ host }: OwnStatus): NodeStatus["shards"] {
  return host.replicas.map((replica) => replica.status()).filter(({ shard }) => shard !== SYSTEM_SHARD);
}
