/** Schemas of the messages that are CBOR maps: topology, status, hello and others. `messages.ts` explains the fields. */
import type { FeatureLevel, Program } from "./features.ts";
import { type KeyspaceId, keyspaceId, type ShardId, shardId } from "./ids.ts";
import { KEYSPACE_ID_MAX, REPLICAS_MAX, SHARDS_MAX } from "./limits.ts";
import type {
  AccessStatus,
  ClockStatus,
  ClusterStatus,
  EngineStatus,
  GroupLogStatus,
  JoinedCluster,
  KeyExplanation,
  Keyspace,
  LatencyStatus,
  LeaderlessStatus,
  MoveOutlook,
  MoveStatus,
  NodeStatus,
  PeerStatus,
  PlacementStatus,
  QueueStatus,
  QuorumLevel,
  QuorumSettings,
  Readiness,
  Redundancy,
  RequestStatus,
  ShardPlace,
  ShardStatus,
  SplittingStatus,
  StorageStatus,
  TlsStatus,
  Topology,
  TopologyNode,
} from "./messages.ts";
import { DISK_STATES, MEMBER_STATES, type NodeLoad } from "./peer/gossip-messages.ts";
import type { ConfigurationReport, PeerChallenge, PeerHello, Starts } from "./peer/peer-messages.ts";
import { requirementsSchema } from "./requirements.ts";
import {
  boolean,
  dictionary,
  list,
  node,
  nullable,
  number,
  oneOf,
  optional,
  record,
  type Schema,
  text,
  whole,
} from "./schema.ts";
import type { ShardRange } from "./shard-range.ts";

export const programSchema: Schema<Program> = record<Program>({
  version: text,
  featureLevel: whole(1, 65_535),
});

export const featureLevelSchema: Schema<FeatureLevel> = record<FeatureLevel>({
  level: whole(1, 65_535),
  since: text,
});

export const topologySchema: Schema<Topology> = record<Topology>({
  groups: optional(list(whole(0, SHARDS_MAX - 1))),
  version: number,
  view: number,
  clusterId: text,
  timeMs: optional(number),
  featureLevel: optional(number),
  nodes: list(
    record<TopologyNode>({
      id: node,
      address: text,
      labels: dictionary(text, text),
      standing: oneOf("member", "draining", "removed"),
      isUp: boolean,
    }),
  ),
  shards: list(
    record<ShardPlace>({ leader: nullable(node), term: number, replicas: list(node), copies: list(node) }),
  ),
});

export const keyspaceIdSchema: Schema<KeyspaceId> = (value, path) =>
  keyspaceId(whole(1, KEYSPACE_ID_MAX)(value, path));

const quorumLevelSchema: Schema<QuorumLevel> = (value, path) =>
  typeof value === "string"
    ? oneOf("one", "quorum", "all")(value, path)
    : whole(1, REPLICAS_MAX)(value, path);

export const quorumSettingsSchema: Schema<QuorumSettings> = record<QuorumSettings>({
  read: quorumLevelSchema,
  write: quorumLevelSchema,
  conflicts: oneOf("lww", "siblings", "counter"),
  sloppy: optional(boolean),
});

export const keyspacesSchema: Schema<readonly Keyspace[]> = list(
  record<Keyspace>({
    id: keyspaceIdSchema,
    name: text,
    mode: oneOf("raft", "quorum"),
    quorum: optional(quorumSettingsSchema),
    colocated: optional(boolean),
  }),
);
export const joinedSchema: Schema<JoinedCluster> = record<JoinedCluster>({
  clusterId: text,
  shards: whole(1, SHARDS_MAX),
  replicas: whole(1, 65_535),
  virtualNodes: whole(1, 65_535),
  nodes: list(record<JoinedCluster["nodes"][number]>({ id: node, address: text })),
  requires: optional(list(text)),
});

const shardBound: Schema<ShardId> = (value, path) => shardId(whole(0, SHARDS_MAX)(value, path));
const group = optional(record<ShardRange>({ first: shardBound, end: shardBound }));

const moves = list(
  record<MoveStatus>({
    shard: whole(0, SHARDS_MAX - 1),
    group,
    add: nullable(node),
    remove: nullable(node),
    bytes: number,
    reason: nullable(text),
  }),
);

export const placementSchema: Schema<PlacementStatus> = record<PlacementStatus>({
  nodes: list(
    record<PlacementStatus["nodes"][number]>({
      id: node,
      state: oneOf("member", "draining", "removed"),
      ring: number,
    }),
  ),
  underWay: moves,
  toCome: moves,
  bytes: number,
  seconds: number,
});

const peerStatus = record<PeerStatus>({
  id: node,
  address: text,
  state: oneOf(...MEMBER_STATES),
  connected: boolean,
  lastHeardMs: nullable(number),
});

const shardFields = {
  shard: number,
  group,
  role: oneOf("leader", "follower", "candidate", "preCandidate"),
  leader: nullable(node),
  term: number,
  lastIndex: number,
  commitIndex: number,
  appliedIndex: number,
  lastTerm: optional(number),
  logTimeMs: optional(number),
  voters: list(node),
  outgoing: list(node),
  learners: list(node),
  replicas: list(record<ShardStatus["replicas"][number]>({ node, matchIndex: number, active: boolean })),
};
const shardStatus = record<ShardStatus>(shardFields);

export const groupLogSchema: Schema<GroupLogStatus> = record<GroupLogStatus>({
  ...shardFields,
  node,
  firstIndex: number,
  membersIndex: number,
  entries: list(
    record<GroupLogStatus["entries"][number]>({ index: number, term: number, kind: text, bytes: number }),
  ),
});

export const explanationSchema: Schema<KeyExplanation> = record<KeyExplanation>({
  steps: list(
    record<KeyExplanation["steps"][number]>({
      place: text,
      level: nullable(number),
      table: nullable(number),
      verdict: text,
    }),
  ),
  type: optional(text),
  valueBytes: nullable(number),
  expiresAtMs: nullable(number),
  versions: optional(
    list(
      record<NonNullable<KeyExplanation["versions"]>[number]>({
        node,
        state: text,
        changedAtMs: nullable(number),
        version: nullable(text),
      }),
    ),
  ),
});

const latency = record<LatencyStatus>({ p50: number, p99: number, max: number });

const requests = record<RequestStatus>({
  reads: number,
  writes: number,
  errors: number,
  connections: number,
  redirected: number,
  clientErrors: optional(number),
  perSecond: number,
  readMs: nullable(latency),
  writeMs: nullable(latency),
});

const storage = record<StorageStatus>({
  memtableBytes: number,
  tables: number,
  tableBytes: number,
  cacheHitRate: nullable(number),
  logBytes: number,
  historyMs: optional(number),
  compactions: number,
  syncMs: nullable(latency),
  slowDisk: boolean,
  slowDiskSpells: number,
  disk: optional(record<NonNullable<StorageStatus["disk"]>>({ freeBytes: number, totalBytes: number })),
});

const engine = record<EngineStatus>({
  name: text,
  memtableBytes: number,
  sealedMemtables: number,
  levels: list(record<EngineStatus["levels"][number]>({ tables: number, bytes: number, reads: number })),
  flushes: number,
  compactions: number,
  compactionDebt: number,
  writeAmplification: number,
  blockCacheBytes: number,
  blockCacheHits: number,
  blockCacheMisses: number,
  filterChecks: number,
  filterNegatives: number,
});

export const nodeStatusSchema: Schema<NodeStatus> = record<NodeStatus>({
  id: node,
  address: text,
  version: text,
  featureLevel: optional(number),
  clusterId: text,
  uptimeMs: number,
  readOnly: boolean,
  isRestoring: optional(boolean),
  readiness: optional(record<Readiness>({ isReady: boolean, reason: text })),
  peers: list(peerStatus),
  shards: list(shardStatus),
  requests,
  storage,
  engines: optional(list(engine)),
  memory: record<NodeStatus["memory"]>({ residentBytes: number, heapBytes: number }),
  access: optional(
    record<AccessStatus>({
      users: number,
      isOpen: boolean,
      isExposed: boolean,
      requires: optional(list(text)),
      risks: optional(
        list(record<NonNullable<AccessStatus["risks"]>[number]>({ cause: text, remedy: text })),
      ),
    }),
  ),
  tls: optional(
    record<TlsStatus>({
      isRequired: boolean,
      expiresAtMs: number,
      authorityExpiresAtMs: nullable(number),
    }),
  ),
  leaderless: optional(
    record<LeaderlessStatus>({
      hints: list(record<LeaderlessStatus["hints"][number]>({ node, records: number })),
      repairedAtMs: nullable(number),
    }),
  ),
  clock: optional(record<ClockStatus>({ aheadMs: nullable(number), isWrong: boolean, jumps: number })),
  queues: list(
    record<QueueStatus>({ name: text, unit: oneOf("bytes", "requests"), used: number, max: number }),
  ),
});

const nodeLoad = record<NodeLoad>({
  shards: number,
  leaders: number,
  dataBytes: number,
  requestsPerSecond: number,
  disk: oneOf(...DISK_STATES),
  startedAtMs: number,
  version: text,
});

export const clusterStatusSchema: Schema<ClusterStatus> = record<ClusterStatus>({
  clusterId: text,
  nodes: list(
    record<ClusterStatus["nodes"][number]>({
      id: node,
      address: text,
      state: oneOf(...MEMBER_STATES),
      standing: oneOf("member", "draining", "removed"),
      lastSeenMs: nullable(number),
      load: nullable(nodeLoad),
      status: nullable(nodeStatusSchema),
      error: nullable(text),
    }),
  ),
  shards: list(
    record<ClusterStatus["shards"][number]>({
      shard: number,
      group,
      leader: nullable(node),
      term: number,
      commitIndex: number,
      appliedIndex: number,
      lag: list(record<ClusterStatus["shards"][number]["lag"][number]>({ node, entries: nullable(number) })),
      copies: list(node),
    }),
  ),
  moves: list(
    record<ClusterStatus["moves"][number]>({
      shard: number,
      group,
      joining: list(node),
      leaving: list(node),
      entriesBehind: nullable(number),
      bytes: nullable(number),
    }),
  ),
  outlook: record<MoveOutlook>({ underWay: number, toCome: number, bytes: number, seconds: number }),
  splitting: optional(
    record<SplittingStatus>({ groups: number, isPinned: boolean, reason: text, explanation: list(text) }),
  ),
  redundancy: optional(
    record<Redundancy>({
      replicas: number,
      missing: number,
      missingInGroups: optional(number),
      toleratedFailures: number,
      toleratedLosses: number,
    }),
  ),
  featureLevel: optional(number),
  requirements: optional(requirementsSchema),
  backupMs: optional(number),
  removedNodes: optional(number),
  upgrade: optional(
    nullable(record<NonNullable<ClusterStatus["upgrade"]>>({ featureLevel: number, waitsFor: list(node) })),
  ),
  available: number,
});

export const clusterSettingsSchema: Schema<PeerHello["settings"]> = record<PeerHello["settings"]>({
  shards: number,
  replicas: number,
  virtualNodes: number,
  groups: optional((value, path) => (value === "auto" ? value : whole(1, SHARDS_MAX)(value, path))),
});

export const helloSchema: Schema<PeerHello> = record<PeerHello>({
  node,
  clusterId: text,
  incarnation: text,
  members: list(node),
  settings: clusterSettingsSchema,
  address: text,
  labels: dictionary(text, text),
  leaseMs: whole(0, 86_400_000),
  promiseMs: whole(0, 86_400_000),
  program: optional(programSchema),
  runId: optional(text),
  starts: optional(record<Starts>({ count: number, runIds: list(text) })),
  to: optional(node),
  takesTls: optional(boolean),
  httpOrigin: optional(text),
  requires: optional(list(text)),
  challenge: optional(text),
  proof: optional(text),
});

export const challengeSchema: Schema<PeerChallenge> = record<PeerChallenge>({ challenge: text, proof: text });

export const reportsSchema: Schema<readonly ConfigurationReport[]> = list(
  record<ConfigurationReport>({
    width: optional(whole(2, SHARDS_MAX)),
    isPinned: optional(boolean),
    shard: whole(0, SHARDS_MAX - 1),
    term: number,
    index: number,
    voters: list(node),
    outgoing: list(node),
    learners: list(node),
  }),
);
