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
 * When the connection to the leader breaks, the voters campaign this many ticks apart, which is long enough
 * for one election.
 */
const SUCCESSION_TICKS = 2;
/**
 * If the leader falls silent, its followers campaign one after another, `electionTicks / RANKS` ticks apart.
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
  /**
   * Whether leases are on. If so, this node must not vote for an election timeout after it has heard a leader
   * (`lease.ts`).
   */
  readonly #usesLeases: boolean;
  /** The last log entry of an earlier replica of this group that was dropped from this node. */
  readonly #floor: LogFloor;

  #role: Role = "follower";
  #term: Term;
  #votedFor: NodeId | undefined;
  #leader: NodeId | undefined;
  /**
   * The last leader, if the connection to it broke. It is left out of the order in which the voters campaign.
   */
  #lostLeader: NodeId | undefined;
  /** The last leader that was heard. */
  #lastLeader: NodeId | undefined;
  /** Ticks since any leader was heard. */
  #sinceLeader: number;
  /** Set while this node is a candidate or pre-candidate. */
  #ballot: Ballot | undefined;
  /**
   * A recent pre-vote request that this node ignored because the leader seemed alive. The sender may just
   * have noticed the leader's death first, so `onUnreachable` answers the request if this node loses the
   * leader too.
   */
  #ignoredPreVote: { readonly request: VoteRequest; ticks: number } | undefined;

  constructor(config: RaftConfig, log: RaftLog, outbox: Outbox, hardState: HardState, patience: Patience) {
    this.#patience = patience;
    this.#id = config.id;
    this.#electionTicks = config.electionTicks;
    this.#usesLeases = config.lease > 0;
    this.#floor = config.floor ?? NO_FLOOR;
    // A restarted node may have heard a leader just before its crash, so it assumes that it did. A node in
    // term 0 has never had a leader.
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
    if (!this.#timer.expiredBy(this.#patience.ticks - this.#electionTicks)) return;
    if (this.#log.isVoterOfAny(this.#id)) this.campaign();
    else this.#reportToLeader();
  }

  /**
   * Sends an unsolicited heartbeat reply from a learner that has not heard its leader for an election
   * timeout. The group may have quiesced (stopped its heartbeats) while the learner was away, and the reply
   * wakes the leader. A voter does not need this, because its pre-vote has the same effect.
   */
  #reportToLeader(): void {
    this.#timer.randomize();
    const { leader: to } = this;
    if (to === undefined) return;
    this.#outbox.now({ kind: "heartbeatReply", from: this.#id, to, term: this.#term, readRound: 0 });
  }

  /** Becomes or stays a follower in `term`; the leader is unknown. */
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
    // Tell `Patience` how late this message is, but only if the leader is the same. Silence before a new
    // leader's first message means that the old leader was lost, not that the network is slow.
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
   * Handles a broken connection to `node`. If `node` is the leader, it is probably dead, so this node stops
   * ignoring candidates. The voters campaign one after another, the first at once, so that they do not split
   * the vote. The order rotates with the term. With leases, this method does nothing, because every voter
   * must wait for its full election timeout.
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
   * Sets this follower's election timeout so that the followers campaign one after another if the new leader
   * falls silent. With the random timeouts of the paper, the first campaign would start later, and two
   * candidates might split the vote. The first follower waits a little longer than an election timeout: the
   * other followers may have heard the leader slightly later, and would still ignore candidates.
   */
  #waitByRank(leader: NodeId): void {
    const rank = this.#rankWithout(leader);
    const rankTicks = Math.max(1, Math.floor(this.#electionTicks / RANKS));
    if (rank === undefined) this.#timer.randomize();
    else this.#timer.restartWith(this.#electionTicks + (rankTicks >> 1) + rankTicks * rank);
  }

  /**
   * Returns this node's place (from 0) in the order in which the voters other than `leader` campaign, or
   * `undefined` if it is not one of them. The order rotates with the term.
   */
  #rankWithout(leader: NodeId | undefined): number | undefined {
    const voters = votersOf(this.#log.membership.configuration).filter((voter) => voter !== leader);
    const at = voters.indexOf(this.#id);
    return at < 0 ? undefined : (at + this.#term) % voters.length;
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
   * Asks the other voters whether they would vote for this node, which raises its term only if a majority
   * would. So a node that was partitioned can't return with a higher term and depose a working leader.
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
    // The candidate's own vote counts from the start, although it is not durable yet. With other voters that
    // is safe, because the vote requests leave only after the sync. A single voter wins at once, but its
    // commits and reads wait for the log write that contains the vote.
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

  /** See `RaftCore`. */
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
    // Ignore the candidate while the leader seems alive, so that a node that cannot hear the leader does not
    // depose it. No refusal is sent: it would carry this node's term, which may be lower than the
    // candidate's.
    const mustIgnore = request.term > this.#term ? this.#mustProtectLeader() : this.#mustHonourLease();
    if (mustIgnore && request.preVote) this.#ignoredPreVote = { request, ticks: 0 };
    if (mustIgnore && !request.transfer) return;
    if (request.term > this.#term && !request.preVote) this.becomeFollower(request.term);
    // This node is free to vote if it has not chosen another node in the request's term. Only a pre-vote can
    // still have a higher term here, and this node has not voted in that future term.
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
    if (request.preVote && free && !granted && this.#isOnlyAlternativeTo(request.from)) this.campaign();
  }

  /**
   * Whether the only voters are the lost leader, `candidate` and this node. If this node then refuses the
   * candidate, only this node can win, so it may campaign at once.
   */
  #isOnlyAlternativeTo(candidate: NodeId): boolean {
    if (this.#role !== "follower" || this.#lostLeader === undefined) return false;
    const known = [this.#id, candidate, this.#lostLeader];
    return votersOf(this.#log.membership.configuration).every((voter) => known.includes(voter));
  }

  /**
   * Whether the candidate's log has every entry that this node may have helped to commit (Raft §5.4.1). That
   * includes the entries of an earlier, dropped replica on this node (`#floor`). A replica without any
   * configuration accepts no candidate. It cannot be a voter yet, because a node is promoted only after its
   * own log names it as a member.
   */
  #isAcceptable({ lastIndex, lastTerm }: VoteRequest): boolean {
    const { membership } = this.#log;
    return (
      membership.configuration.voters.length > 0 &&
      this.#log.isUpToDate(lastIndex, lastTerm) &&
      this.#reachesFloor(lastIndex, lastTerm)
    );
  }

  /** See `RaftCore`. */
  get hasFormerLog(): boolean {
    return this.#reachesFloor(this.#log.lastIndex, this.#log.lastTerm);
  }

  #reachesFloor(lastIndex: LogIndex, lastTerm: Term): boolean {
    const { index, term } = this.#floor;
    return lastTerm > term || (lastTerm === term && lastIndex >= index);
  }

  /**
   * Answers a vote request. The reply waits until the vote is durable, or a crash could make this node vote
   * twice in one term.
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

  /**
   * Handles a reply to this node's vote request, or to its pre-vote. A granted pre-vote carries the next
   * term.
   */
  onVoteReply(reply: VoteReply): void {
    const awaited = reply.preVote ? "preCandidate" : "candidate";
    if (this.#role !== awaited || this.#ballot === undefined) return;
    // A pre-vote granted for an earlier term doesn't count.
    if (reply.preVote && reply.granted && reply.term !== this.#term + 1) return;
    this.#ballot.record(reply.from, reply.granted);
    const result = this.#ballot.result;
    if (result === "lost") {
      this.becomeFollower(this.#term);
      // Another candidate ran in this term, and may have lost too. Retry in the voters' fixed order, which
      // avoids a second split vote sooner than random timeouts do.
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
   * Whether this node may campaign. It must be a voter, now or after a rollback of uncommitted changes. Its
   * log must also be at least as new as that of any earlier replica on this node.
   */
  #isPromotable(): boolean {
    return this.#log.isVoterOfAny(this.#id) && this.hasFormerLog;
  }

  #isSingleVoter(): boolean {
    return new Ballot(this.#log.membership.configuration, this.#id).result === "won";
  }
}
