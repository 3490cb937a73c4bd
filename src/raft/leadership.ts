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
 * A leader's state, from its election until it steps down (Raft figure 2, "volatile state on leaders").
 * Proposals and replies only update this state, and send nothing. `fill` builds the messages once per
 * `Output`, so everything proposed since the last Output leaves in one append per follower.
 */
export class Leadership {
  readonly #config: RaftConfig;
  readonly #term: Term;
  readonly #log: RaftLog;
  readonly #reads: ReadRounds;
  readonly #patience: Patience;
  /** All other members, sorted. */
  #followers: readonly Progress[] = [];
  /**
   * One set of voters, or in a joint configuration two: the new voters, then the outgoing ones. A decision
   * needs a majority of each set.
   */
  #voterSets: readonly VoterSet[] = [];
  /** The index of this term's first entry. All later entries are of this term too. */
  readonly #termStart: LogIndex;
  readonly #lease: Lease;
  /**
   * Whether this node was the only voter when it was elected. If so, it won without waiting for the disk, and
   * its term and vote may not be durable yet.
   */
  readonly #electedAlone: boolean;
  /** The number of ticks since this node became the leader. */
  #now = 0;
  #heartbeatDue = false;
  #ticksSinceHeartbeat = 0;
  #transfer: { readonly to: Progress; readonly since: number; sent: boolean } | undefined;
  #snapshots: SnapshotRequest[] = [];
  /**
   * The log's last index is sampled once per election timeout, and these are the last two samples. A member
   * whose log reaches the older sample counts as caught up.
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
   * Whether the follower is active and has actually answered. `isActive` alone is not enough: it is also true
   * for an election timeout after an election, a wake-up of the group, or the last answer on a broken
   * connection.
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

  /**
   * Whether a configuration in which this node is not a voter is committed. If so, it must step down (thesis
   * §4.2.2).
   */
  get isRemoved(): boolean {
    const { index, configuration } = this.#log.membership;
    return index <= this.#log.commit && !isVoter(configuration, this.#config.id);
  }

  /** Whether a leadership transfer is in progress, during which proposals are refused (thesis §3.10). */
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

  /** Appends one entry of commands, and returns its index. */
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
   * active, so this check also requires an actual answer.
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
   * Whether `node` responds, has every entry that the leader had one to two election timeouts ago, and has
   * the latest configuration. The follower may be in the state `probe`. A broken connection puts it there,
   * and in an idle group no append would ever end that state.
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

  /** Records that `node` has installed a snapshot up to `index`. */
  onSnapshotDone(node: NodeId, index: LogIndex): void {
    this.#find(node)?.gotSnapshot(index);
  }

  onSnapshotFailed(node: NodeId): void {
    this.#find(node)?.missedSnapshot(this.#log.firstIndex, this.#now);
  }

  /**
   * Returns the read round (`reads.ts`) of a read that arrives at `now`. The read must wait until a majority
   * confirms the round, because another node may have become the leader and committed newer writes without
   * this node's knowledge (thesis §6.4). Reads between two Outputs share one round. If `byLease` is true and
   * the leader holds a lease, the round is granted at once.
   */
  readIndex(now: number, byLease: boolean): number {
    if (!byLease || this.#reads.isOpen || !this.#lease.holdsAt(now)) return this.#reads.join(now);
    // A lease starts only after this leader has committed an entry of its own term, so its commit index
    // includes everything that earlier leaders committed.
    const round = this.#reads.grantNow(this.#log.commit);
    // Renew the lease before it expires, so that a steady stream of reads never has to wait for a majority.
    if (this.#lease.isHalfOver(now) && this.#reads.newestWaiting === 0) this.#reads.renew(now);
    return round;
  }

  /** Whether the next `fill` will close a read round. */
  get hasOpenRead(): boolean {
    return this.#reads.isOpen;
  }

  /**
   * Ends the lease after a suspension of the machine, during which the clock may have stood still. Read
   * rounds that are still unconfirmed began before the suspension too. They may still grant their reads, but
   * must not start a new lease.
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
    // No read is granted before the first commit of the term, so some may be waiting.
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
    // Send appends before heartbeats, so that a follower that gets both learns the commit index together with
    // the entries.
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
   * Tells the most up-to-date voter to campaign at once, when this leader steps down because it hears no
   * majority. The network may be dropping only the messages to this node. In that case the followers have
   * heard its heartbeats until now, and would otherwise wait a full election timeout.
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
   * Whether a leader that elected itself alone must still hold back its messages. Only its own disk records
   * its term, so learners must not hear of the term before the term's first entry is durable. Otherwise the
   * node could crash, and lead the same term again with different entries.
   */
  #mustWaitForSync(): boolean {
    return this.#electedAlone && this.#log.persisted < this.#termStart;
  }

  /** Returns the followers that were found to need a snapshot since the last call. */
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

  /** Requests a snapshot for a follower whose next entries have been compacted. */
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
   * Whether the group can quiesce, that is, stop its heartbeats. Nothing may be in progress, and every member
   * must respond and be up to date. Silent learners are exempt, because their nodes may be away for years
   * (`docs/internals/decisions/learners.md`). A learner wakes the leader when it returns (`Election.tick`).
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

  /** Sends heartbeats now, for a node that is too busy to tick and to take the next `Output`. */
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
        // A silent learner may lack entries, so it is not told to quiesce. If this heartbeat reaches it, its
        // reply wakes the leader.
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

  /**
   * Whether the target of a leadership transfer has the whole log, and has not been sent `timeoutNow` yet.
   */
  #isTransferReady(): boolean {
    const transfer = this.#transfer;
    return transfer !== undefined && !transfer.sent && transfer.to.match === this.#log.lastIndex;
  }

  #find(node: NodeId): Progress | undefined {
    for (const follower of this.#followers) if (follower.node === node) return follower;
    return undefined;
  }
}
