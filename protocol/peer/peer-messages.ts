/**
 * Messages between the replicas of a Raft group, and between nodes. `peer-codec.ts` turns them into frames
 * and back.
 */
import { programSchema } from "../feature-level.ts";
import type { LogIndex, NodeId, Term } from "../ids.ts";
import { SHARDS_MAX } from "../limits.ts";
import {
  boolean,
  dictionary,
  list,
  node,
  number,
  optional,
  type RecordOf,
  record,
  text,
  whole,
} from "../schema.ts";

/**
 * An entry of a Raft log. `noop`: a leader appends it at the start of its term (Raft §8). `commands`: a batch
 * of client commands (`entry-codec.ts`). `config`: the members from here on (`configuration-codec.ts`).
 * `data` never changes.
 */
export interface Entry {
  readonly index: LogIndex;
  readonly term: Term;
  readonly kind: "noop" | "commands" | "config";
  readonly data: Uint8Array;
}

/**
 * The members of a group, each list sorted. Learners receive the log but do not vote. `outgoing` is empty,
 * except while a new set of voters replaces the old one: then it is the old set, and decisions need a
 * majority of both (joint consensus, thesis §4.3). A node in `outgoing` may also be a voter or a learner. No
 * voter is a learner.
 */
export interface Configuration {
  readonly voters: readonly NodeId[];
  readonly outgoing: readonly NodeId[];
  readonly learners: readonly NodeId[];
}

/**
 * The connection implies `from` and `to`. `term` is the sender's current term, unless the message says
 * otherwise.
 */
interface Envelope {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: Term;
}

/**
 * RequestVote (Raft §5.2). With `preVote` it changes nothing, and `term` is the term of the possible election
 * (thesis §9.6).
 */
export interface VoteRequest extends Envelope {
  readonly kind: "vote";
  readonly preVote: boolean;
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  /** The leader asked for this election, so voters ignore its lease (thesis §3.10). */
  readonly transfer: boolean;
}
export interface VoteReply extends Envelope {
  readonly kind: "voteReply";
  readonly preVote: boolean;
  readonly granted: boolean;
}
/** AppendEntries (Raft §5.3). `commit`: the leader's commit index. */
export interface AppendRequest extends Envelope {
  readonly kind: "append";
  readonly prevIndex: LogIndex;
  readonly prevTerm: Term;
  readonly commit: LogIndex;
  readonly entries: readonly Entry[];
  /** See `Heartbeat.ageMs`. */
  readonly ageMs?: number;
}
/**
 * `accepted`: the sender's log equals the leader's up to `index`, and is on its disk. Otherwise `index` is
 * the `prevIndex` that did not match, and `hintIndex` and `hintTerm` name the last entry that may still match
 * (§5.3, end).
 */
export interface AppendReply extends Envelope {
  readonly kind: "appendReply";
  readonly accepted: boolean;
  readonly index: LogIndex;
  readonly hintIndex: LogIndex;
  readonly hintTerm: Term;
}
/** Keeps the leader's authority. `commit` is never above the index that the receiver is known to have. */
export interface Heartbeat extends Envelope {
  readonly kind: "heartbeat";
  readonly commit: LogIndex;
  /**
   * The newest round of reads that needs confirmation by a quorum (thesis §6.4); 0: none. It grows within a
   * term.
   */
  readonly readRound: number;
  /**
   * No heartbeats follow until there is new work. A receiver that has the whole log does not answer, and
   * stops its election timer.
   */
  readonly quiesce: boolean;
  /**
   * How long before this message more than `commit` may have been committed, in milliseconds, since a later
   * leader may have been elected; `AGE_UNKNOWN_MS`: for any time. Without it, nothing more was committed when
   * this was sent.
   */
  readonly ageMs?: number;
}
/** Largest `ageMs`. */
export const AGE_UNKNOWN_MS = 2 ** 32 - 1;
export interface HeartbeatReply extends Envelope {
  readonly kind: "heartbeatReply";
  readonly readRound: number;
}
/** Start an election now (thesis §3.10). */
export interface TimeoutNow extends Envelope {
  readonly kind: "timeoutNow";
}

export type RaftMessage =
  | VoteRequest
  | VoteReply
  | AppendRequest
  | AppendReply
  | Heartbeat
  | HeartbeatReply
  | TimeoutNow;

/**
 * A part of a snapshot, from the leader to a replica that needs entries which the leader's log no longer has.
 * `part` counts from 0 within a `stream`, and the sender never uses the number of a stream twice in a term.
 * `digest` is the XXH32 of `data`, seeded with the digest of the previous part (0 for the first), so it
 * covers all parts so far.
 *
 * `data` is a CBOR array that begins with a number. 0: a slice of the head follows (`snapshot-head.ts`). 1:
 * keys and values follow, alternating.
 */
export interface SnapshotPart extends Envelope {
  readonly kind: "snapshotPart";
  readonly stream: number;
  readonly part: number;
  readonly last: boolean;
  readonly digest: number;
  readonly data: Uint8Array;
}
/** The sender has received all parts below `next`. `refused`: it does not need this stream. */
export interface SnapshotAck extends Envelope {
  readonly kind: "snapshotAck";
  readonly stream: number;
  readonly next: number;
  readonly refused: boolean;
}

/** The sender has lost its data, and asks its leader for a snapshot that includes the entry `index`. */
export interface SnapshotWanted extends Envelope {
  readonly kind: "snapshotWanted";
  readonly index: LogIndex;
}

/** All messages between the replicas of a group. The Raft core handles only `RaftMessage`. */
export type GroupMessage = RaftMessage | SnapshotPart | SnapshotAck | SnapshotWanted;

export const clusterSettingsSchema = record({
  shards: number,
  replicas: number,
  virtualNodes: number,
  groups: optional((value, path) => (value === "auto" ? value : whole(1, SHARDS_MAX)(value, path))),
});

/** The history of a data directory, by which peers recognize an outdated copy. */
export interface Starts extends RecordOf<typeof starts> {}
const starts = {
  count: number,
  /** Of the latest starts, the newest first. */
  runIds: list(text),
};

/** The first frame of each side of a peer connection: the sender and its cluster. */
export interface PeerHello extends RecordOf<typeof peerHello> {}
const peerHello = {
  node,
  /** Hexadecimal. Empty until the node knows its cluster's id. */
  clusterId: text,
  /** The random id of the data directory. A node whose disk was wiped has a new one. */
  incarnation: text,
  /**
   * The sorted ids of the founding nodes (empty from a node that joined later), and the settings with which
   * the cluster is founded. Founding nodes refuse each other if these differ.
   */
  members: list(node),
  settings: clusterSettingsSchema,
  /** The node wants a new cluster to start with one group, and without automatic splits. */
  splitsOnRequest: optional(boolean),
  /** `host:port` at which other nodes reach it. */
  address: text,
  labels: dictionary(text, text),
  /**
   * How long a leader's lease lasts, and how long a follower promises not to vote for another leader; 0
   * without leases. All nodes must agree, since a lease is only safe if the promise is longer.
   */
  leaseMs: whole(0, 86_400_000),
  promiseMs: whole(0, 86_400_000),
  /**
   * Every admitted node sends this field, the next two and `requires`. They are optional so that the hello of
   * a node that is too old decodes, and gets a clear refusal.
   */
  program: optional(programSchema),
  /** The random id of the process. */
  runId: optional(text),
  starts: optional(record<Starts>(starts)),
  /** From the connecting node: the node that it wants to reach. */
  to: optional(node),
  /** Whether the node takes TLS connections. */
  takesTls: optional(boolean),
  /** `scheme://host:port` to which HTTP clients can be redirected. */
  httpOrigin: optional(text),
  /** The requirements that the node enforces: `auth`, `tls`. */
  requires: optional(list(text)),
  /**
   * Hexadecimal, from a connecting node that knows the cluster's secret: the other node answers it with its
   * own challenge.
   */
  challenge: optional(text),
  /** The answer to the challenge of the other node. */
  proof: optional(text),
};
export const helloSchema = record<PeerHello>(peerHello);

/** Answers a hello with a challenge. The connecting node then repeats its hello, with its own answer. */
export interface PeerChallenge extends RecordOf<typeof peerChallenge> {}
const peerChallenge = { challenge: text, proof: text };
export const challengeSchema = record<PeerChallenge>(peerChallenge);

/**
 * The members of a shard by its latest committed configuration. The shard's leader reports them to the system
 * group's leader.
 */
export interface ConfigurationReport extends RecordOf<typeof configurationReport> {}
const configurationReport = {
  /** The number of its shards. Missing for a group of one shard. */
  width: optional(whole(2, SHARDS_MAX)),
  /** Only from a node of 0.9.0. */
  isPinned: optional(boolean),
  /** The first shard of the group. */
  shard: whole(0, SHARDS_MAX - 1),
  /** The term of the shard's leader. */
  term: number,
  /** The log index of the configuration; 0: the founding one. */
  index: number,
  voters: list(node),
  outgoing: list(node),
  learners: list(node),
};
export const reportsSchema = list(record<ConfigurationReport>(configurationReport));
