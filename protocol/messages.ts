/** Requests and responses. `request-codec.ts` and `response-codec.ts` turn them into frames and back. */

import type { AdminRequest } from "./client/admin-requests.ts";
import type { ResponseClock } from "./client/causal-clock.ts";
import type { Count, Counted } from "./client/count-messages.ts";
import type {
  Batch,
  Call,
  Clear,
  CompareAndSet,
  Delete,
  Exists,
  Expire,
  Explain,
  Get,
  GetWithRevision,
  Increment,
  KeyValue,
  OpenSession,
  OpenSnapshot,
  Put,
  PutWith,
  Query,
  Scan,
  Ttl,
} from "./client/data-messages.ts";
import type { ChangePage, Changes, WatchStart } from "./client/feed-messages.ts";
import type { Keyspace } from "./client/keyspaces.ts";
import type { ReadKeys } from "./client/participant-requests.ts";
import type { RequestContext } from "./client/request-context.ts";
import type { RestoreData } from "./client/restore-messages.ts";
import type { Search } from "./client/search-messages.ts";
import type {
  ClusterStatus,
  GroupLogStatus,
  KeyExplanation,
  NodeStatus,
  PlacementStatus,
} from "./client/status-messages.ts";
import type { JoinedCluster, Topology } from "./client/topology.ts";
import type { TransactionRequest } from "./client/transaction-messages.ts";
import type { ErrorResponse } from "./errors.ts";
import type { NodeId } from "./ids.ts";

export type {
  Authenticate,
  ChangeRequirement,
  ChangeUser,
  CreateToken,
  ListUsers,
} from "./client/access-requests.ts";
export type { AdminRequest } from "./client/admin-requests.ts";
export * from "./client/data-messages.ts";
export type { ChangeFunctions, ChangeIndexes, ReadFunctions } from "./client/function-requests.ts";
export type {
  ChangeKeyspace,
  CreateKeyspace,
  DropKeyspace,
  KeyspaceRequest,
  LimitKeyspace,
  ListKeyspaces,
  RepairRequest,
  SetRedelivery,
} from "./client/keyspace-requests.ts";
export type { Keyspace, KeyspaceMode, QuorumSettings } from "./client/keyspaces.ts";
export type {
  ChangeMember,
  ChangeReplica,
  Join,
  Rebalance,
  Recover,
  SetAutoSplit,
  SetReplicas,
  SplitGroup,
  TransferLeader,
} from "./client/member-requests.ts";
export type {
  Activity,
  ClientsSubject,
  CloseSnapshot,
  GroupLogRequest,
  RedisClients,
  TopologyRequest,
} from "./client/node-requests.ts";
export { ASK_TOPOLOGY } from "./client/node-requests.ts";
export type { ChangeRestore, RestoreCatalog, RestoreData } from "./client/restore-messages.ts";
export type {
  AccessStatus,
  ClockStatus,
  ClusterStatus,
  EngineStatus,
  GroupLogStatus,
  KeyExplanation,
  LatencyStatus,
  LeaderlessStatus,
  MoveOutlook,
  MoveStatus,
  NodeStatus,
  PeerStatus,
  PlacementStatus,
  QueueStatus,
  Readiness,
  Redundancy,
  RequestStatus,
  ShardStatus,
  SplittingStatus,
  StorageStatus,
  TlsStatus,
} from "./client/status-messages.ts";
export type { JoinedCluster, NodeStanding, ShardPlace, Topology, TopologyNode } from "./client/topology.ts";
export type { ErrorResponse, LeaderHint } from "./errors.ts";

/** Requests that go through a shard's log. */
export type WriteRequest =
  | Put
  | PutWith
  | Expire
  | Delete
  | Increment
  | CompareAndSet
  | TransactionRequest
  | Batch
  | Clear
  | Call
  | RestoreData
  | OpenSession;

export type ReadRequest =
  | ReadKeys
  | Get
  | GetWithRevision
  | Exists
  | Scan
  | Count
  | Search
  | Ttl
  | Explain
  | OpenSnapshot
  | Query
  | WatchStart;

export type ClientRequest = (WriteRequest | ReadRequest | Changes | AdminRequest) & RequestContext;

export type ClientResponse = ResponseBody & ResponseClock;

type ResponseBody =
  | { readonly kind: "pong" }
  /**
   * To get, and to writes that answer with the old value. `ageMs`: how long ago the replica was known to be
   * current; 0 for linearizable reads. `revision`: only to getWithRevision; 0 if the key is missing or has no
   * revision yet.
   */
  | {
      readonly kind: "value";
      readonly value: Uint8Array | undefined;
      readonly ageMs: number;
      readonly revision?: number;
    }
  /**
   * To puts and comparisons: written? To expire: changed? To delete and exists: did the key exist? To batch:
   * true.
   */
  | { readonly kind: "boolean"; readonly value: boolean }
  /**
   * To get in a keyspace that keeps concurrent values: all of them, and the context for the next write of the
   * key.
   */
  | { readonly kind: "siblings"; readonly values: readonly Uint8Array[]; readonly context: Uint8Array }
  /**
   * To increment: the new value. To openSession: the session. To ttl: a time. To createKeyspace and
   * dropKeyspace: the id.
   */
  | { readonly kind: "integer"; readonly value: bigint }
  /**
   * To scan. `more`: a limit was reached, and the scan continues after the last key. With `keysOnly` all
   * values are empty.
   */
  | { readonly kind: "entries"; readonly entries: readonly KeyValue[]; readonly more: boolean }
  /** To topology; to subscribers again after each change. */
  | { readonly kind: "topology"; readonly topology: Topology }
  /** To topology: the client already has it. */
  | { readonly kind: "unchanged" }
  | { readonly kind: "nodeStatus"; readonly status: NodeStatus }
  | { readonly kind: "clusterStatus"; readonly status: ClusterStatus }
  | { readonly kind: "groupLog"; readonly log: GroupLogStatus }
  /** To listKeyspaces, sorted by id. */
  | { readonly kind: "keyspaces"; readonly keyspaces: readonly Keyspace[] }
  /** To openSnapshot: the snapshot's number, and the node that has it. */
  | { readonly kind: "snapshot"; readonly snapshot: number; readonly node: NodeId; readonly address: string }
  | { readonly kind: "explanation"; readonly explanation: KeyExplanation }
  | { readonly kind: "joined"; readonly cluster: JoinedCluster }
  /** To rebalance. */
  | { readonly kind: "placement"; readonly placement: PlacementStatus }
  /** To count. */
  | Counted
  /** To watchStart and changes. */
  | ChangePage
  | ErrorResponse;
