/** Requests that administer users, keyspaces and members, and the cluster metadata that they return. */

import type { Program } from "../features.ts";
import type { GroupId, KeyspaceId, NodeId, ShardId } from "../ids.ts";
import type { Requirement } from "../requirements.ts";
import type { Consistency, QuorumLevel } from "./data-messages.ts";
import type { FunctionChange } from "./function-libraries.ts";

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
  | "keyEvents"
  | "listClients"
  | "killClients"
  | "revokeFunctions"
  | "wake"
  | "unblock"
  | "invalidate"
  | "slowCommands";

/**
 * Concerns the Redis clients of `node`, which alone knows them. `publish` and `publishToShard`: sends the message `content` to the
 * subscribers of the channel `name`; the answer is their number. `channels`, `shardChannels` and `patterns` return what clients have
 * subscribed to, as far as the glob `name` matches it: a CBOR array of each name and its number of subscribers. `commands` returns the
 * commands that clients have sent since the same question before, as lines of MONITOR. It waits until there are some, for a second at
 * most. `name` identifies the monitor; `content` has its options (`command-list.ts`). `keyEvents` does the same for what happens to
 * keys, and `invalidate` passes invalidations to the connection `name`; `README.md` has the details. `listClients` returns the lines of CLIENT LIST,
 * and `killClients` the number of connections that CLIENT KILL has closed; `content` has the options of the command. `wake` repeats
 * the blocking command of the client whose decimal id is `name`, and returns whether there is one. `unblock` ends that command; `content`
 * is TIMEOUT or ERROR. `slowCommands` returns the newest entries of the slow log, as JSON.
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
  /** Whether the node forwards this connection's later requests to their leaders instead of redirecting them. Absent: no change. */
  readonly forward?: boolean;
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

export interface Topology {
  /** The version of the nodes and replica sets. It grows with each change of them, but not with a new leader. */
  readonly version: number;
  /** A digest of everything else, leaders included: equal numbers mean equal topologies, on any node. */
  readonly view: number;
  readonly clusterId: string;
  /** The cluster's time when a node sent this, in milliseconds since the Unix epoch. */
  readonly timeMs?: number;
  /** The feature level of the cluster. Missing below level 3. */
  readonly featureLevel?: number;
  readonly nodes: readonly TopologyNode[];
  /** The first shard of each Raft group, in ascending order. Missing: each shard has its own group. */
  readonly groups?: readonly number[];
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

/** Splits a group so that a new group begins at the shard `at`. Succeeds at once if one begins there already. */
export interface SplitGroup {
  readonly kind: "splitGroup";
  readonly at: ShardId;
  /** Whether to split a pinned group too. */
  readonly isForced: boolean;
  readonly forwarded: boolean;
}

/** Changes the function libraries. Succeeds once no node can use the former ones. */
export interface ChangeFunctions {
  readonly kind: "changeFunctions";
  readonly change: FunctionChange;
  readonly forwarded: boolean;
}

/**
 * Returns the `FunctionCatalog`, or `unchanged` if it has `version`. `node` may use it for `FUNCTION_LEASE_MS`, or until it gets
 * `RedisClients` with the subject `revokeFunctions`.
 */
export interface ReadFunctions {
  readonly kind: "readFunctions";
  readonly node: NodeId;
  readonly version: string;
  readonly forwarded: boolean;
}
