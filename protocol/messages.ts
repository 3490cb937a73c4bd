/** Requests and responses. `request-codec.ts` and `response-codec.ts` turn them into frames and back. */

import type { ErrorName } from "./errors.ts";
import type { Program } from "./features.ts";
import type { MemberState, NodeLoad } from "./gossip-messages.ts";
import type { GroupId, KeyspaceId, NodeId, ShardId } from "./ids.ts";
import type { ClusterRequirements, Requirement } from "./requirements.ts";

/**
 * `linearizable`: reads the latest acknowledged write (ReadIndex, Raft thesis §6.4). `stale`: reads what the node's replica has
 * applied, which is a prefix of the history, and says how old that is. `lease`: like `linearizable`, but the leader relies on its
 * clock instead of asking a majority (thesis §6.4.1), if the cluster was started with a bound on clock drift.
 */
export type RaftConsistency = "linearizable" | "stale" | "lease";

/** How many replicas of a leaderless keyspace answer a request: one, a majority, all, or a number of them. */
export type QuorumLevel = "one" | "quorum" | "all" | number;

/**
 * In a leaderless keyspace `stale` means `one`, and the other words of Raft mean the keyspace's default. In a keyspace of the mode
 * `raft` a `QuorumLevel` means `linearizable`.
 */
export type Consistency = RaftConsistency | QuorumLevel;

/**
 * Makes a write happen once, however often it is sent (Raft thesis §6.3). `session`: the answer to `openSession` of the same shard,
 * 0 for none. `sequence`: the number of the write in its session, from 1. `acknowledgedBelow`: the client has received the answers
 * to all lower sequences, so the shard may forget their results.
 */
export interface SessionStamp {
  readonly session: number;
  readonly sequence: number;
  readonly acknowledgedBelow: number;
}

export const NO_SESSION: SessionStamp = { session: 0, sequence: 0, acknowledgedBelow: 0 };

/** A request on keys. */
export interface InKeyspace {
  /** The keyspace of the keys; `undefined`: `default`. */
  readonly keyspace?: KeyspaceId | undefined;
  /** For writes to leaderless keyspaces. */
  readonly quorum?: QuorumWrite | undefined;
}

export interface QuorumWrite {
  /** How many replicas have to acknowledge the write; `undefined`: as many as the keyspace says. */
  readonly level: QuorumLevel | undefined;
  /** What the client has read of the key: the `context` of the answer. The write replaces that and leaves concurrent values. */
  readonly context: Uint8Array | undefined;
}

/** When a put takes effect. */
export type PutCondition = "always" | "ifAbsent" | "ifPresent";

export interface Put extends InKeyspace {
  readonly kind: "put";
  readonly stamp: SessionStamp;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly condition: PutCondition;
}
/**
 * How a write changes the key's deadline, the time at which the key expires. `clear`: removes it; `keep`: leaves it; `after`: sets
 * it to this many milliseconds after the write, by the clock of the shard's log; `at`: sets it to this many milliseconds after the
 * Unix epoch. A deadline that is not in the future deletes the key.
 */
export type Expiry = "clear" | "keep" | "after" | "at";
/** A put with all options. `put` takes fewer bytes, and clears the deadline. */
export interface PutWith extends InKeyspace {
  readonly kind: "putWith";
  readonly stamp: SessionStamp;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly condition: PutCondition;
  readonly expiry: Expiry;
  /** 0 for `clear` and `keep`. */
  readonly expiryMs: number;
  /** Answer with the old value, whether the put took effect or not. Only without a session. */
  readonly answersOld: boolean;
}
/** `expire` takes effect only if all conditions hold that are `true` here. */
export interface DeadlineCondition {
  /** The key has no deadline. */
  readonly ifNone: boolean;
  /** The key has a deadline. */
  readonly ifSome: boolean;
  /** The new deadline is later than the old one. No deadline counts as the latest. */
  readonly ifLater: boolean;
  /** The new deadline is earlier than the old one. */
  readonly ifEarlier: boolean;
}
export const ANY_DEADLINE: DeadlineCondition = {
  ifNone: false,
  ifSome: false,
  ifLater: false,
  ifEarlier: false,
};
/** Sets or clears the deadline of an existing key. */
export interface Expire extends InKeyspace {
  readonly kind: "expire";
  readonly stamp: SessionStamp;
  readonly key: Uint8Array;
  readonly expiry: Exclude<Expiry, "keep">;
  readonly expiryMs: number;
  readonly condition: DeadlineCondition;
  /** Answer with the key's value. Only without a session. */
  readonly answersOld: boolean;
}
export interface Delete extends InKeyspace {
  readonly kind: "delete";
  readonly stamp: SessionStamp;
  readonly key: Uint8Array;
}
/** Adds `delta` to the key's value, a decimal integer of 64 bits. A missing key counts as 0. */
export interface Increment extends InKeyspace {
  readonly kind: "increment";
  readonly stamp: SessionStamp;
  readonly key: Uint8Array;
  readonly delta: bigint;
}
/** Sets `value` if the key's value is `expected`. `undefined` stands for a missing key in both. */
export interface CompareAndSet extends InKeyspace {
  readonly kind: "compareAndSet";
  readonly stamp: SessionStamp;
  readonly key: Uint8Array;
  readonly expected: Uint8Array | undefined;
  readonly value: Uint8Array | undefined;
}
/** Several puts that happen together or not at all. All keys belong to one shard, and there is at least one. */
export interface Batch extends InKeyspace {
  readonly kind: "batch";
  readonly stamp: SessionStamp;
  readonly entries: readonly KeyValue[];
}
/** Deletes all keys of the keyspace in one shard. */
export interface Clear extends InKeyspace {
  readonly kind: "clear";
  readonly stamp: SessionStamp;
  readonly shard: ShardId;
}
/**
 * Redis commands that the leader of the key's shard runs one after the other, as one entry of the shard's log. The answer is the value
 * that Redis would send. Nodes send this to each other.
 */
export interface Call extends InKeyspace {
  readonly kind: "call";
  readonly stamp: SessionStamp;
  /** Names the shard. The commands may use other keys of that shard. */
  readonly key: Uint8Array;
  /** Each as an array of bulk strings in Redis' protocol. */
  readonly commands: Uint8Array;
  /** `false`: one command, and the answer is its reply. `true`: the answer is one array with all replies. */
  readonly isTransaction: boolean;
  /** The version of Redis' protocol in which to answer. */
  readonly protocolVersion: 2 | 3;
}
export interface OpenSession {
  readonly kind: "openSession";
  readonly shard: ShardId;
}

/** Requests that go through a shard's log. */
export type WriteRequest =
  | Put
  | PutWith
  | Expire
  | Delete
  | Increment
  | CompareAndSet
  | Batch
  | Clear
  | Call
  | OpenSession;

export interface Get extends InKeyspace {
  readonly kind: "get";
  readonly key: Uint8Array;
  readonly consistency: Consistency;
}
export interface Exists extends InKeyspace {
  readonly kind: "exists";
  readonly key: Uint8Array;
  readonly consistency: Consistency;
}
/** At most `limit` keys in byte order, from `start` (included) to `end` (excluded; `undefined`: to the last key). */
export interface Scan extends InKeyspace {
  readonly kind: "scan";
  readonly start: Uint8Array;
  readonly end: Uint8Array | undefined;
  readonly limit: number;
  readonly keysOnly: boolean;
  readonly consistency: Consistency;
  /** Only this shard, as nodes ask each other; `undefined`: all shards, merged. */
  readonly shard: ShardId | undefined;
  /** Reads this snapshot instead of the current data. The same node must have opened it with `openSnapshot` of the same shard. */
  readonly snapshot?: number | undefined;
}
/**
 * Opens a snapshot of the shard for scans, on the node that serves this request. It lasts for `leaseMs`, and each scan of it starts
 * the lease again. It survives a change of the leader, but not a restart of the node.
 */
export interface OpenSnapshot extends InKeyspace {
  readonly kind: "openSnapshot";
  readonly shard: ShardId;
  /** From 1 to SNAPSHOT_LEASE_MS_MAX. */
  readonly leaseMs: number;
  readonly consistency: Consistency;
}
/** Closes a snapshot of the receiving node before its lease ends. */
export interface CloseSnapshot {
  readonly kind: "closeSnapshot";
  readonly snapshot: number;
}

/**
 * When a key expires: in how many milliseconds, by the clock of the answering node (`left`), or at how many milliseconds after the
 * Unix epoch (`at`). The answer is an integer; -1: never, -2: there is no such key.
 */
export interface Ttl extends InKeyspace {
  readonly kind: "ttl";
  readonly key: Uint8Array;
  readonly form: "left" | "at";
  readonly consistency: Consistency;
}

/** Where the engine looks for a key, and what it finds: `cli explain`. */
export interface Explain extends InKeyspace {
  readonly kind: "explain";
  readonly key: Uint8Array;
  readonly consistency: Consistency;
}

/** A `Call` whose commands only read. */
export interface Query extends InKeyspace {
  readonly kind: "query";
  readonly key: Uint8Array;
  readonly commands: Uint8Array;
  readonly isTransaction: boolean;
  readonly protocolVersion: 2 | 3;
  readonly consistency: Consistency;
}

export type ReadRequest = Get | Exists | Scan | Ttl | Explain | OpenSnapshot | Query;

/** `status`: of the receiving `node`, or of the whole `cluster`. */
export type AdminRequest =
  | { readonly kind: "ping" }
  | TopologyRequest
  | CloseSnapshot
  | { readonly kind: "status"; readonly scope: "node" | "cluster" }
  | ChangeMember
  | ChangeReplica
  | Join
  | Rebalance
  | TransferLeader
  | GroupLogRequest
  | Recover
  | KeyspaceRequest
  | RedisClients
  | RepairRequest
  | Authenticate
  | ChangeUser
  | ListUsers
  | CreateToken
  | ChangeRequirement;

/**
 * Compares the replicas of the shard's leaderless keyspaces. The shard's leader answers: without `sinceMs` with its time; otherwise whether a repair that began then or
 * later has reached all replicas: 1 yes, 0 not yet, -1 the last one has missed a replica.
 */
export interface RepairRequest {
  readonly kind: "repair";
  readonly shard: ShardId;
  readonly sinceMs: number | undefined;
}

/**
 * Proves the identity of the client. What follows on its connection is done in the name of this user. The answer is `true`, or the error
 * UNAUTHENTICATED, which does not tell whether there is such a user.
 */
export interface Authenticate {
  readonly kind: "authenticate";
  readonly user: string;
  readonly password: Uint8Array;
}
/**
 * Changes a user, or creates it, by the rules of Redis' ACL SETUSER and some more (`docs/security.md`); `undefined`: deletes it. The
 * answer is whether the user existed.
 */
export interface ChangeUser {
  readonly kind: "changeUser";
  readonly user: string;
  readonly rules: readonly string[] | undefined;
  /** Another node has forwarded the request, and has hashed the passwords in it. */
  readonly forwarded: boolean;
}
/** The answer is a text with a line for each user, as Redis' ACL LIST returns them. */
export interface ListUsers {
  readonly kind: "listUsers";
}
/** Makes a token with which one node may join the cluster within the next hour. The answer is the token, as text. */
export interface CreateToken {
  readonly kind: "createToken";
  readonly forwarded: boolean;
}
/** Lifts a requirement of the cluster, or records it again. */
export interface ChangeRequirement {
  readonly kind: "changeRequirement";
  readonly name: Requirement;
  readonly isRequired: boolean;
  readonly forwarded: boolean;
}

/** See `RedisClients`. */
export type ClientsSubject =
  | "publish"
  | "publishToShard"
  | "channels"
  | "shardChannels"
  | "patterns"
  | "commands"
  | "keyEvents";

/**
 * Concerns the Redis clients of `node`, which alone knows them. `publish` and `publishToShard`: sends the message `content` to the
 * subscribers of the channel `name`; the answer is their number. `channels`, `shardChannels` and `patterns` return what clients have
 * subscribed to, as far as the glob `name` matches it: a CBOR array of each name and its number of subscribers. `commands` returns the
 * commands that clients have sent since the same question before, as lines of MONITOR. It waits until there are some, for a second at
 * most. `name` identifies the monitor; `content` has its options (`command-list.ts`). `keyEvents` does the same for what happens to
 * keys: each event is a command of the database, the key and Redis' name for the event.
 */
export interface RedisClients {
  readonly kind: "redisClients";
  readonly node: NodeId;
  readonly subject: ClientsSubject;
  readonly name: Uint8Array;
  readonly content: Uint8Array;
}

export type KeyspaceRequest = CreateKeyspace | ChangeKeyspace | DropKeyspace | ListKeyspaces;
/** How a keyspace is replicated: by the Raft groups of its shards, or without leaders (`quorum`). */
export type KeyspaceMode = "raft" | "quorum";

/** How a leaderless keyspace treats requests. */
export interface QuorumSettings {
  /** How many replicas answer a read, and a write, that does not say so itself. */
  readonly read: QuorumLevel;
  readonly write: QuorumLevel;
  /** `lww`: the last writer wins; `siblings`: concurrent values all stay; `counter`: values are numbers, and increments add up. */
  readonly conflicts: "lww" | "siblings" | "counter";
  /** Whether a hint on the coordinator's disk counts as the acknowledgement of a replica that does not answer. */
  readonly sloppy?: boolean | undefined;
}
/** The answer is the keyspace's id. */
export interface CreateKeyspace {
  readonly kind: "createKeyspace";
  readonly name: string;
  readonly mode: KeyspaceMode;
  /** Of a keyspace of the mode `quorum`. */
  readonly quorum?: QuorumSettings | undefined;
  /** See `Keyspace`. Not of a keyspace of the mode `quorum`. */
  readonly colocated?: boolean | undefined;
  /** A random number from the client. Requests with the same name and token create the keyspace once. */
  readonly token: number;
  readonly forwarded: boolean;
}
/** Changes how many replicas of a leaderless keyspace answer a request that does not say so itself. The answer is the id. */
export interface ChangeKeyspace {
  readonly kind: "changeKeyspace";
  readonly id: KeyspaceId;
  readonly read: QuorumLevel;
  readonly write: QuorumLevel;
  readonly forwarded: boolean;
}
/** Deletes a keyspace and all of its keys. The name may be used again. The answer is the id; the keys are deleted later. */
export interface DropKeyspace {
  readonly kind: "dropKeyspace";
  readonly id: KeyspaceId;
  readonly forwarded: boolean;
}
export interface ListKeyspaces {
  readonly kind: "listKeyspaces";
  /** `stale`: the receiving node answers; otherwise the system group's leader does. */
  readonly consistency: Consistency;
  readonly forwarded: boolean;
}
/** A created keyspace. `default` always exists, and is in no list. */
export interface Keyspace {
  readonly id: KeyspaceId;
  readonly name: string;
  readonly mode: KeyspaceMode;
  /** Of a keyspace of the mode `quorum`. */
  readonly quorum?: QuorumSettings | undefined;
  /** All its keys lie in one shard, the one of `slotOfKeyspace`, so that a command can change any of them together. */
  readonly colocated?: boolean | undefined;
}

/** Asks for the nodes, and for the replicas and the leader of each shard. */
export interface TopologyRequest {
  readonly kind: "topology";
  /** The `view` of the client's topology. If the node has the same, it answers `unchanged`. */
  readonly known: number | undefined;
  /** Send the topology again whenever it changes, under this request's id, until the connection ends. */
  readonly subscribe: boolean;
}
/** Asks for the topology once. */
export const ASK_TOPOLOGY: TopologyRequest = { kind: "topology", known: undefined, subscribe: false };

/**
 * `drain`: moves all replicas from `node` to other nodes; it stays a member. `undrain`: lets it hold replicas again. `remove`:
 * drains it and removes it forever. `replace`: like `remove`, and `successor` gets its replicas. The answer comes when the system
 * group has committed the change; the replicas move afterwards.
 */
export interface ChangeMember {
  readonly kind: "changeMember";
  readonly action: "drain" | "undrain" | "remove" | "replace";
  readonly node: NodeId;
  /** Empty for the other actions. */
  readonly successor: NodeId | "";
  /** `true`: another node has forwarded the request, so the receiver does not forward it again. */
  readonly forwarded: boolean;
}
/**
 * Changes the replica that `node` has of `shard`, or of every shard (`undefined`). `add`: a learner, which stays one. `promote`:
 * the learner becomes a voter, and replaces another voter if there are enough. `demote`: the voter becomes a learner, and another
 * node becomes a voter. `remove`: removes a learner; with `shard` also a voter, which another node replaces. The answer comes when
 * the change is complete. The cluster may move voters afterwards to balance them.
 */
export interface ChangeReplica {
  readonly kind: "changeReplica";
  readonly action: "add" | "promote" | "demote" | "remove";
  readonly node: NodeId;
  readonly shard: ShardId | undefined;
  readonly forwarded: boolean;
}
/**
 * Asks for current and planned moves of replicas. With `dryRun` the receiving node answers from what it knows. Otherwise the system
 * group's leader looks for necessary moves at once, and answers.
 */
export interface Rebalance {
  readonly kind: "rebalance";
  readonly dryRun: boolean;
  readonly forwarded: boolean;
}
/** A node asks to join the cluster, or announces a new address. The answer is `joined`, when the system group has committed it. */
export interface Join {
  readonly kind: "join";
  readonly node: NodeId;
  /** The id of its data directory. A node id belongs to one data directory forever. */
  readonly incarnation: string;
  /** `host:port` at which other nodes reach it. */
  readonly address: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly forwarded: boolean;
  /** Default: the first release. A cluster at feature level 1 does not read it. */
  readonly program?: Program;
}
/**
 * Shuts out the nodes `lost` for good, and continues `groups` from the receiving node's replicas alone. The majority of each group must
 * be lost.
 */
export interface Recover {
  readonly kind: "recover";
  readonly lost: readonly NodeId[];
  readonly groups: readonly GroupId[];
}
/** Transfers the leadership of `shard` to `to`; without `shard`, of all shards that the receiving node leads. */
export interface TransferLeader {
  readonly kind: "transferLeader";
  readonly to: NodeId;
  readonly shard: ShardId | undefined;
  readonly forwarded: boolean;
}
/** Asks for the state of the node's replica of a shard (`undefined`: of the system group) and its last `limit` log entries. */
export interface GroupLogRequest {
  readonly kind: "groupLog";
  readonly shard: ShardId | undefined;
  readonly limit: number;
}

export type ClientRequest = WriteRequest | ReadRequest | AdminRequest;

export interface KeyValue {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

export type ClientResponse =
  | { readonly kind: "pong" }
  /**
   * To get, and to writes that answer with the old value. `ageMs`: how long ago the replica was known to be current; 0 for
   * linearizable reads.
   */
  | { readonly kind: "value"; readonly value: Uint8Array | undefined; readonly ageMs: number }
  /** To put, putWith and compareAndSet: written? To expire: changed? To delete and exists: did the key exist? To batch: true. */
  | { readonly kind: "boolean"; readonly value: boolean }
  /** To get in a keyspace that keeps concurrent values: all of them, and the context for the next write of the key. */
  | { readonly kind: "siblings"; readonly values: readonly Uint8Array[]; readonly context: Uint8Array }
  /** To increment: the new value. To openSession: the session. To ttl: a time. To createKeyspace and dropKeyspace: the id. */
  | { readonly kind: "integer"; readonly value: bigint }
  /** To scan. `more`: a limit was reached, and the scan continues after the last key. With `keysOnly` all values are empty. */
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
  | ErrorResponse;

export interface ErrorResponse {
  readonly kind: "error";
  readonly error: ErrorName;
  readonly message: string;
  /** With NOT_LEADER: the leader, if this node knows it. */
  readonly leader: LeaderHint | undefined;
}

export interface LeaderHint {
  readonly node: NodeId;
  /** `host:port`. */
  readonly address: string;
}

export interface Topology {
  /** The version of the nodes and replica sets. It grows with each change of them, but not with a new leader. */
  readonly version: number;
  /** A digest of everything else, leaders included: equal numbers mean equal topologies, on any node. */
  readonly view: number;
  readonly clusterId: string;
  /** The cluster's time when a node sent this, in milliseconds since the Unix epoch. */
  readonly timeMs?: number;
  readonly nodes: readonly TopologyNode[];
  /** By shard. The number of shards never changes. Shard `s` of `n` holds the slots [s·16384/n, (s+1)·16384/n). */
  readonly shards: readonly ShardPlace[];
}
/** `draining`: the node's replicas move to other nodes; `removed`: it left the cluster forever. */
export type NodeStanding = "member" | "draining" | "removed";

export interface TopologyNode {
  readonly id: NodeId;
  readonly address: string;
  /** Its failure domains, for example `host` and `zone`. */
  readonly labels: Readonly<Record<string, string>>;
  readonly standing: NodeStanding;
  /** Whether gossip says that it is up. A suspected node counts as up. */
  readonly isUp: boolean;
}
export interface ShardPlace {
  /** The leader, if the answering node knows it. */
  readonly leader: NodeId | null;
  /** The leader's term. Of two different leaders, the one with the higher term is newer. */
  readonly term: number;
  /** The nodes that hold its data, the leader included; sorted. */
  readonly replicas: readonly NodeId[];
  /** The nodes that should have a learner; sorted. Those among `replicas` serve stale reads and never lead. */
  readonly copies: readonly NodeId[];
}

/** What a new member needs to know about its cluster. */
export interface JoinedCluster {
  /** The requirements that the new member inherits. Missing before 0.3.0. */
  readonly requires?: readonly string[];
  readonly clusterId: string;
  readonly shards: number;
  readonly replicas: number;
  readonly virtualNodes: number;
  readonly nodes: readonly { readonly id: NodeId; readonly address: string }[];
}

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
export interface MoveStatus {
  readonly shard: number;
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
  readonly peers: readonly PeerStatus[];
  /** The node's replicas, the one of the system group (`shard` -1) first. */
  readonly shards: readonly ShardStatus[];
  readonly requests: RequestStatus;
  readonly storage: StorageStatus;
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
/** What the node asks of clients. */
export interface AccessStatus {
  readonly users: number;
  /** Every client may do everything, without a password. */
  readonly isOpen: boolean;
  /** Other machines can reach the node. */
  readonly isExposed: boolean;
  /** The requirements that the node enforces: `auth`, `tls`. Missing before 0.3.0. */
  readonly requires?: readonly string[];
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
export interface ShardStatus {
  readonly shard: number;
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
  /** The length of the value; `null`: there is none. */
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
  readonly compactions: number;
  /**
   * How long syncs of the log took, whether the disk is too slow for the node to lead, and how often it became too slow since the
   * start.
   */
  readonly syncMs: LatencyStatus | null;
  readonly slowDisk: boolean;
  readonly slowDiskSpells: number;
}
export interface ClusterStatus {
  /** Whether the cluster requires authentication and TLS. Missing before 0.3.0. */
  readonly requirements?: ClusterRequirements;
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
    /** The nodes that should become voters, and the nodes that should give up their replica. */
    readonly joining: readonly NodeId[];
    readonly leaving: readonly NodeId[];
    /** How many entries the slowest joining node is behind the leader; `null`: unknown. */
    readonly entriesBehind: number | null;
    /** About how many bytes each joining node has to receive; `null`: unknown. */
    readonly bytes: number | null;
  }[];
  readonly outlook: MoveOutlook;
  /** The first release does not send it. */
  readonly redundancy?: Redundancy;
  /** The cluster's feature level. The first release does not send it. */
  readonly featureLevel?: number;
  /** The next feature level, and the nodes that do not support it yet; `null`: no upgrade is under way. */
  readonly upgrade?: { readonly featureLevel: number; readonly waitsFor: readonly NodeId[] } | null;
  /** The fraction of the key space (0 to 1) whose shard has a leader that can reach a majority. */
  readonly available: number;
}

/** What the cluster can lose. A node counts as failed while the leaders do not hear from it, or while its replicas are far behind. */
export interface Redundancy {
  /** The number of voters that each shard should have: `--replicas`. */
  readonly replicas: number;
  /** How many of these are missing or have failed, in all shards together. */
  readonly missing: number;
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
