import { indexPlus, type LogIndex, logIndex, type NodeId, type Term } from "../../protocol/ids.ts";
import { encodeConfiguration } from "../../protocol/peer/configuration-codec.ts";
import type { AppendReply, Configuration, Entry, HeartbeatReply } from "../../protocol/peer/peer-messages.ts";
import {
  faultOf,
  isJoint,
  isVoter,
  type Members,
  membersOf,
  nextConfiguration,
  sameNodes,
  withoutOutgoing,
} from "./configuration.ts";
import { Lease } from "./lease.ts";
import type { RaftLog } from "./log.ts";
import { NOTHING, type Outbox } from "./outbox.ts";
import type { Patience } from "./patience.ts";
import { Progress } from "./progress.ts";
import { majority, reachedByMajority } from "./quorum.ts";
import type { ReadRounds } from "./reads.ts";
import type { MembershipRefusal, RaftConfig, SnapshotRequest } from "./types.ts";

const NO_DATA = new Uint8Array(0);

/**
 * One set of voters, of which the leader needs a majority. `values` is scratch space with one number per
 * voter.
 */
interface VoterSet {
  readonly includesSelf: boolean;
  readonly followers: readonly Progress[];
  readonly values: number[];
}

/**
 * A leader's state, from its election until it steps down (Raft figure 2, "volatile state on leaders"). Calls
 * only update this state. `fill` works out what to send, once per Output, so everything proposed since the
 * last Output leaves in one append per follower.
 */
export class Leadership {
  readonly #config: RaftConfig;
  readonly #term: Term;
  readonly #log: RaftLog;
  readonly #reads: ReadRounds;
  readonly #patience: Patience;
  /** All other members, sorted. */
  #followers: readonly Progress[] = [];
  /** The set of voters; in a joint configuration, the new and the outgoing ones. Each set has to agree. */
  #voterSets: readonly VoterSet[] = [];
  /** The first entry of this term. Exactly the entries from here on are of this term. */
  readonly #termStart: LogIndex;
  readonly #lease: Lease;
  /** This node is the only voter, so the vote that elected it may not be durable yet. */
  readonly #electedAlone: boolean;
  /** The number of ticks since this node became the leader. */
  #now = 0;
  #heartbeatDue = false;
  #ticksSinceHeartbeat = 0;
  #transfer: { readonly to: Progress; readonly since: number; sent: boolean } | undefined;
  #snapshots: SnapshotRequest[] = [];
  /**
   * Where the log ended at the last two multiples of an election timeout. A member that has everything up to
   * the older one has caught up.
   */
  #newerLogEnd: LogIndex;
  #olderLogEnd: LogIndex;

  /**
   * Starts a term by appending a `noop`. The leader commits entries of earlier terms only together with one
   * of its own term (see `advanceCommit`), and must not wait for a client to supply that (Raft §8).
   */
  constructor(config: RaftConfig, term: Term, log: RaftLog, reads: ReadRounds, patience: Patience) {
    this.#patience = patience;
    this.#config = config;
    this.#term = term;
    this.#log = log;
    this.#reads = reads;
    this.#lease = new Lease(config.lease);
    this.#applyConfiguration(indexPlus(log.lastIndex, 1));
    this.#electedAlone = this.#voterSets.every(({ followers }) => followers.length === 0);
    this.#termStart = log.append(term, "noop", NO_DATA);
    this.#newerLogEnd = this.#termStart;
    this.#olderLogEnd = this.#termStart;
  }

  /** All other members, sorted. */
  get followers(): readonly Progress[] {
    return this.#followers;
  }

  /** Whether the follower was heard within an election timeout. */
  isActive(follower: Progress): boolean {
    return this.#now - follower.heardAt < this.#config.electionTicks;
  }

  /**
   * Whether the follower is active and has really answered. A follower counts as active without any answer
   * after an election, after the group wakes up, or for a while after its connection broke (`Progress`).
   */
  #responds(follower: Progress): boolean {
    return follower.hasAnswered && this.isActive(follower);
  }

  /**
   * Whether the leader has heard from no majority for an election timeout (etcd's CheckQuorum). Another node
   * may lead by now, so this one must step down (thesis §6.2).
   */
  get lostQuorum(): boolean {
    for (const { includesSelf, followers } of this.#voterSets) {
      let active = includesSelf ? 1 : 0;
      for (const { heardAt } of followers) if (this.#now - heardAt < this.#patience.ticks) active++;
      if (active < majority(followers.length + (includesSelf ? 1 : 0))) return true;
    }
    return false;
  }

  /** A configuration without this node is committed: another node has to lead (thesis §4.2.2). */
  get isRemoved(): boolean {
    const { index, configuration } = this.#log.membership;
    return index <= this.#log.commit && !isVoter(configuration, this.#config.id);
  }

  /** A leadership transfer is in progress: proposals wait for the next leader (thesis §3.10). */
  get isTransferring(): boolean {
    return this.#transfer !== undefined;
  }

  tick(): void {
    this.#now++;
    this.#leaveJoint();
    if (++this.#ticksSinceHeartbeat >= this.#config.heartbeatTicks) this.#heartbeatDue = true;
    if (this.#now % this.#config.electionTicks === 0) {
      this.#olderLogEnd = this.#newerLogEnd;
      this.#newerLogEnd = this.#log.lastIndex;
    }
    if (this.#transfer !== undefined && this.#now - this.#transfer.since >= this.#config.electionTicks) {
      this.#transfer = undefined;
    }
  }

  /** Appends a batch of commands. */
  propose(data: Uint8Array): LogIndex {
    return this.#log.append(this.#term, "commands", data);
  }

  /**
   * Starts a membership change (`configuration.ts`). Only one change may be in progress, and a new leader
   * first has to commit an entry of its own term: before that it can't know whether its predecessor's last
   * change is committed (thesis §4.1 and its correction). A new voter must be a learner that has caught up,
   * or the group might have no majority for a long time (§4.2.1). It must also have the entry that made it a
   * learner, so a voter's log always names it as a member.
   */
  changeMembers(members: Members): LogIndex | MembershipRefusal {
    const { index, configuration } = this.#log.membership;
    if (this.#log.commit < this.#termStart) return "newTerm";
    if (index > this.#log.commit || isJoint(configuration)) return "busy";
    if (faultOf(members) !== undefined) return "invalid";
    const next = nextConfiguration(configuration, members);
    if (sameNodes(next.voters, configuration.voters) && sameNodes(next.learners, configuration.learners)) {
      return "unchanged";
    }
    for (const voter of next.voters) {
      if (!configuration.voters.includes(voter) && !this.isCaughtUp(voter)) return "notCaughtUp";
    }
    if (!this.#majorityResponds(next.voters)) return "notHeard";
    return this.#reconfigure(next);
  }

  /**
   * Whether a majority of `voters` responds, so that the change can be committed. A change that stays
   * uncommitted would block all later ones. A leader that was just elected or woke up counts all followers as
   * active, so only those that have answered it count here.
   */
  #majorityResponds(voters: readonly NodeId[]): boolean {
    const heard = voters.filter((voter) => {
      if (voter === this.#config.id) return true;
      const follower = this.#find(voter);
      return follower !== undefined && this.#responds(follower);
    });
    return heard.length >= majority(voters.length);
  }

  /**
   * Whether a member responds, and has everything that the leader's log had an election timeout ago, its own
   * membership included. Its `probe` state doesn't matter: after a broken connection, no append would end
   * that state in an idle group.
   */
  isCaughtUp(node: NodeId): boolean {
    const follower = this.#find(node);
    if (follower === undefined || !this.#responds(follower)) return false;
    return follower.match >= this.#olderLogEnd && follower.match >= this.#log.membership.index;
  }

  #reconfigure(configuration: Configuration): LogIndex {
    const index = this.#log.append(this.#term, "config", encodeConfiguration(configuration));
    this.#applyConfiguration(index);
    return index;
  }

  /**
   * Rebuilds the followers and the voter sets from the latest configuration in the log. `next` is the first
   * entry to send to new members.
   */
  #applyConfiguration(next: LogIndex): void {
    const { configuration } = this.#log.membership;
    const self = this.#config.id;
    this.#followers = membersOf(configuration)
      .filter((node) => node !== self)
      .map((node) => this.#find(node) ?? new Progress(node, next, this.#config, this.#now));
    const sets = isJoint(configuration)
      ? [configuration.voters, configuration.outgoing]
      : [configuration.voters];
    this.#voterSets = sets.map((voters) => ({
      includesSelf: voters.includes(self),
      followers: this.#followers.filter(({ node }) => voters.includes(node)),
      values: new Array<number>(voters.length).fill(0),
    }));
    if (this.#transfer !== undefined && !configuration.voters.includes(this.#transfer.to.node)) {
      this.#transfer = undefined;
    }
  }

  /**
   * Starts a leadership transfer to `node`. Does nothing if `node` is not another voter, or is the target
   * already.
   */
  transferTo(node: NodeId): void {
    const to = this.#find(node);
    if (to === undefined || this.#transfer?.to === to) return;
    if (!this.#log.membership.configuration.voters.includes(node)) return;
    this.#transfer = { to, since: this.#now, sent: false };
  }

  onAppendReply(reply: AppendReply): void {
    const follower = this.#find(reply.from);
    if (follower === undefined) return;
    this.#patience.heardAfter(this.#now - follower.heardAt);
    follower.heard(this.#now);
    if (reply.accepted) {
      const compacted = indexPlus(this.#log.firstIndex, -1);
      if (follower.accepted(reply.index, compacted, this.#now)) this.advanceCommit();
    } else if (this.#hasLostLog(follower, reply) || follower.isNewRejection(reply.index)) {
      follower.rejected(this.#log.lastWithTermUpTo(reply.hintIndex, reply.hintTerm));
    }
  }

  /**
   * Whether a learner rejects entries that it has acknowledged before, because its replica was dropped and a
   * new one created. The leader then forgets its progress. That is safe, because learners never count toward
   * a commit. If the rejection was merely delayed, the next probe finds the match again.
   */
  #hasLostLog(follower: Progress, { index }: AppendReply): boolean {
    if (index > follower.match || follower.state === "snapshot") return false;
    if (isVoter(this.#log.membership.configuration, follower.node)) return false;
    follower.forget();
    return true;
  }

  onHeartbeatReply(reply: HeartbeatReply): void {
    const follower = this.#find(reply.from);
    if (follower === undefined) return;
    this.#patience.heardAfter(this.#now - follower.heardAt);
    follower.heard(this.#now);
    follower.answeredHeartbeat(this.#now, this.#config.heartbeatTicks);
    if (reply.readRound === 0) follower.mayAskForCommit(this.#log.commit);
    if (reply.readRound > follower.confirmedRound) {
      follower.confirmedRound = reply.readRound;
      this.#grantReads();
    }
  }

  onUnreachable(node: NodeId): void {
    this.#find(node)?.unreachable(this.#now);
  }

  forgetProgress(node: NodeId): void {
    this.onUnreachable(node);
    this.#find(node)?.forget();
  }

  /** The owner has sent a snapshot up to `index`, and `node` has installed it. */
  onSnapshotDone(node: NodeId, index: LogIndex): void {
    this.#find(node)?.gotSnapshot(index);
  }

  onSnapshotFailed(node: NodeId): void {
    this.#find(node)?.missedSnapshot(this.#log.firstIndex, this.#now);
  }

  /**
   * Returns the read round (`reads.ts`) of a read that arrives at `now`. The read must wait until a majority
   * confirms the round, because another node may have become the leader and committed newer writes without
   * this node's knowledge (thesis §6.4). Reads between two Outputs share one round. A read that accepts a
   * lease gets a round that is granted at once, if a lease holds.
   */
  readIndex(now: number, byLease: boolean): number {
    if (!byLease || this.#reads.isOpen || !this.#lease.holdsAt(now)) return this.#reads.join(now);
    // The round that started the lease was granted, so this leader's commit index includes its predecessors'
    // commits.
    const round = this.#reads.grantNow(this.#log.commit);
    // Renewed before it expires, so that a steady stream of reads always finds a lease.
    if (this.#lease.isHalfOver(now) && this.#reads.newestWaiting === 0) this.#reads.renew(now);
    return round;
  }

  /** Whether the next `fill` will close a read round. */
  get hasOpenRead(): boolean {
    return this.#reads.isOpen;
  }

  /**
   * Ends the lease after a pause that the clock may have missed. The unconfirmed rounds also began before
   * that pause, so they may still confirm reads, but must not start a new lease.
   */
  endLease(): void {
    this.#lease.interrupt();
    this.#reads.forgetTimes();
  }

  /**
   * Commits what a majority has on disk. This node counts only up to where its own log is durable (thesis
   * §10.2.1). An entry of an earlier term is never committed by counting, only by committing an entry of this
   * term after it (Raft §5.4.2, figure 8).
   */
  advanceCommit(): void {
    let reached = Number.POSITIVE_INFINITY;
    for (const set of this.#voterSets) {
      const { values, followers } = set;
      let at = 0;
      if (set.includesSelf) values[at++] = this.#log.persisted;
      for (let i = 0; i < followers.length; i++) values[at++] = followers[i]!.match;
      reached = Math.min(reached, reachedByMajority(values));
    }
    if (reached <= this.#log.commit || reached < this.#termStart) return;
    const first = this.#log.commit < this.#termStart;
    this.#log.commitTo(logIndex(reached));
    for (const follower of this.#followers) follower.committed(this.#log.commit);
    // Reads have waited for the first commit of this term.
    if (first) this.#grantReads();
    this.#leaveJoint();
  }

  /**
   * Completes a membership change by dropping the outgoing voters. The leader may do so once the joint
   * configuration is committed, because from then on no leader can be elected without a majority of the new
   * voters (thesis §4.3). Like every membership change, this waits for the first commit of the term.
   */
  #leaveJoint(): void {
    const { index, configuration } = this.#log.membership;
    if (!isJoint(configuration) || this.#log.commit < Math.max(index, this.#termStart)) return;
    if (this.#config.mayLeaveJoint?.() === false) return;
    this.#reconfigure(withoutOutgoing(configuration));
    // The new voters alone may have committed more than both sets together.
    this.advanceCommit();
  }

  /** Whether `fill` would send something. */
  get hasMessages(): boolean {
    if (this.#mustWaitForSync()) return false;
    if (this.#heartbeatDue && this.#followers.length > 0) return true;
    for (const follower of this.#followers) if (follower.wantsAppend(this.#log.lastIndex)) return true;
    return this.#isTransferReady();
  }

  /** Closes the open read round and sends what is due: appends, heartbeats, `timeoutNow`. */
  fill(outbox: Outbox): void {
    const closed = this.#reads.close(this.#log.commit);
    if (this.#mustWaitForSync()) return;
    // Appends first: a follower that gets both then learns of a commit together with the entries.
    for (const follower of this.#followers) this.#sendAppends(follower, outbox);
    if (closed || this.#heartbeatDue) this.#sendHeartbeats(outbox);
    // A single voter confirms its reads itself.
    if (closed) this.#grantReads();
    if (this.#isTransferReady()) {
      this.#sendTimeoutNow(this.#transfer!.to, outbox);
      this.#transfer!.sent = true;
    }
  }

  /**
   * Tells the most up-to-date active voter to campaign at once, since this node is no longer a voter. The
   * group then need not wait for an election timeout.
   */
  transferAfterRemoval(outbox: Outbox): void {
    let best: Progress | undefined;
    for (const follower of this.#voterSets[0]!.followers) {
      if (this.isActive(follower) && (best === undefined || follower.match > best.match)) best = follower;
    }
    if (best !== undefined) this.#sendTimeoutNow(best, outbox);
  }

  /**
   * Tells the most up-to-date voter to campaign at once, as this leader steps down for lack of a majority.
   * The network may lose only the messages to this node. The followers have then heard its heartbeats until
   * now, and would wait for another election timeout.
   *
   * The leader sends nothing if messages have recently been late. The network may then just be slow, and the
   * followers decide for themselves whether they need another leader.
   */
  transferUnheard(outbox: Outbox): void {
    if (this.#patience.hasLateMessages) return;
    let best: Progress | undefined;
    for (const follower of this.#voterSets[0]!.followers) {
      if (best === undefined || follower.match > best.match) best = follower;
    }
    if (best !== undefined) this.#sendTimeoutNow(best, outbox);
  }

  /**
   * A single voter's new term is recorded only on its own disk. Learners must not hear of the term before its
   * first entry is durable: after a crash the node might lead the same term again, with other entries.
   */
  #mustWaitForSync(): boolean {
    return this.#electedAlone && this.#log.persisted < this.#termStart;
  }

  /** The followers found to need a snapshot, handed out once. */
  takeSnapshots(): readonly SnapshotRequest[] {
    if (this.#snapshots.length === 0) return NOTHING;
    const snapshots = this.#snapshots;
    this.#snapshots = [];
    return snapshots;
  }

  #sendTimeoutNow(to: Progress, outbox: Outbox): void {
    // The lease is no longer safe: this message may arrive at any later time, and voters grant its receiver
    // their votes even while they hear from this leader.
    this.#lease.giveUp();
    outbox.now({ kind: "timeoutNow", from: this.#config.id, to: to.node, term: this.#term });
  }

  #sendAppends(follower: Progress, outbox: Outbox): void {
    const log = this.#log;
    const nudge = follower.takeNudge();
    let sent = false;
    while (follower.wantsAppend(log.lastIndex)) {
      const prevIndex = indexPlus(follower.next, -1);
      const prevTerm = log.term(prevIndex);
      if (prevTerm === undefined) {
        this.#wantSnapshot(follower);
        return;
      }
      const end = indexPlus(log.lastIndex, 1);
      const entries =
        follower.next < end ? log.entries(follower.next, end, follower.appendBytesMax) : NOTHING;
      let bytes = 0;
      for (const entry of entries) bytes += entry.data.length;
      if (!follower.send(indexPlus(prevIndex, entries.length), bytes, this.#now)) break;
      this.#sendAppend(follower, prevIndex, prevTerm, entries, outbox);
      sent = true;
    }
    if (nudge && !sent) {
      const prevIndex = indexPlus(follower.next, -1);
      const prevTerm = log.term(prevIndex);
      if (prevTerm === undefined) this.#wantSnapshot(follower);
      else this.#sendAppend(follower, prevIndex, prevTerm, [], outbox);
    }
  }

  /** The log no longer has the entries that this follower needs. */
  #wantSnapshot(follower: Progress): void {
    follower.needsSnapshot();
    this.#snapshots.push({ to: follower.node, index: indexPlus(this.#log.firstIndex, -1) });
  }

  #sendAppend(
    follower: Progress,
    prevIndex: LogIndex,
    prevTerm: Term,
    entries: readonly Entry[],
    outbox: Outbox,
  ): void {
    follower.toldCommit(this.#log.commit);
    outbox.now({
      kind: "append",
      from: this.#config.id,
      to: follower.node,
      term: this.#term,
      prevIndex,
      prevTerm,
      commit: this.#log.commit,
      entries,
    });
  }

  /**
   * Whether the group can quiesce: nothing is in progress, and every member responds and is up to date. A
   * silent learner does not prevent it, because its node may be away for years
   * (`docs/internals/decisions/learners.md`). It reports back when it returns (`Election.tick`).
   */
  get canQuiesce(): boolean {
    const log = this.#log;
    const { configuration } = log.membership;
    if (log.commit !== log.lastIndex || isJoint(configuration) || this.isTransferring) return false;
    if (this.#reads.isOpen || this.#reads.newestWaiting > 0) return false;
    for (const follower of this.#followers) {
      if (this.#isSilentLearner(follower)) continue;
      if (follower.match !== log.lastIndex || !this.#responds(follower)) return false;
    }
    return true;
  }

  /** Whether the follower is a learner that does not respond. */
  #isSilentLearner(follower: Progress): boolean {
    return !this.isActive(follower) && !isVoter(this.#log.membership.configuration, follower.node);
  }

  /** Sends heartbeats ahead of the next Output. */
  keepAlive(outbox: Outbox): void {
    if (!this.#mustWaitForSync()) this.#sendHeartbeats(outbox);
  }

  /** Sends the last heartbeats before the group quiesces. Their receivers stop waiting for the next one. */
  sendQuiesce(outbox: Outbox): void {
    this.#sendHeartbeats(outbox, true);
  }

  /**
   * To be called when the group wakes up. The leader got no ticks while it was quiescent, so it can't tell
   * how long ago it heard its followers. It must not quiesce again until they have answered. If no majority
   * does within an election timeout, it steps down.
   */
  woke(): void {
    for (const follower of this.#followers) follower.slept(this.isActive(follower), this.#now);
  }

  #sendHeartbeats(outbox: Outbox, quiesce = false): void {
    this.#heartbeatDue = false;
    this.#ticksSinceHeartbeat = 0;
    const readRound = this.#reads.newestWaiting;
    for (const follower of this.#followers) {
      // Beyond `match`, a follower's entries may differ from the leader's: it must not commit them.
      const commit = logIndex(Math.min(follower.match, this.#log.commit));
      follower.toldCommit(commit);
      outbox.now({
        kind: "heartbeat",
        from: this.#config.id,
        to: follower.node,
        term: this.#term,
        commit,
        readRound,
        // A learner that may lack entries must not quiesce: it answers if it gets this heartbeat.
        quiesce: quiesce && !this.#isSilentLearner(follower),
      });
    }
  }

  /**
   * Grants the read rounds that a majority has confirmed. Before the first commit of its term, the leader
   * grants none, because its commit index may still lack entries that its predecessor has committed (Raft
   * §8).
   */
  #grantReads(): void {
    if (this.#log.commit < this.#termStart) return;
    let confirmed = Number.POSITIVE_INFINITY;
    for (const set of this.#voterSets) {
      const { values, followers } = set;
      let at = 0;
      if (set.includesSelf) values[at++] = this.#reads.newestWaiting;
      for (let i = 0; i < followers.length; i++) values[at++] = followers[i]!.confirmedRound;
      confirmed = Math.min(confirmed, reachedByMajority(values));
    }
    const openedAt = this.#reads.grant(confirmed, this.#termStart);
    if (openedAt !== undefined) this.#lease.confirmed(openedAt);
  }

  /** The target of the transfer is up to date, and `timeoutNow` was not sent yet. */
  #isTransferReady(): boolean {
    const transfer = this.#transfer;
    return transfer !== undefined && !transfer.sent && transfer.to.match === this.#log.lastIndex;
  }

  #find(node: NodeId): Progress | undefined {
    for (const follower of this.#followers) if (follower.node === node) return follower;
    return undefined;
  }
}
