import { type LogIndex, type NodeId, nextTerm, type Term } from "../../protocol/ids.ts";
import type { VoteReply, VoteRequest } from "../../protocol/peer/peer-messages.ts";
import { broken } from "../lib/assert.ts";
import { Ballot } from "./ballot.ts";
import { votersOf } from "./configuration.ts";
import { ElectionTimer } from "./election-timer.ts";
import type { RaftLog } from "./log.ts";
import type { Outbox } from "./outbox.ts";
import type { Patience } from "./patience.ts";
import { type HardState, type LogFloor, NO_FLOOR, type RaftConfig, type Role } from "./types.ts";

/**
 * When the connection to the leader breaks, the voters campaign one after another, this many ticks apart.
 * That gives each election time to finish before the next voter starts.
 */
const SUCCESSION_TICKS = 2;
/**
 * If the leader falls silent, its followers time out one after another, `electionTicks / RANKS` ticks apart.
 */
const RANKS = 5;

/**
 * Elections as one node sees them: its term, vote and role, and the transitions from follower to leader (Raft
 * §5.1, §5.2, §5.4.1). Two additions to the paper keep a partially connected node, or one that does not know
 * of its removal, from deposing leaders again and again:
 *
 * - PreVote: a node asks the others whether it could win before it raises its term (thesis §9.6).
 * - Leader protection: a node ignores candidates if it has heard from a leader within an election timeout
 *   (thesis §4.2.3).
 *
 * Only voters campaign: those of the latest configuration, or of an earlier one that may still apply. For
 * example, a leader dies after appending the entry that removes it. Its log may be the only one that is new
 * enough to win, so it must campaign after its restart, although its own vote doesn't count (§4.2.2). A node
 * also grants its vote to a candidate that it does not know as a member, because the candidate may have a
 * newer configuration (thesis §4.1).
 *
 * If an earlier replica of the group was dropped from this node, the new one keeps its term and vote. The
 * last entry of the dropped log is called the floor. A leader may have committed entries because the dropped
 * replica acknowledged them, so this node votes as if its log still reached the floor.
 */
export class Election {
  readonly #id: NodeId;
  readonly #log: RaftLog;
  readonly #outbox: Outbox;
  readonly #timer: ElectionTimer;
  readonly #patience: Patience;
  readonly #electionTicks: number;
  /** With leases, a node that hears a leader promises not to vote during the next election timeout. */
  readonly #usesLeases: boolean;
  /** If this node has deleted an earlier replica of the group: the index and term of its last log entry. */
  readonly #floor: LogFloor;
  readonly #priorityOf: (node: NodeId) => number;

  #role: Role = "follower";
  #term: Term;
  #votedFor: NodeId | undefined;
  #leader: NodeId | undefined;
  /**
   * The last leader, if the connection to it broke. It is probably dead, so it gets no place in the order in
   * which the voters campaign.
   */
  #lostLeader: NodeId | undefined;
  #lastLeader: NodeId | undefined;
  /** Ticks since any leader was heard. */
  #sinceLeader: number;
  /** Set while this node is a candidate or pre-candidate. */
  #ballot: Ballot | undefined;
  /**
   * The last pre-vote request that this node ignored because the leader seemed alive. Its sender may just
   * have been the first to notice that the leader died. So if this node loses its own connection to the
   * leader soon afterwards, it answers the request after all.
   */
  #ignoredPreVote: { readonly request: VoteRequest; ticks: number } | undefined;

  constructor(config: RaftConfig, log: RaftLog, outbox: Outbox, hardState: HardState, patience: Patience) {
    this.#patience = patience;
    this.#id = config.id;
    this.#electionTicks = config.electionTicks;
    this.#usesLeases = config.lease > 0;
    this.#floor = config.floor ?? NO_FLOOR;
    this.#priorityOf = config.priorityOf ?? (() => 0);
    // Before a restart, this node may have promised a leader not to vote during its lease. So start as if a
    // leader was heard just now. The exception is term 0, in which the node has never had a leader.
    this.#sinceLeader = hardState.term === 0 ? config.electionTicks : 0;
    this.#log = log;
    this.#outbox = outbox;
    this.#timer = new ElectionTimer(config);
    this.#term = hardState.term;
    this.#votedFor = hardState.votedFor;
  }

  get role(): Role {
    return this.#role;
  }

  get term(): Term {
    return this.#term;
  }

  get votedFor(): NodeId | undefined {
    return this.#votedFor;
  }

  /** The leader of the current term, possibly this node. */
  get leader(): NodeId | undefined {
    return this.#leader;
  }

  /** Advances the timers, and campaigns if the election timeout has passed. Not called on a leader. */
  tick(): void {
    this.#timer.tick();
    this.#sinceLeader++;
    if (this.#ignoredPreVote !== undefined && ++this.#ignoredPreVote.ticks > SUCCESSION_TICKS)
      this.#ignoredPreVote = undefined;
    if (this.#sinceLeader === this.#electionTicks && this.#leader !== undefined) {
      // Priorities may have changed since the leader's election, and two voters must not keep the same rank.
      const rank = this.#rankWithout(this.#leader);
      if (rank !== undefined) this.#timer.adjust(this.#timeoutOf(rank));
    }
    if (!this.#timer.expiredBy(this.#patience.ticks - this.#electionTicks)) return;
    if (this.#log.isVoterOfAny(this.#id)) this.campaign();
    else this.#reportToLeader();
  }

  /**
   * Wakes the leader with a heartbeat reply, when this learner has heard nothing for an election timeout. The
   * group may have become idle and stopped its heartbeats while the learner was offline.
   */
  #reportToLeader(): void {
    this.#timer.randomize();
    const { leader: to } = this;
    if (to === undefined) return;
    this.#outbox.now({ kind: "heartbeatReply", from: this.#id, to, term: this.#term, readRound: 0 });
  }

  /** Becomes a follower in `term`, and forgets who the leader is. */
  becomeFollower(term: Term): void {
    if (term > this.#term) {
      this.#term = term;
      this.#votedFor = undefined;
    }
    if (this.#role === "leader") this.#timer.randomize();
    this.#role = "follower";
    this.#ballot = undefined;
    this.#leader = undefined;
  }

  /** A message of this term's leader arrived. */
  onLeaderHeard(leader: NodeId): void {
    if (this.#role === "leader") broken(`raft: ${leader} and ${this.#id} both lead term ${this.#term}`);
    // Record the silence before this message, so that the election timeout can grow on a slow network. Skip
    // that for a new leader's first message: the silence came from the loss of the old leader.
    if (leader === this.#lastLeader) this.#patience.heardAfter(this.#sinceLeader);
    const isNew = leader !== this.#leader;
    this.#role = "follower";
    this.#ballot = undefined;
    this.#leader = leader;
    this.#lastLeader = leader;
    this.#lostLeader = undefined;
    if (isNew) this.#waitByRank(leader);
    else this.#timer.restart();
    this.#sinceLeader = 0;
  }

  /**
   * Handles a broken connection to `node`. If `node` is the leader, it is probably dead, so this node
   * shortens its election timeout. To avoid a split vote, the voters campaign one after another, the first
   * one at once.
   *
   * With leases, nothing happens, because the voters have promised to wait for a full election timeout.
   */
  onUnreachable(node: NodeId): void {
    if (node !== this.#leader || this.#role === "leader" || this.#usesLeases) return;
    this.#leader = undefined;
    this.#lostLeader = node;
    this.#scheduleCampaign();
    const request = this.#ignoredPreVote?.request;
    this.#ignoredPreVote = undefined;
    if (this.#rankWithout(node) === 0) this.campaign();
    else if (request !== undefined && request.term > this.#term) this.onVoteRequest(request);
  }

  #scheduleCampaign(): void {
    const rank = this.#rankWithout(this.#lostLeader);
    if (rank !== undefined) this.#timer.shorten(1 + SUCCESSION_TICKS * rank);
  }

  /**
   * Gives each follower of a new leader a different, fixed election timeout. If the leader falls silent, the
   * followers campaign one after another, and do not split the vote.
   *
   * The shortest timeout is slightly above `electionTicks`, because voters ignore all candidates for
   * `electionTicks` after they last heard the leader.
   */
  #waitByRank(leader: NodeId): void {
    const rank = this.#rankWithout(leader);
    if (rank === undefined) this.#timer.randomize();
    else this.#timer.restartWith(this.#timeoutOf(rank));
  }

  #timeoutOf(rank: number): number {
    const rankTicks = Math.max(1, Math.floor(this.#electionTicks / RANKS));
    return this.#electionTicks + (rankTicks >> 1) + rankTicks * rank;
  }

  /**
   * Returns this node's place in the order in which the voters campaign, starting at 0. The order leaves out
   * `leader`. Higher priorities come first, and equal ones rotate with each term. Returns `undefined` if
   * this node is `leader` or is no voter.
   */
  #rankWithout(leader: NodeId | undefined): number | undefined {
    const voters = votersOf(this.#log.membership.configuration).filter((voter) => voter !== leader);
    const own = this.#priorityOf(this.#id);
    const higher = voters.filter((voter) => this.#priorityOf(voter) > own);
    const equal = voters.filter((voter) => this.#priorityOf(voter) === own);
    const at = equal.indexOf(this.#id);
    return at < 0 ? undefined : higher.length + ((at + this.#term) % equal.length);
  }

  /**
   * Sends pre-votes, or becomes leader at once if it is the only voter. Does nothing on a node that may not
   * campaign.
   */
  campaign(): void {
    if (this.#role === "leader" || !this.#isPromotable() || this.#mustHonourLease()) return;
    if (this.#isSingleVoter()) this.becomeCandidate(false);
    else this.#becomePreCandidate();
  }

  /**
   * Starts a pre-vote: asks the other voters whether they would vote for this node. The term is raised only
   * after a majority has agreed. So a partitioned node cannot return with a higher term and depose a working
   * leader.
   */
  #becomePreCandidate(): void {
    this.#timer.randomize();
    this.#role = "preCandidate";
    this.#leader = undefined;
    this.#ballot = new Ballot(this.#log.membership.configuration, this.#id);
    this.#requestVotes(true, false);
  }

  /**
   * Campaigns in the next term. `transfer` is true if the leader has asked this node to take over (thesis
   * §3.10).
   */
  becomeCandidate(transfer: boolean): void {
    if (!this.#isPromotable()) return;
    this.#timer.randomize();
    this.#role = "candidate";
    this.#leader = undefined;
    this.#term = nextTerm(this.#term);
    this.#votedFor = this.#id;
    // Counting this node's own vote before it is on disk is safe, because the vote requests are sent only
    // after the next sync. A sole voter needs no requests and wins at once, but commits nothing and serves no
    // reads before that sync.
    this.#ballot = new Ballot(this.#log.membership.configuration, this.#id);
    if (this.#ballot.result === "won") this.#becomeLeader();
    else this.#requestVotes(false, transfer);
  }

  #requestVotes(preVote: boolean, transfer: boolean): void {
    for (const to of votersOf(this.#log.membership.configuration)) {
      if (to === this.#id) continue;
      const request: VoteRequest = {
        kind: "vote",
        from: this.#id,
        to,
        term: preVote ? nextTerm(this.#term) : this.#term,
        preVote,
        lastIndex: this.#log.lastIndex,
        lastTerm: this.#log.lastTerm,
        transfer,
      };
      // A pre-vote changes no durable state, so it need not wait for the disk.
      if (preVote) this.#outbox.now(request);
      else this.#outbox.afterSync(request);
    }
  }

  /** Adopts `leader` without an election. A group that was just split off keeps the leader of its parent. */
  inheritLeader(leader: NodeId): void {
    if (leader === this.#id) this.#becomeLeader();
    else this.onLeaderHeard(leader);
  }

  #becomeLeader(): void {
    this.#role = "leader";
    this.#ballot = undefined;
    this.#leader = this.#id;
    this.#lostLeader = undefined;
  }

  /** Handles a vote request of this term or a later one. */
  onVoteRequest(request: VoteRequest): void {
    // A leader that campaigns has stepped down or restarted, so the pauses of its node excuse it no longer.
    if (request.from === this.#leader && request.term > this.#term) this.#leader = undefined;
    // Ignore candidates while the leader seems alive. Otherwise one node with a broken link could depose a
    // working leader.
    const mustIgnore = request.term > this.#term ? this.#mustProtectLeader() : this.#mustHonourLease();
    if (mustIgnore && request.preVote) this.#ignoredPreVote = { request, ticks: 0 };
    if (mustIgnore && !request.transfer) return;
    if (request.term > this.#term && !request.preVote) this.becomeFollower(request.term);
    // A node has one vote per term, and `free` says whether this candidate can still get that vote. If the
    // request's term is still higher here, the request is a pre-vote for a future term, in which this node
    // has not voted.
    const free =
      request.term > this.#term ||
      this.#votedFor === request.from ||
      (this.#votedFor === undefined && this.#leader === undefined);
    const granted = free && this.#isAcceptable(request);
    if (granted && !request.preVote) {
      this.#votedFor = request.from;
      this.#timer.restart();
    } else if (granted) this.#timer.postpone(2 * SUCCESSION_TICKS);
    this.answer(request, granted);
    // Two voters that grant each other's pre-votes would split the vote, so one of them lets the other go
    // first.
    if (granted && request.preVote && this.#yieldsTo(request.from)) {
      if (this.#role === "preCandidate") this.becomeFollower(this.#term);
      else this.#timer.holdFor(this.#electionTicks >> 1);
    }
    if (request.preVote && free && !granted && this.#isOnlyAlternativeTo(request.from)) this.campaign();
  }

  #yieldsTo(rival: NodeId): boolean {
    const lead = this.#priorityOf(rival) - this.#priorityOf(this.#id);
    return lead === 0 ? rival < this.#id : lead > 0;
  }

  /**
   * Whether the only voters are this node, `candidate` and the unreachable leader. If so, and the log of
   * `candidate` is outdated, only this node can win the election, and should campaign at once.
   */
  #isOnlyAlternativeTo(candidate: NodeId): boolean {
    if (this.#role !== "follower" || this.#lostLeader === undefined) return false;
    const known = [this.#id, candidate, this.#lostLeader];
    return votersOf(this.#log.membership.configuration).every((voter) => known.includes(voter));
  }

  /**
   * Whether the candidate's log has every entry that this node may have helped to commit (Raft §5.4.1). That
   * includes entries that an earlier, deleted replica on this node acknowledged (`#floor`).
   *
   * A new replica that knows no voters yet refuses every candidate. Its vote cannot be needed, because a node
   * becomes a voter only after it has received a configuration.
   */
  #isAcceptable({ lastIndex, lastTerm }: VoteRequest): boolean {
    const { membership } = this.#log;
    return (
      membership.configuration.voters.length > 0 &&
      this.#log.isUpToDate(lastIndex, lastTerm) &&
      this.#reachesFloor(lastIndex, lastTerm)
    );
  }

  /**
   * Whether the log is at least as up to date as the log of any earlier replica of this group that this node
   * has deleted. Always `true` if there was no earlier replica.
   */
  get hasFormerLog(): boolean {
    return this.#reachesFloor(this.#log.lastIndex, this.#log.lastTerm);
  }

  #reachesFloor(lastIndex: LogIndex, lastTerm: Term): boolean {
    const { index, term } = this.#floor;
    return lastTerm > term || (lastTerm === term && lastIndex >= index);
  }

  /**
   * Answers a vote request. The reply is sent only once the vote is on disk. Otherwise this node could forget
   * the vote in a crash, and vote again in the same term.
   */
  answer(request: VoteRequest, granted: boolean): void {
    this.#outbox.afterSync({
      kind: "voteReply",
      from: this.#id,
      to: request.from,
      // A granted pre-vote carries the term that was asked about. All other replies carry this node's term.
      term: granted ? request.term : this.#term,
      preVote: request.preVote,
      granted,
    });
  }

  onVoteReply(reply: VoteReply): void {
    const awaited = reply.preVote ? "preCandidate" : "candidate";
    if (this.#role !== awaited || this.#ballot === undefined) return;
    // A pre-vote granted for an earlier term doesn't count.
    if (reply.preVote && reply.granted && reply.term !== this.#term + 1) return;
    this.#ballot.record(reply.from, reply.granted);
    const result = this.#ballot.result;
    if (result === "lost") {
      this.becomeFollower(this.#term);
      // The vote may have been split. Retry after a delay that differs for each voter, which finds a winner
      // sooner than random timeouts do.
      if (!reply.preVote && !this.#usesLeases) this.#scheduleCampaign();
    }
    if (result !== "won") return;
    if (reply.preVote) this.becomeCandidate(false);
    else this.#becomeLeader();
  }

  /**
   * Whether this node must ignore candidates. It must if it leads, if it has heard the leader so recently
   * that the leader is probably alive (thesis §4.2.3), or if a leader may still hold a lease.
   */
  #mustProtectLeader(): boolean {
    if (this.#role === "leader") return true;
    return (
      this.#mustHonourLease() || (this.#leader !== undefined && this.#sinceLeader < this.#patience.ticks)
    );
  }

  /**
   * Whether a leader may still hold a lease. Until the lease ends, this node must not vote, not even for
   * itself.
   */
  #mustHonourLease(): boolean {
    return this.#usesLeases && this.#sinceLeader < this.#electionTicks;
  }

  /**
   * Whether this node may campaign. The node must be a voter in the last committed configuration or a later
   * one. If an earlier replica of the group was deleted here, the new log must also have caught up with the
   * deleted log.
   */
  #isPromotable(): boolean {
    return this.#log.isVoterOfAny(this.#id) && this.hasFormerLog;
  }

  #isSingleVoter(): boolean {
    return new Ballot(this.#log.membership.configuration, this.#id).result === "won";
  }
}
