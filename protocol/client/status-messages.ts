/** What nodes report about themselves, their shards and the cluster. */

import type { NodeId } from "../ids.ts";
import type { MemberState, NodeLoad } from "../peer/gossip-messages.ts";
import type { ClusterRequirements } from "../requirements.ts";
import type { ShardRange } from "../shard-range.ts";
import type { NodeStanding } from "./admin-messages.ts";
import type { ShardRow } from "./shard-rows.ts";

/** Current and planned moves of replicas, and what they cost. For operators. */
export interface PlacementStatus {
  readonly nodes: readonly {
    readonly id: NodeId;
    readonly state: NodeStanding;
    /** Its part of the hash ring, from 0 to 1. */
    readonly ring: number;
  }[];
  readonly underWay: readonly MoveStatus[];
  readonly toCome: readonly MoveStatus[];
  /** To be copied for all of these moves, estimated. */
  readonly bytes: number;
  /** How long that takes at the configured limits, estimated. */
  readonly seconds: number;
}

export interface MoveStatus extends ShardRow {
  /** The node that gets a replica, and the node that gives one up; `null`: none. */
  readonly add: NodeId | null;
  readonly remove: NodeId | null;
  readonly bytes: number;
  /** Of a planned move: `drain`, `repair`, `balance` or `stop`; of a current one `null`. */
  readonly reason: string | null;
}

/** What a node has measured about itself. */
export interface NodeStatus {
  readonly id: NodeId;
  readonly address: string;
  readonly version: string;
  /** The cluster's feature level, as the node knows it. The first release does not send it, and knows only level 1. */
  readonly featureLevel?: number;
  readonly clusterId: string;
  readonly uptimeMs: number;
  readonly readOnly: boolean;
  /** Present while a restore keeps clients from the data. */
  readonly isRestoring?: boolean;
  /** Missing before 0.3.0. */
  readonly readiness?: Readiness;
  readonly peers: readonly PeerStatus[];
  /** The node's replicas: the system group (`shard` -1), then one row per shard. */
  readonly shards: readonly ShardStatus[];
  readonly requests: RequestStatus;
  readonly storage: StorageStatus;
  /** Missing before 0.3.0. */
  readonly engines?: readonly EngineStatus[];
  readonly memory: { readonly residentBytes: number; readonly heapBytes: number };
  /** Missing from nodes without a certificate. */
  readonly tls?: TlsStatus;
  /** Missing from nodes of earlier versions. */
  readonly access?: AccessStatus;
  /** Missing from nodes of earlier versions. */
  readonly clock?: ClockStatus;
  /** Missing from nodes without leaderless keyspaces. */
  readonly leaderless?: LeaderlessStatus;
  /** All bounded queues, with their limits. */
  readonly queues: readonly QueueStatus[];
}

/** Whether the cluster can count on a node for its majorities, as `/readyz` reports it. */
export interface Readiness {
  readonly isReady: boolean;
  readonly reason: string;
}

/** What the node asks of clients. */
export interface AccessStatus {
  readonly users: number;
  /** Every client may do everything, without a password. */
  readonly isOpen: boolean;
  /** Other machines can reach the node. */
  readonly isExposed: boolean;
  /** The requirements that the node enforces: `auth`, `tls`. Missing before 0.3.0. */
  readonly requires?: readonly string[];
  /** Missing before 0.4.0. */
  readonly risks?: readonly AccessRisk[];
}

/** A way in which the rules of some user allow more than they seem to. Both texts are for people. */
export interface AccessRisk {
  readonly cause: string;
  readonly remedy: string;
}

/** The certificate of a node. Times are in milliseconds since the Unix epoch. */
export interface TlsStatus {
  /** Whether the node refuses connections without TLS. */
  readonly isRequired: boolean;
  readonly expiresAtMs: number;
  readonly authorityExpiresAtMs: number | null;
}

/** The leaderless keyspaces of a node. */
export interface LeaderlessStatus {
  /** How many records wait for which nodes, up to a limit. */
  readonly hints: readonly { readonly node: NodeId; readonly records: number }[];
  /** When the last repair that reached all replicas began, of the shard where that is longest ago; `null`: a shard had none yet. */
  readonly repairedAtMs: number | null;
}

/** The wall clock of a node. */
export interface ClockStatus {
  /** How far it is ahead of the time that the nodes agree on; negative: behind. `null`: no other node's clock is known. */
  readonly aheadMs: number | null;
  /** Whether it is so far off that the node uses the others' time instead. */
  readonly isWrong: boolean;
  /** How often it was set, or the machine was suspended, since the node started. */
  readonly jumps: number;
}

/**
 * A kind of queue; of several queues of a kind, the fullest. When it is full, the node refuses work, drops it or closes
 * connections.
 */
export interface QueueStatus {
  readonly name: string;
  readonly unit: "bytes" | "requests";
  readonly used: number;
  readonly max: number;
}

/** Another node, as this one sees it. `state` comes from gossip. */
export interface PeerStatus {
  readonly id: NodeId;
  readonly address: string;
  readonly state: MemberState;
  readonly connected: boolean;
  /** Milliseconds since this node last heard from it; `null`: not since this node started. */
  readonly lastHeardMs: number | null;
}

export interface ShardStatus extends ShardRow {
  readonly role: "leader" | "follower" | "candidate" | "preCandidate";
  readonly leader: NodeId | null;
  readonly term: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** The term of the last entry, and the latest time of an applied one in milliseconds since the epoch. The first release does not send them. */
  readonly lastTerm?: number;
  readonly logTimeMs?: number;
  /** The members, according to the replica's log. `outgoing`: the voters that are being replaced. */
  readonly voters: readonly NodeId[];
  readonly outgoing: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** On the leader: the progress of the other replicas. Empty on other nodes. */
  readonly replicas: readonly {
    readonly node: NodeId;
    readonly matchIndex: number;
    readonly active: boolean;
  }[];
}

/** How the engine searched for a key. */
export interface KeyExplanation {
  /** The searched places in order. The last one decided the result. */
  readonly steps: readonly {
    /** `memtable`, `sealed memtable` or `table`. */
    readonly place: string;
    /** Of a table: its level and its file number. */
    readonly level: number | null;
    readonly table: number | null;
    /** `value`, `deleted`, `range deleted`, `expired`, `nothing`, or `filtered`: the bloom filter excluded the key. */
    readonly verdict: string;
  }[];
  /** Of a collection: its type, as Redis' TYPE returns it. */
  readonly type?: string;
  /** The length of the value, or the estimated size of a collection; `null`: there is none. */
  readonly valueBytes: number | null;
  /** When the key expires, in milliseconds since the Unix epoch; `null`: never. */
  readonly expiresAtMs: number | null;
  /** Of a key in a leaderless keyspace: what each replica has. */
  readonly versions?: readonly {
    readonly node: NodeId;
    /** `value`, `deleted` (or expired), `nothing`, or `unknown`: the replica did not answer. */
    readonly state: string;
    /** When the last change was made, in milliseconds since the Unix epoch. */
    readonly changedAtMs: number | null;
    /** Replicas with the same text have the same last change. */
    readonly version: string | null;
  }[];
}

/** A replica and its last log entries, for debugging: `cli log`. */
export interface GroupLogStatus extends ShardStatus {
  readonly node: NodeId;
  readonly firstIndex: number;
  /** The log index of the entry that set the members. */
  readonly membersIndex: number;
  readonly entries: readonly {
    readonly index: number;
    readonly term: number;
    readonly kind: string;
    readonly bytes: number;
  }[];
}

export interface RequestStatus {
  readonly reads: number;
  readonly writes: number;
  readonly errors: number;
  /** The errors that this node's clients received, wherever they arose, except redirections. Missing before 0.3.0. */
  readonly clientErrors?: number;
  readonly connections: number;
  /** Requests that were answered with NOT_LEADER. */
  readonly redirected: number;
  /** Requests a second over the last full second. */
  readonly perSecond: number;
  /** From decoding to reply, over about the last minute; `null`: there were none. */
  readonly readMs: LatencyStatus | null;
  readonly writeMs: LatencyStatus | null;
}

export interface LatencyStatus {
  readonly p50: number;
  readonly p99: number;
  readonly max: number;
}

export interface StorageStatus {
  readonly memtableBytes: number;
  readonly tables: number;
  readonly tableBytes: number;
  readonly cacheHitRate: number | null;
  readonly logBytes: number;
  /** The log has the changes of at least this long for watchers. Missing before 0.3.0. */
  readonly historyMs?: number;
  readonly compactions: number;
  /**
   * How long syncs of the log took, whether the disk is too slow for the node to lead, and how often it became too slow since the
   * start.
   */
  readonly syncMs: LatencyStatus | null;
  readonly slowDisk: boolean;
  readonly slowDiskSpells: number;
  /** The file system of the data directory. Missing before 0.3.0, and if the system does not report it. */
  readonly disk?: { readonly freeBytes: number; readonly totalBytes: number };
}

/** An LSM tree of a node. The counts are those since the node started. */
export interface EngineStatus {
  /** `raft`, or `leaderless` for the tree that holds the leaderless keyspaces. */
  readonly name: string;
  /** Includes the sealed memtables, which wait for their flush. */
  readonly memtableBytes: number;
  readonly sealedMemtables: number;
  /** From level 0. `reads`: how often a read of a key searched a table of the level. */
  readonly levels: readonly { readonly tables: number; readonly bytes: number; readonly reads: number }[];
  readonly flushes: number;
  readonly compactions: number;
  /** The estimated bytes that compactions still have to write. */
  readonly compactionDebt: number;
  readonly writeAmplification: number;
  readonly blockCacheBytes: number;
  readonly blockCacheHits: number;
  readonly blockCacheMisses: number;
  /** How often a read consulted a bloom filter, and how often the filter excluded the key. */
  readonly filterChecks: number;
  readonly filterNegatives: number;
}

export interface ClusterStatus {
  /** Whether the cluster requires authentication and TLS. Missing before 0.3.0. */
  readonly requirements?: ClusterRequirements;
  /** The latest time that a complete backup covers, in milliseconds since the epoch. Missing: none was recorded. */
  readonly backupMs?: number;
  /** How many nodes were ever removed from the cluster. Missing if none were, and before 0.3.0. */
  readonly removedNodes?: number;
  readonly clusterId: string;
  /**
   * All members. `state` and `load` come from the answering node's gossip. `status` comes from the member itself; if it is `null`,
   * the member is down or did not answer in time, and `error` says which.
   */
  readonly nodes: readonly {
    readonly id: NodeId;
    readonly address: string;
    readonly state: MemberState;
    readonly standing: NodeStanding;
    /** Milliseconds since any answering node heard from it; `null`: never. */
    readonly lastSeenMs: number | null;
    /** Up to a minute old; `null`: unknown. */
    readonly load: NodeLoad | null;
    readonly status: NodeStatus | null;
    readonly error: string | null;
  }[];
  readonly shards: readonly {
    readonly shard: number;
    /** See `ShardRow`. */
    readonly group?: ShardRange;
    readonly leader: NodeId | null;
    readonly term: number;
    readonly commitIndex: number;
    readonly appliedIndex: number;
    /** How many entries each replica is behind the leader; `null`: unknown. */
    readonly lag: readonly { readonly node: NodeId; readonly entries: number | null }[];
    /** The nodes that should have a learner. */
    readonly copies: readonly NodeId[];
  }[];
  /** Shards whose replicas are moving. */
  readonly moves: readonly {
    readonly shard: number;
    /** See `ShardRow`. */
    readonly group?: ShardRange;
    /** The nodes that should become voters, and the nodes that should give up their replica. */
    readonly joining: readonly NodeId[];
    readonly leaving: readonly NodeId[];
    /** How many entries the slowest joining node is behind the leader; `null`: unknown. */
    readonly entriesBehind: number | null;
    /** About how many bytes each joining node has to receive; `null`: unknown. */
    readonly bytes: number | null;
  }[];
  readonly outlook: MoveOutlook;
  /** Missing before 0.3.0, and until the cluster has bootstrapped. */
  readonly splitting?: SplittingStatus;
  /** The first release does not send it. */
  readonly redundancy?: Redundancy;
  /** The cluster's feature level. The first release does not send it. */
  readonly featureLevel?: number;
  /** The next feature level, and the nodes that do not support it yet; `null`: no upgrade is in progress. */
  readonly upgrade?: { readonly featureLevel: number; readonly waitsFor: readonly NodeId[] } | null;
  /** The fraction of the key space (0 to 1) whose shard has a leader that can reach a majority. */
  readonly available: number;
}

/** The number of Raft groups, and why they do or do not split. */
export interface SplittingStatus {
  /** Without the system group. */
  readonly groups: number;
  /** Whether a client has used several shards of the only group atomically. */
  readonly isPinned: boolean;
  /** `groupPerShard`, `fixed` (by `--groups`), `enoughGroups`, or for a split that is due: `pinned`, `memberDown`, `splitting`. */
  readonly reason: string;
  /** The same for people, as lines of text. */
  readonly explanation: readonly string[];
}

/** What the cluster can lose. A node counts as failed while the leaders do not hear from it, or while its replicas are far behind. */
export interface Redundancy {
  /** The number of voters that each shard should have: `--replicas`. */
  readonly replicas: number;
  /** How many of these are missing or have failed, in all shards together. */
  readonly missing: number;
  /** The same, with each Raft group counted once. Omitted if it equals `missing`. */
  readonly missingInGroups?: number;
  /** How many more nodes may fail, whichever they are, until something is not served. */
  readonly toleratedFailures: number;
  /** How many more nodes may lose their disks, whichever they are, until an acknowledged write may be lost. */
  readonly toleratedLosses: number;
}

/** The moves of replicas that are left, in total. */
export interface MoveOutlook {
  /** How many moves have begun, and how many will follow. */
  readonly underWay: number;
  readonly toCome: number;
  /** To be copied for all of these moves, estimated. */
  readonly bytes: number;
  /** How long that takes at the configured limits, estimated. */
  readonly seconds: number;
}
