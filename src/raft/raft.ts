/**
 * The Raft core: one member of one group, as a pure state machine. "Raft §" cites the extended paper (Ongaro
 * and Ousterhout, 2014), "thesis §" cites Ongaro's thesis.
 *
 * Ticks, messages and proposals go in. An `Output` comes out, which says what to write, send, apply and
 * answer, and in which order (`types.ts`). The core has no clock, disk or network, and its randomness is a
 * parameter: the same calls always give the same Outputs. The code that makes these calls and carries out the
 * Outputs is called the core's owner. In a node, that is `src/replica/replica.ts`.
 *
 * For example, `propose` on a leader makes the next Output hold the entry to write, and an append for each
 * follower. The owner reports its sync, and passes in a follower's reply. Two of three members now have the
 * entry, so the Output after that holds it as committed.
 *
 * - Elections (`election.ts`; Raft §5.2, §5.4.1) use PreVote, and voters ignore candidates while they hear a
 *   leader (thesis §9.6, §4.2.3).
 * - Replication (`leadership.ts`, `progress.ts`, `log.ts`; Raft §5.3) pipelines appends. The leader writes
 *   its own log while its followers write theirs (thesis §10.2.1).
 * - Members change by joint consensus, and join as learners (`configuration.ts`; thesis §4.2.1, §4.3).
 * - Reads are linearizable by ReadIndex, or under a lease where leases are on (`reads.ts`, `lease.ts`; thesis
 *   §6.4).
 * - An idle group quiesces: its leader stops sending heartbeats
 *   (`docs/internals/decisions/raft.md#idle-groups`).
 *
 * What it does not do:
 *
 * - It never sees the bytes of a snapshot. The leader's core says which follower needs one
 *   (`Output.snapshots`), the owners stream it, and the follower's core decides whether it replaces the log
 *   (`Output.install`).
 * - It does not watch nodes. The owner reports broken connections (`unreachable`), also for quiescent groups.
 * - It does not recognise repeated commands (thesis §6.3): the state machine does.
 *
 * This file dispatches each call, implements the follower's side of replication and assembles the Output.
 */

import {
  INDEX_ZERO,
  type LogIndex,
  type NodeId,
  nextTerm,
  TERM_ZERO,
  type Term,
} from "../../protocol/ids.ts";
import { encodeConfiguration } from "../../protocol/peer/configuration-codec.ts";
import type {
  AppendRequest,
  Heartbeat,
  HeartbeatReply,
  RaftMessage,
  VoteRequest,
} from "../../protocol/peer/peer-messages.ts";
import { assert, unreachable } from "../lib/assert.ts";
import { isMember, type Members, type Membership } from "./configuration.ts";
import { Election } from "./election.ts";
import { Leadership } from "./leadership.ts";
import { RaftLog } from "./log.ts";
import { NOTHING, Outbox } from "./outbox.ts";
import { Patience } from "./patience.ts";
import { ReadRounds } from "./reads.ts";
import type {
  HardState,
  LogReader,
  MembershipRefusal,
  Output,
  RaftConfig,
  RaftCore,
  RaftStatus,
  ReceivedSnapshot,
  Role,
} from "./types.ts";

/**
 * About how many bytes of committed entries one Output hands out. The rest waits for the next (`hasOutput`
 * stays true).
 */
const COMMITTED_BYTES_MAX = 16 * 1024 * 1024;
/**
 * When new entries are written, the commit index is saved too if it has advanced by at least this many
 * entries. Raft does not require saving it, but a restarted node can then apply its log before it hears from
 * a leader.
 */
const COMMIT_LAG_MAX = 1024;
const NO_DATA = new Uint8Array(0);

/**
 * Creates a Raft core as a follower, from the `log` and `hardState` on disk. A new replica passes term 0, no
 * vote and commit 0. Entries up to `applied` are not handed out to be applied again.
 */
export function createRaft(
  config: RaftConfig,
  log: LogReader,
  hardState: HardState,
  applied: LogIndex = INDEX_ZERO,
): RaftCore {
  return new Raft(config, log, hardState, applied);
}

class Raft implements RaftCore {
  isSuspended = false;
  readonly #config: RaftConfig;
  readonly #log: RaftLog;
  readonly #election: Election;
  readonly #patience: Patience;
  readonly #reads = new ReadRounds();
  readonly #outbox = new Outbox();
  /** Set while this node leads. */
  #leadership: Leadership | undefined;
  #quiescent = false;
  /** The term, vote and commit index that were last handed out to be written to disk. */
  #written: HardState;
  /**
   * True while leases are on and this node has not yet stored any term on disk. After a crash, the node would
   * not know that the group has had a leader, and might vote during that leader's lease. So replies to
   * heartbeats, which renew the lease, wait until the term is synced.
   */
  #mayForgetTerms: boolean;

  constructor(config: RaftConfig, log: LogReader, hardState: HardState, applied: LogIndex) {
    assert(config.lease >= 0, `raft: the lease must not be negative, but is ${config.lease}`);
    assert(
      config.heartbeatTicks >= 1 && config.electionTicks > config.heartbeatTicks,
      `raft: the election timeout (${config.electionTicks} ticks) must exceed the heartbeat interval (${config.heartbeatTicks})`,
    );
    assert(
      config.appendBytesMax > 0 && config.inflightAppendsMax > 0 && config.inflightBytesMax > 0,
      "raft: limits on appends must be positive",
    );
    this.#config = config;
    this.#log = new RaftLog(log, config.membership, hardState.commit, applied);
    this.#patience = new Patience(config.electionTicks);
    this.#election = new Election(config, this.#log, this.#outbox, hardState, this.#patience);
    this.#written = hardState;
    this.#mayForgetTerms = config.lease > 0 && hardState.term === 0;
    assert(
      this.#log.lastTerm <= hardState.term,
      `raft: the log ends in term ${this.#log.lastTerm}, but the current term is ${hardState.term}`,
    );
  }

  get role(): Role {
    return this.#election.role;
  }

  get term(): Term {
    return this.#election.term;
  }

  get leader(): NodeId | undefined {
    return this.#election.leader;
  }

  get commitIndex(): LogIndex {
    return this.#log.commit;
  }

  get lastIndex(): LogIndex {
    return this.#log.lastIndex;
  }

  get membership(): Membership {
    return this.#log.membership;
  }

  get memberSince(): LogIndex {
    return this.#log.memberSince(this.#config.id);
  }

  get quiescent(): boolean {
    return this.#quiescent;
  }

  quiesce(): boolean {
    if (this.#quiescent) return true;
    if (this.#leadership?.canQuiesce !== true || this.hasOutput) return false;
    this.#leadership.sendQuiesce(this.#outbox);
    this.#quiescent = true;
    return true;
  }

  wake(): void {
    if (!this.#quiescent) return;
    this.#wakeSelf();
    this.#replyToLeader();
  }

  askForCommit(): void {
    if (this.#log.commit < this.#log.lastIndex) this.#replyToLeader();
  }

  /**
   * Sends the leader an unsolicited heartbeat reply, which has two uses:
   *
   * - It wakes a quiescent leader, and shows that this follower is alive.
   * - It asks the leader to send the next commit index at once, so that stale reads here see new writes
   *   sooner.
   */
  #replyToLeader(outbox: Outbox = this.#outbox): void {
    const { leader } = this;
    const { id } = this.#config;
    if (leader === undefined || leader === id) return;
    outbox.now({ kind: "heartbeatReply", from: id, to: leader, term: this.term, readRound: 0 });
  }

  #wakeSelf(): void {
    if (!this.#quiescent) return;
    this.#quiescent = false;
    this.#patience.reset();
    this.#leadership?.woke();
  }

  tick(): void {
    if (this.#quiescent) return;
    this.#patience.tick();
    if (this.#leadership === undefined) {
      const { leader } = this;
      if (leader === undefined || !this.#config.isExcused?.(leader, "leader")) this.#election.tick();
    } else {
      this.#leadership.tick();
      if (this.#leadership.lostQuorum) {
        this.#leadership.transferUnheard(this.#outbox);
        this.#election.becomeFollower(this.term);
      }
    }
    this.#updateRole();
  }

  step(message: RaftMessage): void {
    if (message.to !== this.#config.id || message.from === this.#config.id) return;
    if (isAnswer(message) && !isMember(this.membership.configuration, message.from)) return;
    this.#wakeSelf();
    // A message with a newer term normally makes this node adopt that term (Raft §5.1). Vote requests are
    // handled separately, because a pre-vote or an ignored request must leave the term unchanged.
    if (message.term < this.term) this.#answerOld(message);
    else if (message.kind === "vote") this.#election.onVoteRequest(message);
    else if (message.kind === "voteReply" && message.preVote && message.granted) {
      // A granted pre-vote carries the term in which this node would campaign. That term may never begin, so
      // this node does not adopt it.
      this.#election.onVoteReply(message);
    } else {
      if (message.term > this.term) this.#election.becomeFollower(message.term);
      this.#updateRole();
      this.#stepInTerm(message);
    }
    this.#updateRole();
  }

  get hasFormerLog(): boolean {
    return this.#election.hasFormerLog;
  }

  #stepInTerm(message: Exclude<RaftMessage, VoteRequest>): void {
    switch (message.kind) {
      case "voteReply":
        this.#election.onVoteReply(message);
        break;
      case "append":
        this.#election.onLeaderHeard(message.from);
        this.#onAppend(message);
        break;
      case "heartbeat":
        this.#election.onLeaderHeard(message.from);
        this.#onHeartbeat(message);
        break;
      case "appendReply":
        this.#leadership?.onAppendReply(message);
        break;
      case "heartbeatReply":
        this.#leadership?.onHeartbeatReply(message);
        break;
      case "timeoutNow":
        if (this.leader === message.from) this.#election.becomeCandidate(true);
        break;
      default:
        unreachable(message, "raft step");
    }
  }

  get acceptsProposals(): boolean {
    return this.#leadership?.isTransferring === false && !this.isSuspended;
  }

  keepAlive(): readonly RaftMessage[] {
    if (this.#quiescent) return NOTHING;
    const outbox = new Outbox();
    if (this.#leadership === undefined) this.#replyToLeader(outbox);
    else this.#leadership.keepAlive(outbox);
    return outbox.takeNow();
  }

  propose(data: Uint8Array): LogIndex | undefined {
    if (!this.acceptsProposals) return undefined;
    this.#wakeSelf();
    return this.#leadership!.propose(data);
  }

  changeMembers(members: Members): LogIndex | MembershipRefusal {
    if (!this.acceptsProposals) return "notLeader";
    this.#wakeSelf();
    return this.#leadership!.changeMembers(members);
  }

  mayVote(node: NodeId): boolean {
    return this.#leadership !== undefined && (node === this.#config.id || this.#leadership.isCaughtUp(node));
  }

  readIndex(now = 0, byLease = false): number | undefined {
    if (this.#leadership === undefined || this.isSuspended) return undefined;
    const round = this.#leadership.readIndex(now, byLease);
    // Wake an idle group only if the followers must confirm the read. A read under a lease needs no messages.
    if (this.#leadership.hasOpenRead) this.#wakeSelf();
    return round;
  }

  hasFreshLease(now: number): boolean {
    return this.#leadership?.hasFreshLease(now) === true;
  }

  endLease(): void {
    this.#leadership?.endLease();
  }

  persisted(index: LogIndex, entryTerm: Term): void {
    this.#log.persistedTo(index, entryTerm);
    this.#mayForgetTerms = false;
    this.#leadership?.advanceCommit();
    this.#updateRole();
  }

  campaign(): void {
    this.#wakeSelf();
    this.#election.campaign();
    this.#updateRole();
  }

  inheritLeader(leader: NodeId): void {
    this.#election.inheritLeader(leader);
    this.#updateRole();
  }

  continueAlone(index: LogIndex): void {
    this.#wakeSelf();
    // Start a new term for the no-op entries below. The lost leader may have written different entries at the
    // same indexes, and two different entries must never have the same index and term.
    this.#election.becomeFollower(nextTerm(this.term));
    this.#updateRole();
    while (this.#log.lastIndex < index) this.#log.append(this.term, "noop", NO_DATA);
    const alone = { voters: [this.#config.id], outgoing: [], learners: [] };
    this.#log.append(this.term, "config", encodeConfiguration(alone));
    this.#election.becomeCandidate(false);
    this.#updateRole();
  }

  transferLeadership(to: NodeId): void {
    if (this.#leadership === undefined) return;
    this.#wakeSelf();
    this.#leadership.transferTo(to);
  }

  unreachable(node: NodeId): void {
    // Wake a quiescent group. On a follower, `wake` also wakes the leader; otherwise the follower would get
    // no heartbeats, time out, and replace a healthy leader.
    this.wake();
    this.#leadership?.onUnreachable(node);
    this.#election.onUnreachable(node);
    this.#updateRole();
  }

  forgetProgress(node: NodeId): void {
    if (this.#leadership === undefined) return;
    this.wake();
    this.#leadership.forgetProgress(node);
  }

  redeliver(index: LogIndex): void {
    this.#log.redeliver(index);
  }

  snapshotReceived(snapshot: ReceivedSnapshot): void {
    const { from, term, index, lastTerm } = snapshot;
    this.#wakeSelf();
    if (term < this.term) {
      this.#answerAppend(from, false, index, INDEX_ZERO);
      return;
    }
    if (term > this.term) this.#election.becomeFollower(term);
    this.#updateRole();
    this.#election.onLeaderHeard(from);
    // If this log already holds the snapshot's last entry, it also holds all earlier entries. Committing them
    // is then enough, and the snapshot is not installed (Raft §7).
    if (index > this.#log.commit && this.#log.term(index) !== lastTerm) this.#log.install(snapshot);
    else this.#log.commitTo(index);
    this.#answerAppend(from, true, index, index);
  }

  snapshotDone(to: NodeId, index: LogIndex): void {
    this.#leadership?.onSnapshotDone(to, index);
  }

  snapshotFailed(to: NodeId): void {
    this.#leadership?.onSnapshotFailed(to);
  }

  get hasOutput(): boolean {
    return (
      this.#log.hasTail ||
      this.#log.hasInstall ||
      this.#log.hasCommitted ||
      !this.#outbox.empty ||
      this.#reads.hasOutput ||
      this.#voteIsNew() ||
      this.#leadership?.hasMessages === true
    );
  }

  takeOutput(): Output {
    // Build the leader's appends first, while the new entries are still in memory. `takeTail` removes them.
    this.#leadership?.fill(this.#outbox);
    const hardState = this.#takeHardState();
    const committed = this.#log.takeCommitted(COMMITTED_BYTES_MAX);
    const entries = this.#log.takeTail();
    return {
      install: this.#log.takeInstall(),
      hardState,
      entries,
      messages: this.#outbox.takeNow(),
      messagesAfterSync: this.#outbox.takeAfterSync(),
      committed,
      reads: this.#reads.takeGranted(),
      lostReadsUpTo: this.#reads.takeLostUpTo(),
      snapshots: this.#leadership?.takeSnapshots() ?? NOTHING,
    };
  }

  status(): RaftStatus {
    const leadership = this.#leadership;
    return {
      role: this.role,
      term: this.term,
      leader: this.leader,
      lastIndex: this.#log.lastIndex,
      commitIndex: this.#log.commit,
      membership: this.membership,
      replicas:
        leadership === undefined
          ? []
          : leadership.followers.map((follower) => ({
              node: follower.node,
              matchIndex: follower.match,
              active: leadership.isActive(follower),
              state: follower.state,
              votes: this.membership.configuration.voters.includes(follower.node),
            })),
    };
  }

  /**
   * Creates or drops `#leadership` to match this node's role. A leader that has been removed from the voters
   * steps down first.
   */
  #updateRole(): void {
    if (this.#leadership?.isRemoved === true && this.#election.role === "leader") {
      this.#leadership.transferAfterRemoval(this.#outbox);
      this.#election.becomeFollower(this.term);
    }
    const leads = this.#election.role === "leader";
    if (leads === (this.#leadership !== undefined)) return;
    if (leads) {
      this.#leadership = new Leadership(this.#config, this.term, this.#log, this.#reads, this.#patience);
    } else {
      this.#leadership = undefined;
      this.#reads.lose();
    }
  }

  #onAppend(request: AppendRequest): void {
    const matched = this.#log.accept(request);
    if (matched === undefined) this.#reject(request);
    else this.#answerAppend(request.from, true, matched, matched);
  }

  /**
   * Rejects an append, with a hint that names the last entry that may match the leader's log. So the leader
   * need not go back one entry at a time.
   */
  #reject(request: AppendRequest): void {
    const hintIndex = this.#log.lastWithTermUpTo(request.prevIndex, request.prevTerm);
    this.#answerAppend(request.from, false, request.prevIndex, hintIndex);
  }

  /** Replies to an append once the log is synced, because the leader counts the reply toward a commit. */
  #answerAppend(to: NodeId, accepted: boolean, index: LogIndex, hintIndex: LogIndex): void {
    this.#outbox.afterSync({
      kind: "appendReply",
      from: this.#config.id,
      to,
      term: this.term,
      accepted,
      index,
      hintIndex,
      hintTerm: this.#log.term(hintIndex) ?? TERM_ZERO,
    });
  }

  #onHeartbeat(heartbeat: Heartbeat): void {
    if (heartbeat.commit > this.#log.lastIndex && heartbeat.commit <= (this.#config.floor?.index ?? 0)) {
      // The leader's commit index lies beyond this node's log. This node once acknowledged those entries, but
      // lost them when its earlier replica of the group was deleted. Reject, so that the leader resends them.
      this.#answerAppend(heartbeat.from, false, heartbeat.commit, this.#log.lastIndex);
      return;
    }
    this.#log.commitTo(heartbeat.commit);
    // If the leader asks to quiesce and this node is up to date, do not reply: a reply would wake the leader.
    if (heartbeat.quiesce && this.#log.lastIndex === heartbeat.commit) this.#quiescent = true;
    else this.#answerHeartbeat(heartbeat, heartbeat.readRound);
  }

  /**
   * Replies to a heartbeat, normally without waiting for the disk. The reply only confirms that this node
   * knows no newer term, and a crash cannot make that untrue.
   *
   * With leases, the reply also promises that this node will not vote for one election timeout. After a
   * restart, the node honors that promise only if it finds a term on its disk. So if no term is stored yet,
   * the reply waits for the sync.
   */
  #answerHeartbeat(heartbeat: Heartbeat, readRound: number): void {
    const reply: HeartbeatReply = {
      kind: "heartbeatReply",
      from: this.#config.id,
      to: heartbeat.from,
      term: this.term,
      readRound,
    };
    if (this.#mayForgetTerms) this.#outbox.afterSync(reply);
    else this.#outbox.now(reply);
  }

  /**
   * Answers a request from an older term with the current term, so that its sender steps down or stops
   * campaigning.
   */
  #answerOld(message: RaftMessage): void {
    if (message.kind === "append") this.#reject(message);
    else if (message.kind === "heartbeat") this.#answerHeartbeat(message, 0);
    else if (message.kind === "vote") this.#election.answer(message, false);
  }

  /**
   * Whether the term or the vote must be written. A node that forgot them in a crash could vote twice in one
   * term.
   */
  #voteIsNew(): boolean {
    return this.term !== this.#written.term || this.#election.votedFor !== this.#written.votedFor;
  }

  #takeHardState(): HardState | undefined {
    const commit = this.#log.commit;
    const lags = this.#log.hasTail && commit - this.#written.commit >= COMMIT_LAG_MAX;
    if (!lags && !this.#voteIsNew()) return undefined;
    this.#written = { term: this.term, votedFor: this.#election.votedFor, commit };
    return this.#written;
  }
}

function isAnswer({ kind }: RaftMessage): boolean {
  return kind === "voteReply" || kind === "appendReply" || kind === "heartbeatReply";
}
