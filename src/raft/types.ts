/** The inputs and outputs of the Raft core. */
import { INDEX_ZERO, type LogIndex, type NodeId, TERM_ZERO, type Term } from "../../protocol/ids.ts";
import type { Entry, RaftMessage } from "../../protocol/peer/peer-messages.ts";
import type { Members, Membership } from "./configuration.ts";

/**
 * What must survive a crash beside the log (Raft figure 2: currentTerm, votedFor). `commit` only saves work
 * after a restart.
 */
export interface HardState {
  readonly term: Term;
  readonly votedFor: NodeId | undefined;
  readonly commit: LogIndex;
}

/** The position of an entry in a group's log. */
export interface LogFloor {
  readonly index: LogIndex;
  readonly term: Term;
}

export const NO_FLOOR: LogFloor = { index: INDEX_ZERO, term: TERM_ZERO };

/**
 * The part of the log that the core has handed out in Outputs. The owner appends an Output's entries,
 * truncating what they overwrite, before it calls the core again. The core can then read them back from here,
 * durable or not; `persisted` reports durability.
 */
export interface LogReader {
  /** Index of the first entry that is kept; earlier ones were compacted. 1 for a new log. */
  readonly firstIndex: LogIndex;
  /** Index of the last entry; `firstIndex - 1` if there is none. */
  readonly lastIndex: LogIndex;
  /**
   * The term of an entry, or of the one just before `firstIndex` (0 for index 0); `undefined` outside the
   * log.
   */
  term(index: LogIndex): Term | undefined;
  /** The length of an entry's data, without reading it; 0 outside the log. */
  bytesOf(index: LogIndex): number;
  /** Entries [low, high), up to `bytesMax` of data, but at least one unless the range is empty. */
  entries(low: LogIndex, high: LogIndex, bytesMax: number): Entry[];
  /** All config entries that are kept, in order. Called once, when a core is built over the log. */
  configurations(): readonly Entry[];
}

/** Times are in ticks of the owner's clock. The core asserts how the limits relate. */
export interface RaftConfig {
  readonly id: NodeId;
  /**
   * The members as of the applied entries, or as of the start of the log: from a snapshot, from config
   * entries applied since, or from the group's creation. The core reads later config entries from the log
   * itself.
   */
  readonly membership: Membership;
  readonly heartbeatTicks: number;
  /** A follower campaigns after hearing no leader for this many ticks, up to twice as many at random. */
  readonly electionTicks: number;
  /** The maximum number of bytes of entries in one append. */
  readonly appendBytesMax: number;
  /** The same for a probe (`progress.ts`). The default is 16 KiB. */
  readonly probeBytesMax?: number;
  /** The maximum number of appends in flight to one follower, and of bytes of them. */
  readonly inflightAppendsMax: number;
  readonly inflightBytesMax: number;
  /**
   * How long a leader may answer reads by itself after a majority confirmed it, in the unit of the times
   * given to `readIndex`; 0 for never. All members of a group must use the same value. `lease.ts` explains
   * when this is safe.
   */
  readonly lease: number;
  /**
   * The last log entry of an earlier replica of this group that was dropped from this node, if there was one.
   * That replica acknowledged entries up to here, so this one votes only for candidates whose log reaches
   * that far, itself included.
   */
  readonly floor?: LogFloor;
  /**
   * Whether a committed joint configuration may end: data that the owner replicates among the same nodes by
   * itself may still need the outgoing voters. Asked at each tick. Default: always.
   */
  readonly mayLeaveJoint?: () => boolean;
  /**
   * When the leader is lost, voters with a higher priority campaign first. Priorities affect no vote, so the
   * members need not agree on them. Default: all are equal.
   */
  readonly priorityOf?: (node: NodeId) => number;
  /** Whether a node has announced a pause, so that its silence does not count. This confirms no read. */
  readonly isExcused?: (node: NodeId, role: "leader" | "follower") => boolean;
  /** A random integer in [0, bound). */
  readonly random: { below(bound: number): number };
}

export type Role = "leader" | "follower" | "preCandidate" | "candidate";

/**
 * Work for the owner, in this order:
 *
 * - carry out `install`;
 * - append `entries` and `hardState` to the log and start to sync them;
 * - send `messages` and start to stream `snapshots`, without waiting for the sync;
 * - once the sync is done, call `persisted` and send `messagesAfterSync`;
 * - apply `committed`, then answer `reads`.
 *
 * An Output without `hardState` and `entries` needs no log write. Its `messagesAfterSync` may leave once all
 * earlier writes of the group are durable.
 *
 * `install` is a log write as well. Until the snapshot has replaced the group's data and log, nothing of this
 * Output or a later one may become durable, be sent after a sync or be applied.
 */
export interface Output {
  readonly install: Install | undefined;
  readonly hardState: HardState | undefined;
  readonly entries: readonly Entry[];
  readonly messages: readonly RaftMessage[];
  readonly messagesAfterSync: readonly RaftMessage[];
  /** Entries to apply, in order, each handed out once. They are durable on this node. */
  readonly committed: readonly Entry[];
  /** Confirmed read rounds. Reads of round `round` are linearizable once `index` is applied. */
  readonly reads: readonly ReadGrant[];
  /** Leadership was lost: rounds up to this one that were not granted never will be. */
  readonly lostReadsUpTo: number;
  /** Followers that need entries which the log no longer has. */
  readonly snapshots: readonly SnapshotRequest[];
}

/**
 * The snapshot announced by `snapshotReceived` replaces data and log; the next entry has index `index + 1`.
 */
export interface Install {
  readonly index: LogIndex;
  readonly term: Term;
  readonly membership: Membership;
}

/**
 * `to` needs a snapshot of the data as of `index` or later. The owner may start later, and reports
 * `snapshotDone` or `snapshotFailed`. Until then the follower gets only heartbeats. A leader that steps down
 * forgets its requests.
 */
export interface SnapshotRequest {
  readonly to: NodeId;
  readonly index: LogIndex;
}

/** A snapshot that arrived whole from a leader and could be installed. */
export interface ReceivedSnapshot {
  readonly from: NodeId;
  /** The leader's term. */
  readonly term: Term;
  /** The last entry that the snapshot includes, that entry's term, and the members as of it. */
  readonly index: LogIndex;
  readonly lastTerm: Term;
  readonly membership: Membership;
}

/**
 * Why a membership change was refused.
 *
 * - `notLeader`: this node does not lead, or is transferring leadership.
 * - `busy`: another change is in progress.
 * - `newTerm`: the leader has not committed an entry of its own term yet (thesis §4.1 and its correction).
 * - `notCaughtUp`: a new voter is not a learner yet, or its log is behind.
 * - `notHeard`: too few of the new voters respond to form a majority.
 * - `unchanged`: the members are already as requested.
 * - `invalid`: such a set of members is impossible.
 */
export type MembershipRefusal =
  | "notLeader"
  | "busy"
  | "newTerm"
  | "notCaughtUp"
  | "notHeard"
  | "unchanged"
  | "invalid";

export interface ReadGrant {
  readonly round: number;
  readonly index: LogIndex;
}

/** A snapshot of the core's volatile state, for status and routing. */
export interface RaftStatus {
  readonly role: Role;
  readonly term: Term;
  readonly leader: NodeId | undefined;
  readonly lastIndex: LogIndex;
  readonly commitIndex: LogIndex;
  readonly membership: Membership;
  /** On the leader: all other members. */
  readonly replicas: readonly {
    readonly node: NodeId;
    readonly matchIndex: LogIndex;
    /** Heard within an election timeout. */
    readonly active: boolean;
    readonly state: "probe" | "replicate" | "snapshot";
    /** Whether it is a voter; in a joint configuration, one of the new voters. */
    readonly votes: boolean;
  }[];
}

/**
 * One member of one Raft group. Pure: no clock, no I/O, no promises. Calls change the state and collect work;
 * `takeOutput` hands the work over.
 */
export interface RaftCore {
  readonly role: Role;
  readonly term: Term;
  readonly leader: NodeId | undefined;
  readonly commitIndex: LogIndex;
  readonly lastIndex: LogIndex;

  /** The latest configuration in the log. It applies whether or not it is committed. */
  readonly membership: Membership;
  /** The index from which the log proves that this node has been a member without interruption. */
  readonly memberSince: LogIndex;

  /** One tick passed. Does nothing while quiescent: the owner may stop ticking. */
  tick(): void;
  /**
   * The group is idle, and its leader sends no heartbeats until a call other than `tick` wakes it. A
   * quiescent follower can't notice that its leader died. An owner that stops ticking must watch the leader's
   * node, and call `unreachable` or `wake` within an election timeout after it was last heard.
   */
  readonly quiescent: boolean;
  /**
   * On a leader: quiesces the group if nothing is in progress and all members are up to date. Returns whether
   * it did.
   */
  quiesce(): boolean;
  /** Wakes this core and, on a follower, its leader. */
  wake(): void;
  /** On a follower with entries that may be committed: has the leader tell as soon as they are. */
  askForCommit(): void;
  /**
   * Handles a message. Messages of old terms are answered but change nothing. Requests count from any sender,
   * because this node may not know the newest members yet (thesis §4.1). Replies count from members only.
   */
  step(message: RaftMessage): void;
  /**
   * Appends one entry of commands and returns its index, or `undefined` if this node does not lead or is
   * transferring leadership. The log owns `data` from now on.
   */
  propose(data: Uint8Array): LogIndex | undefined;
  /** Whether `propose` would succeed. */
  readonly acceptsProposals: boolean;
  /**
   * The messages that prove to the group that this member is alive, for an owner that is too busy to tick and
   * to take an Output. They may be sent at once.
   */
  keepAlive(): readonly RaftMessage[];
  /**
   * Starts a change to `members`: returns the index of its entry, or why it was refused. The leader ends the
   * joint configuration by itself. A leader that is no longer a voter steps down once that is committed, and
   * has another voter campaign.
   */
  changeMembers(members: Members): LogIndex | MembershipRefusal;
  /**
   * Whether the log has all that those of earlier replicas on this node had. Until then its latest members
   * may be outdated ones.
   */
  readonly hasFormerLog: boolean;
  /**
   * On a leader: whether `node` may become or stay a voter: it is this node, or a member that responds and
   * has caught up.
   */
  mayVote(node: NodeId): boolean;
  /**
   * Joins the read round that is open since the last `takeOutput`, or opens one. Returns its number, which a
   * later Output's `reads` confirms, or `undefined` if this node does not lead. The first round waits until
   * the leader has committed an entry of its own term. Leases need `now`: the time of a clock that never
   * stops, read after the request arrived. `byLease`: a lease is enough for this read. Its round may then be
   * granted at once, even before older ones.
   */
  readIndex(now?: number, byLease?: boolean): number | undefined;
  /** Whether a lease holds at `now`, and need not be renewed yet. `readIndex` renews it. */
  hasFreshLease(now: number): boolean;
  /** Time may have passed that the clock did not show: ends the current lease. */
  endLease(): void;
  /** Everything up to `index`, whose entry has term `entryTerm`, is durable on this node. */
  persisted(index: LogIndex, entryTerm: Term): void;
  /** Campaigns now. At creation of a group, the preferred leader does. */
  campaign(): void;
  /**
   * Makes `leader` the leader of the current term without an election. Only for a new group that was split
   * off a group which `leader` leads in this term. No member of the new group can campaign in this term, so
   * the term still has one leader.
   */
  inheritLeader(leader: NodeId): void;
  /**
   * Starts a leadership transfer to the voter `to` (thesis §3.10). Proposals are refused until it succeeds or
   * an election timeout has passed.
   */
  transferLeadership(to: NodeId): void;
  /**
   * Continues the group from this replica alone, because the other voters are lost for good: this node
   * becomes the only member and leads, and all entries in its log count as committed. Not part of Raft: only
   * safe if the lost voters can never return, and if no other replica has a newer log. The entry that says so
   * gets an index after `index`.
   */
  continueAlone(index: LogIndex): void;
  /**
   * The connection to `node` broke, and appends in flight to it are lost. If `node` leads, it is probably
   * dead: the voters send pre-votes in turn instead of waiting for an election timeout. A voter that still
   * hears the leader refuses (PreVote, thesis §9.6), so a single broken link deposes no leader.
   */
  unreachable(node: NodeId): void;
  /**
   * `node` returns with another data directory, which may lack acknowledged entries. A leader probes its log
   * again.
   */
  forgetProgress(node: NodeId): void;

  /**
   * While suspended, a leader accepts no proposals, changes of members or reads. It still replicates its log,
   * and can transfer leadership. For an owner that has lost its data.
   */
  isSuspended: boolean;
  /** Hands out the entries after `index` once more. They must still be in the log. */
  redeliver(index: LogIndex): void;

  /** A leader's snapshot arrived whole. If it is needed, the next Output says to install it. */
  snapshotReceived(snapshot: ReceivedSnapshot): void;
  /** `to` has installed the snapshot that it was sent, and has everything up to `index`. */
  snapshotDone(to: NodeId, index: LogIndex): void;
  /** The snapshot could not be made or sent. It is requested again once the follower is heard. */
  snapshotFailed(to: NodeId): void;

  /** Whether `takeOutput` would return any work. */
  readonly hasOutput: boolean;
  takeOutput(): Output;
  status(): RaftStatus;
}
