/**
 * What nodes report about themselves, their shards and the cluster. Each part precedes the messages that
 * contain it.
 */

import { type ShardId, shardId } from "../ids.ts";
import { SHARDS_MAX } from "../limits.ts";
import { DISK_STATES, MEMBER_STATES, type NodeLoad } from "../peer/gossip-messages.ts";
import { requirementsSchema } from "../requirements.ts";
import {
  boolean,
  dictionary,
  list,
  node,
  nullable,
  number,
  oneOf,
  optional,
  type RecordOf,
  record,
  type Schema,
  text,
  whole,
} from "../schema.ts";
import type { ShardRange } from "../shard-range.ts";
import { damageStatusSchema } from "./damage-status.ts";
import { nodeKeyspacesSchema } from "./keyspace-usage.ts";
import { scrubStatusSchema } from "./scrub-status.ts";
import { searchStatusSchema } from "./search-indexes.ts";
import { NODE_STANDINGS } from "./topology.ts";

const shardBound: Schema<ShardId> = (value, path) => shardId(whole(0, SHARDS_MAX)(value, path));
/** See `ShardRow`. */
const group = optional(record<ShardRange>({ first: shardBound, end: shardBound }));

export interface ShardStatus extends RecordOf<typeof shardStatus> {}
const shardStatus = {
  shard: number,
  group,
  role: oneOf("leader", "follower", "candidate", "preCandidate"),
  leader: nullable(node),
  term: number,
  lastIndex: number,
  commitIndex: number,
  appliedIndex: number,
  /**
   * The term of the last entry, and the latest time of an applied one in milliseconds since the epoch.
   */
  lastTerm: number,
  logTimeMs: number,
  /** Present while the replica has its log, but has lost its data. */
  lacksData: optional(boolean),
  /** The members, according to the replica's log. `outgoing`: the voters that are being replaced. */
  voters: list(node),
  outgoing: list(node),
  learners: list(node),
  /** On the leader: the progress of the other replicas. Empty on other nodes. */
  replicas: list(record({ node, matchIndex: number, active: boolean })),
  /** On the leader, while it sends snapshots: how much of each it has sent. */
  snapshots: optional(list(record({ node, sentBytes: number, sentShards: number }))),
};

/** A replica and its last log entries, for debugging: `cli log`. */
export interface GroupLogStatus extends RecordOf<typeof groupLogStatus> {}
const groupLogStatus = {
  ...shardStatus,
  node,
  firstIndex: number,
  /** The log index of the entry that set the members. */
  membersIndex: number,
  entries: list(record({ index: number, term: number, kind: text, bytes: number })),
};
export const groupLogSchema = record<GroupLogStatus>(groupLogStatus);

/** Whether the cluster can count on a node for its majorities, as `/readyz` reports it. */
export interface Readiness extends RecordOf<typeof readiness> {}
const readiness = { isReady: boolean, reason: text };

/** What the node asks of clients. */
export interface AccessStatus extends RecordOf<typeof accessStatus> {}
const accessStatus = {
  users: number,
  /** Clients on the node's machine may do everything, without a password. */
  isOpen: boolean,
  /** Other machines can reach the node. With `isOpen`, they too need no password. */
  isExposed: boolean,
  /** The node runs with `--allow-anonymous`, so other machines can be any user that has no password. */
  allowsAnonymous: optional(boolean),
  /** The requirements that the node enforces: `auth`, `tls`, and `secret` for other nodes. */
  requires: list(text),
  /**
   * The connected members that have not proven their identity. Missing if the node has neither a certificate
   * nor a secret.
   */
  unproven: optional(list(node)),
};

/** The certificate of a node. Times are in milliseconds since the Unix epoch. */
export interface TlsStatus extends RecordOf<typeof tlsStatus> {}
const tlsStatus = {
  /** Whether the node refuses connections without TLS. */
  isRequired: boolean,
  expiresAtMs: number,
  authorityExpiresAtMs: nullable(number),
};

/** The leaderless keyspaces of a node. */
export interface LeaderlessStatus extends RecordOf<typeof leaderlessStatus> {}
const leaderlessStatus = {
  /** How many records wait for which nodes, up to a limit. */
  hints: list(record({ node, records: number })),
  /**
   * When the last repair that reached all replicas began, of the shard where that is longest ago; `null`: a
   * shard had none yet.
   */
  repairedAtMs: nullable(number),
};

/** The wall clock of a node. */
export interface ClockStatus extends RecordOf<typeof clockStatus> {}
const clockStatus = {
  /**
   * How far it is ahead of the time that the nodes agree on; negative: behind. `null`: no other node's clock
   * is known.
   */
  aheadMs: nullable(number),
  /** Whether it is so far off that the node uses the others' time instead. */
  isWrong: boolean,
  /** How often it was set, or the machine was suspended, since the node started. */
  jumps: number,
};

/**
 * A kind of queue; of several queues of a kind, the fullest. When it is full, the node refuses work, drops it
 * or closes connections.
 */
export interface QueueStatus extends RecordOf<typeof queueStatus> {}
const queueStatus = { name: text, unit: oneOf("bytes", "requests"), used: number, max: number };

/** Another node, as this one sees it. `state` comes from gossip. */
export interface PeerStatus extends RecordOf<typeof peerStatus> {}
const peerStatus = {
  id: node,
  address: text,
  state: oneOf(...MEMBER_STATES),
  connected: boolean,
  /** Milliseconds since this node last heard from it; `null`: not since this node started. */
  lastHeardMs: nullable(number),
  /** The shortest round trip of the recent pings. Missing while the peer is not connected. */
  roundTripMs: optional(number),
  /**
   * The bytes on both connections, without TLS and IP headers, since this node learned the peer's address.
   */
  sentBytes: number,
  receivedBytes: number,
};

export interface LatencyStatus extends RecordOf<typeof latencyStatus> {}
const latencyStatus = { p50: number, p99: number, max: number };

export interface RequestStatus extends RecordOf<typeof requestStatus> {}
const requestStatus = {
  reads: number,
  writes: number,
  errors: number,
  connections: number,
  /** Requests that were answered with NOT_LEADER. */
  redirected: number,
  /**
   * The errors that this node's clients received, wherever they arose, except redirections.
   */
  clientErrors: number,
  /** Requests a second over the last full second. */
  perSecond: number,
  /** From decoding to reply, over about the last minute; `null`: there were none. */
  readMs: nullable(record<LatencyStatus>(latencyStatus)),
  writeMs: nullable(record<LatencyStatus>(latencyStatus)),
};

/** How much the disk delays the requests of a node. A share is a part of the last minute, from 0 to 1. */
export interface DiskLoad extends RecordOf<typeof diskLoad> {}
const diskLoad = {
  /** The reads for parked requests that the disk works on now, and those that wait for their turn. */
  readsInFlight: number,
  readsQueued: number,
  /** The mean time of the reads that missed the page cache in the last minute; `null`: there were none. */
  readMs: nullable(number),
  /** Many reads were in flight at once. */
  busyShare: number,
  /** A read blocked the event loop. */
  blockedShare: number,
  /** The node held writes back, because its disk was behind. */
  heldShare: number,
  /** Whether the system has turned out to be unable to read without waiting. */
  alwaysBlocks: boolean,
};

/** How busy the main thread of a node is. A share is a part of the last minute, from 0 to 1. */
export interface EventLoopLoad extends RecordOf<typeof eventLoopLoad> {}
const eventLoopLoad = {
  busyShare: number,
  /** Work of clients had to wait for a later turn of the event loop. */
  saturatedShare: number,
  /** The share of each kind of work, such as `writes`. Later versions may add kinds. */
  work: dictionary(text, number),
  /**
   * How long work of clients waited for this node or for a busy leader, in the last minute; `null`: none
   * waited.
   */
  waitMs: nullable(record({ p50: number, p99: number })),
  /** The batches of Redis commands that wait for a busy leader now, and the wait of the oldest so far. */
  backlog: number,
  backlogAgeMs: number,
};

/** A script, function, transaction or command that keeps reaching a limit, and its last error. */
export interface FailingStep extends RecordOf<typeof failingStep> {}
const failingStep = { name: text, failures: number, error: text };

export interface StorageStatus extends RecordOf<typeof storageStatus> {}
const storageStatus = {
  memtableBytes: number,
  tables: number,
  tableBytes: number,
  cacheHitRate: nullable(number),
  logBytes: number,
  /** The log has the changes of at least this long for watchers. */
  historyMs: number,
  compactions: number,
  /**
   * How long syncs of the log took, whether the disk is too slow for the node to lead, and how often it
   * became too slow since the start.
   */
  syncMs: nullable(record<LatencyStatus>(latencyStatus)),
  slowDisk: boolean,
  slowDiskSpells: number,
  /** The file system of the data directory. Missing if the system does not report it. */
  disk: optional(record({ freeBytes: number, totalBytes: number })),
  diskLoad: record<DiskLoad>(diskLoad),
};

/** An LSM tree of a node. The counts are those since the node started. */
export interface EngineStatus extends RecordOf<typeof engineStatus> {}
const engineStatus = {
  /** `raft`, or `leaderless` for the tree that holds the leaderless keyspaces. */
  name: text,
  /** Includes the sealed memtables, which wait for their flush. */
  memtableBytes: number,
  sealedMemtables: number,
  /** From level 0. `reads`: how often a read of a key searched a table of the level. */
  levels: list(record({ tables: number, bytes: number, reads: number })),
  flushes: number,
  compactions: number,
  /** The estimated bytes that compactions still have to write. */
  compactionDebt: number,
  writeAmplification: number,
  blockCacheBytes: number,
  blockCacheHits: number,
  blockCacheMisses: number,
  /** How often a read consulted a bloom filter, and how often the filter excluded the key. */
  filterChecks: number,
  filterNegatives: number,
};

/** The coordinator has a backlog while at least this many steps are in its batch or queued behind it. */
export const BACKLOG_STEPS = 32;

export interface CoordinatorStatus extends RecordOf<typeof coordinatorStatus> {}
const coordinatorStatus = {
  /** The requests without a response. */
  waiting: number,
  /** The steps that it has committed in the last one to two minutes. */
  recentSteps: number,
  /** The part of the last minute, from 0 to 1, in which it had a backlog. */
  backlogShare: number,
  /** The shards that have not acknowledged the end of a batch, and for how long. */
  awaited: list(record({ shard: number, ageMs: number })),
};

/**
 * The locks in one replica. `shard`: the first one of its group. `ageMs`: that of the oldest lock. `waiting`:
 * the requests that wait for them.
 */
export interface LockStatus extends RecordOf<typeof lockStatus> {}
const lockStatus = { shard: number, count: number, ageMs: number, waiting: number };

/** A node's part in transactions across groups. */
export interface TransactionStatus extends RecordOf<typeof transactionStatus> {}
const transactionStatus = {
  locks: list(record<LockStatus>(lockStatus)),
  /** Missing unless the node is the coordinator. */
  coordinator: optional(record<CoordinatorStatus>(coordinatorStatus)),
};

/** The requests with keys that a node's own clients sent in the last minute, estimated from samples. */
export interface ClientLoad extends RecordOf<typeof clientLoad> {}
const clientLoad = {
  /** In all protocols. */
  perSecond: number,
  redisPerSecond: number,
  /** The Redis connections among the samples, which is a lower bound. */
  redisConnections: number,
  /** The Redis requests from the IP address that sent the most. */
  oneHostPerSecond: number,
  /** Whether the node has `--redirect moved`, and whether it has `--sentinel-master leader`. */
  redirects: boolean,
  sentinelNamesLeader: boolean,
};

/** `prefix` has one character per byte, as in Latin-1. `share` is its part of all keys, from 0 to 1. */
export interface KeyPrefix extends RecordOf<typeof keyPrefix> {}
const keyPrefix = { keyspace: text, prefix: text, share: number };

/** What a node has measured about itself. */
export interface NodeStatus extends RecordOf<typeof nodeStatus> {}
const nodeStatus = {
  id: node,
  address: text,
  version: text,
  /** The cluster's feature level, as the node knows it. */
  featureLevel: number,
  clusterId: text,
  uptimeMs: number,
  readOnly: boolean,
  /** The leader priority that is in effect for the node, unless it is 0. */
  leaderPriority: optional(number),
  /** Present while a restore keeps clients from the data. */
  isRestoring: optional(boolean),
  /** Present while an unfinished `import --follow` keeps the node from deleting expired keys. */
  holdsExpiredKeys: optional(boolean),
  /** Present while the node, as a leader, fails to return undelivered pops: the number of their receipts. */
  failedReturns: optional(number),
  /**
   * Present while such an import has marks in a group that the node leads. `idleMs`: the time since it last
   * wrote one.
   */
  import: optional(
    record<{ readonly isReadOnly: boolean; readonly idleMs: number }>({
      isReadOnly: boolean,
      idleMs: number,
    }),
  ),
  readiness: record<Readiness>(readiness),
  peers: list(record<PeerStatus>(peerStatus)),
  /** The node's replicas: the system group (`shard` -1), then one row per shard. */
  shards: list(record<ShardStatus>(shardStatus)),
  requests: record<RequestStatus>(requestStatus),
  eventLoop: record<EventLoopLoad>(eventLoopLoad),
  /** Missing if there are none. */
  failingSteps: optional(list(record<FailingStep>(failingStep))),
  /** Missing if the cluster has no search index. */
  search: optional(searchStatusSchema),
  /** Missing if the node knows of none. */
  damage: optional(damageStatusSchema),
  scrub: scrubStatusSchema,
  storage: record<StorageStatus>(storageStatus),
  engines: list(record<EngineStatus>(engineStatus)),
  memory: record({
    residentBytes: number,
    heapBytes: number,
    /** How the node divides its memory, in bytes. The sum is at most `--memory-mib`. */
    shares: optional(dictionary(text, number)),
    /** What clients hold, in bytes by use, and how many of their requests wait for memory. */
    account: record({ maxBytes: number, uses: dictionary(text, number), waiting: number }),
  }),
  access: record<AccessStatus>(accessStatus),
  /** Missing from nodes without a certificate. */
  tls: optional(record<TlsStatus>(tlsStatus)),
  /** Missing from nodes without leaderless keyspaces. */
  leaderless: optional(record<LeaderlessStatus>(leaderlessStatus)),
  /** Missing until a group of the node has heard of a coordinator. */
  transactions: optional(record<TransactionStatus>(transactionStatus)),
  clock: record<ClockStatus>(clockStatus),
  keyspaces: nodeKeyspacesSchema,
  /** The settings that all nodes should agree on, by their flags without the dashes. */
  settings: dictionary(text, text),
  /** Only in the status of the cluster. */
  clients: optional(record<ClientLoad>(clientLoad)),
  /**
   * The commonest prefixes of the keys in the steps that the node has coordinated in the last minute. Only in
   * the status of the cluster, and only those that the user may see. Missing if there are none.
   */
  stepPrefixes: optional(list(record<KeyPrefix>(keyPrefix))),
  /** All bounded queues, with their limits. */
  queues: list(record<QueueStatus>(queueStatus)),
};
export const nodeStatusSchema = record<NodeStatus>(nodeStatus);

/** The number of Raft groups, and why they do or do not split. */
export interface SplittingStatus extends RecordOf<typeof splittingStatus> {}
const splittingStatus = {
  /** Without the system group. */
  groups: number,
  /** Whether a node of 0.9.0 has pinned the only group. Always `false` from feature level 10 on. */
  isPinned: boolean,
  /** Whether groups split as the cluster grows. */
  autoSplit: boolean,
  /**
   * `groupPerShard`, `fixed` (by `--groups`), `enoughGroups`, or for a split that is due: `turnedOff`,
   * `memberDown`, `splitting`.
   */
  reason: text,
  /** The same for people, as lines of text. */
  explanation: list(text),
};

/**
 * What the cluster can lose. A node counts as failed while the leaders do not hear from it, or while its
 * replicas are far behind.
 */
export interface Redundancy extends RecordOf<typeof redundancy> {}
const redundancy = {
  /** The number of voters that each shard should have: `--replicas`. */
  replicas: number,
  /** How many of these are missing or have failed, in all shards together. */
  missing: number,
  /** The same, with each Raft group counted once. Omitted if it equals `missing`. */
  missingInGroups: optional(number),
  /** How many more nodes may fail, whichever they are, until something is not served. */
  toleratedFailures: number,
  /**
   * How many more nodes may lose their disks, whichever they are, until an acknowledged write may be lost.
   */
  toleratedLosses: number,
};

/** The moves of replicas that are left, in total. */
export interface MoveOutlook extends RecordOf<typeof moveOutlook> {}
const moveOutlook = {
  /** How many moves have begun, and how many will follow. */
  underWay: number,
  toCome: number,
  /** To be copied for all of these moves, estimated. */
  bytes: number,
  /** How long that takes at the configured limits, estimated. */
  seconds: number,
};

const nodeLoad = record<NodeLoad>({
  shards: number,
  leaders: number,
  dataBytes: number,
  requestsPerSecond: number,
  disk: oneOf(...DISK_STATES),
  startedAtMs: number,
  version: text,
});

export interface ClusterStatus extends RecordOf<typeof clusterStatus> {}
const clusterStatus = {
  clusterId: text,
  /**
   * All members. `state` and `load` come from the answering node's gossip. `status` comes from the member
   * itself; if it is `null`, the member is down or did not answer in time, and `error` says which.
   */
  nodes: list(
    record({
      id: node,
      address: text,
      state: oneOf(...MEMBER_STATES),
      standing: oneOf(...NODE_STANDINGS),
      /** The member that this node has joined to replace, until either is removed. */
      replaces: optional(node),
      /** Milliseconds since any answering node heard from it; `null`: never. */
      lastSeenMs: nullable(number),
      /** Up to a minute old; `null`: unknown. */
      load: nullable(nodeLoad),
      status: nullable(nodeStatusSchema),
      error: nullable(text),
      /** Set if the node has not answered, but has announced a long step or a large write. */
      isPausing: optional(boolean),
    }),
  ),
  shards: list(
    record({
      shard: number,
      /** See `ShardRow`. */
      group,
      leader: nullable(node),
      term: number,
      commitIndex: number,
      appliedIndex: number,
      /** How many entries each replica is behind the leader; `null`: unknown. */
      lag: list(record({ node, entries: nullable(number) })),
      /** The nodes that should have a learner. */
      copies: list(node),
    }),
  ),
  /** Shards whose replicas are moving. */
  moves: list(
    record({
      shard: number,
      /** See `ShardRow`. */
      group,
      /** The nodes that should become voters, and the nodes that should give up their replica. */
      joining: list(node),
      leaving: list(node),
      /** How many entries the slowest joining node is behind the leader; `null`: unknown. */
      entriesBehind: nullable(number),
      /** About how many bytes each joining node has to receive; `null`: unknown. */
      bytes: nullable(number),
    }),
  ),
  outlook: record<MoveOutlook>(moveOutlook),
  /** Missing until the cluster has bootstrapped. */
  splitting: optional(record<SplittingStatus>(splittingStatus)),
  redundancy: record<Redundancy>(redundancy),
  /** The cluster's feature level. */
  featureLevel: number,
  /** Whether the cluster requires authentication and TLS. */
  requirements: requirementsSchema,
  /**
   * The latest time that a complete backup covers, in milliseconds since the epoch. Missing: none was
   * recorded.
   */
  backupMs: optional(number),
  /** How many nodes were ever removed from the cluster. Missing if none were. */
  removedNodes: optional(number),
  /** The next feature level, and the nodes that do not support it yet; `null`: no upgrade is in progress. */
  upgrade: nullable(record({ featureLevel: number, waitsFor: list(node) })),
  /** The fraction of the key space (0 to 1) whose shard has a leader that can reach a majority. */
  available: number,
};
export const clusterStatusSchema = record<ClusterStatus>(clusterStatus);

export interface MoveStatus extends RecordOf<typeof moveStatus> {}
const moveStatus = {
  shard: whole(0, SHARDS_MAX - 1),
  group,
  /** The node that gets a replica, and the node that gives one up; `null`: none. */
  add: nullable(node),
  remove: nullable(node),
  bytes: number,
  /** Of a planned move: `drain`, `repair`, `balance` or `stop`; of a current one `null`. */
  reason: nullable(text),
};

/** Current and planned moves of replicas, and what they cost. For operators. */
export interface PlacementStatus extends RecordOf<typeof placementStatus> {}
const placementStatus = {
  nodes: list(
    record({
      id: node,
      state: oneOf(...NODE_STANDINGS),
      /** Its part of the hash ring, from 0 to 1. */
      ring: number,
    }),
  ),
  underWay: list(record<MoveStatus>(moveStatus)),
  toCome: list(record<MoveStatus>(moveStatus)),
  /** To be copied for all of these moves, estimated. */
  bytes: number,
  /** How long that takes at the configured limits, estimated. */
  seconds: number,
  /** Present while groups are due to split, which further moves may follow. */
  isSplitting: optional(boolean),
  /** The nodes that hold no data until a group splits. Missing if there are none. */
  spares: optional(list(node)),
};
export const placementSchema = record<PlacementStatus>(placementStatus);

/** How the engine searched for a key. */
export interface KeyExplanation extends RecordOf<typeof keyExplanation> {}
const keyExplanation = {
  /** The searched places in order. The last one decided the result. */
  steps: list(
    record({
      /** `memtable`, `sealed memtable` or `table`. */
      place: text,
      /** Of a table: its level and its file number. */
      level: nullable(number),
      table: nullable(number),
      /**
       * `value`, `deleted`, `range deleted`, `expired`, `nothing`, or `filtered`: the bloom filter excluded
       * the key.
       */
      verdict: text,
    }),
  ),
  /** Of a collection: its type, as Redis' TYPE returns it. */
  type: optional(text),
  /** The length of the value, or the estimated size of a collection; `null`: there is none. */
  valueBytes: nullable(number),
  /** When the key expires, in milliseconds since the Unix epoch; `null`: never. */
  expiresAtMs: nullable(number),
  /** Of a key in a leaderless keyspace: what each replica has. */
  versions: optional(
    list(
      record({
        node,
        /** `value`, `deleted` (or expired), `nothing`, or `unknown`: the replica did not answer. */
        state: text,
        /** When the last change was made, in milliseconds since the Unix epoch. */
        changedAtMs: nullable(number),
        /** Replicas with the same text have the same last change. */
        version: nullable(text),
      }),
    ),
  ),
};
export const explanationSchema = record<KeyExplanation>(keyExplanation);
