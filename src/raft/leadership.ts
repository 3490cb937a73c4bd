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
 * The voters of one configuration. `values` is scratch space, with one number per voter, for computing the
 * index or read round that a majority has reached.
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
  #followers: readonly Progress[] = [];
  /**
   * Normally one set of voters. During a membership change there are two, the new and then the old voters,
   * and a decision needs a majority of each.
   */
  #voterSets: readonly VoterSet[] = [];
  /** The index of this term's first entry. All later entries are of this term too. */
  readonly #termStart: LogIndex;
  readonly #lease: Lease;
  /**
   * Whether this node was the only voter when it was elected. A sole voter wins without waiting for the disk,
   * so its term and vote may not be durable yet.
   */
  readonly #electedAlone: boolean;
  /** The number of ticks since this node became the leader. */
  #now = 0;
  #heartbeatDue = false;
  #ticksSinceHeartbeat = 0;
  #transfer: { readonly to: Progress; readonly since: number; sent: boolean } | undefined;
  #snapshots: SnapshotRequest[] = [];
  /**
   * Two samples of the log's last index, taken one election timeout apart. A follower counts as caught up
   * once it has reached the older sample, since under load it may never reach the very end of the log.
   */
  #newerLogEnd: LogIndex;
  #olderLogEnd: LogIndex;

  /**
   * Starts the term with a `noop` entry. Entries of earlier terms can be committed only together with one of
   * this term, and a client may not write for a long time (Raft §8).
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

  /** The progress of every other member, sorted by node id. */
  get followers(): readonly Progress[] {
    return this.#followers;
  }

  /** Whether the follower was heard within an election timeout. */
  isActive(follower: Progress): boolean {
    return this.#now - follower.heardAt < this.#config.electionTicks;
  }

  /**
   * Whether the follower has answered recently, and its connection has not broken since. `isActive` alone
   * does not prove that: just after an election or an idle period, and during its pause, a follower counts as
   * active without having answered.
   */
  #responds({ answeredAt }: Progress): boolean {
    return answeredAt !== undefined && this.#now - answeredAt < this.#config.electionTicks;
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
    for (const follower of this.#followers)
      if (this.#config.isExcused?.(follower.node, "follower")) follower.heardAt = this.#now;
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

  propose(data: Uint8Array): LogIndex {
    return this.#log.append(this.#term, "commands", data);
  }

  /**
   * Starts a membership change, or returns the reason why it cannot start. The main rules are:
   *
   * - Only one change may be in progress.
   * - A new leader must first commit an entry of its own term. Until then it cannot know whether its
   *   predecessor's last change is committed (thesis §4.1 and its correction).
   * - A new voter must be a learner that has caught up. A lagging voter could stall commits (§4.2.1).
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
   * Whether a majority of `voters` has recently answered. Otherwise a change to these voters might never be
   * committed, and would block all later changes.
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
   * Whether `node` is up to date enough to become a voter. It must respond, have the latest configuration,
   * and have every entry that the leader had one to two election timeouts ago.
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
   * already, or if another target may be campaigning.
   */
  transferTo(node: NodeId): void {
    const to = this.#find(node);
    if (to === undefined || this.#transfer?.to === to) return;
    if (!isVoter(this.#log.membership.configuration, node)) return;
    // Two candidates would split the vote, or one would depose the other.
    if (this.#transfer?.sent === true && this.#responds(this.#transfer.to)) return;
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
   * Detects a learner that has lost its log because its replica was deleted and created again. Such a learner
   * rejects entries that it acknowledged earlier. Resets the learner's progress and returns `true` in that
   * case. The reset is safe, because learners never count toward a commit.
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

  onSnapshotDone(node: NodeId, index: LogIndex): void {
    this.#find(node)?.gotSnapshot(index);
  }

  onSnapshotFailed(node: NodeId): void {
    this.#find(node)?.missedSnapshot(this.#log.firstIndex, this.#now);
  }

  /**
   * Registers a read that arrives at `now`, and returns the number of the heartbeat round that will confirm
   * the read. A majority must answer that round, to prove that no newer leader has committed writes (thesis
   * §6.4). If `byLease` is set, a valid lease can serve as that proof instead.
   */
  readIndex(now: number, byLease: boolean): number {
    if (!byLease || this.#reads.isOpen || !this.#lease.holdsAt(now)) return this.#reads.join(now);
    // The commit index is safe to read at: a leader gets a lease only after it has committed an entry of its
    // own term, and with it all earlier entries.
    const round = this.#reads.grantNow(this.#log.commit);
    // Renew the lease before it expires, so that a steady stream of reads never has to wait for a majority.
    if (this.#lease.isHalfOver(now) && this.#reads.newestWaiting === 0) this.#reads.renew(now);
    return round;
  }

  hasFreshLease(now: number): boolean {
    return this.#lease.holdsAt(now) && !this.#lease.isHalfOver(now);
  }

  /** Whether reads are waiting for the next heartbeats to be sent. */
  get hasOpenRead(): boolean {
    return this.#reads.isOpen;
  }

  /**
   * Ends the lease after the machine was suspended, because the clock that measures the lease may have stood
   * still. Confirmations that were requested before the suspension must not start a new lease either.
   */
  endLease(): void {
    this.#lease.interrupt();
    this.#reads.forgetTimes();
  }

  /**
   * Commits the entries that a majority has on disk. The leader's own copy counts only once it is synced
   * (thesis §10.2.1). Entries of earlier terms are committed only together with an entry of this term (Raft
   * §5.4.2, figure 8).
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
    // A leader serves no reads before its first commit of the term. Release the reads that waited for it.
    if (first) this.#grantReads();
    this.#leaveJoint();
  }

  /**
   * Completes a membership change by dropping the old voters, once both the joint configuration and an entry
   * of this term are committed. At that point the old voters alone can no longer elect a leader (thesis
   * §4.3).
   */
  #leaveJoint(): void {
    const { index, configuration } = this.#log.membership;
    if (!isJoint(configuration) || this.#log.commit < Math.max(index, this.#termStart)) return;
    if (this.#config.mayLeaveJoint?.() === false) return;
    // The target of a transfer is already campaigning. It would lose to the voters that got a further entry.
    if (this.#transfer?.sent === true) return;
    this.#reconfigure(withoutOutgoing(configuration));
    // Without the old voters, more reads and entries may have a majority now.
    this.#grantReads();
    this.advanceCommit();
  }

  /** Whether `fill` would send something. */
  get hasMessages(): boolean {
    if (this.#mustWaitForSync()) return false;
    if (this.#heartbeatDue && this.#followers.length > 0) return true;
    for (const follower of this.#followers) if (follower.wantsAppend(this.#log.lastIndex)) return true;
    return this.#isTransferReady();
  }

  /**
   * Puts the leader's pending messages into `outbox`: appends, heartbeats and `timeoutNow`. The heartbeats
   * also ask the followers to confirm the reads that have arrived since the last call.
   */
  fill(outbox: Outbox): void {
    const closed = this.#reads.close(this.#log.commit);
    if (this.#mustWaitForSync()) return;
    // Send appends before heartbeats, so that a follower that gets both learns the commit index together with
    // the entries.
    for (const follower of this.#followers) this.#sendAppends(follower, outbox);
    if (closed || this.#heartbeatDue) this.#sendHeartbeats(outbox);
    // If this node is the only voter, no heartbeat reply will come, so grant the reads now.
    if (closed) this.#grantReads();
    if (this.#isTransferReady()) {
      this.#sendTimeoutNow(this.#transfer!.to, outbox);
      this.#transfer!.sent = true;
    }
  }

  /**
   * Tells the most up-to-date responding voter to campaign at once, since this node is no longer a voter. The
   * group then need not wait for an election timeout.
   */
  transferAfterRemoval(outbox: Outbox): void {
    let best: Progress | undefined;
    for (const follower of this.#voterSets[0]!.followers) {
      if (this.#responds(follower) && (best === undefined || follower.match > best.match)) best = follower;
    }
    if (best !== undefined) this.#sendTimeoutNow(best, outbox);
  }

  /**
   * Tells the most up-to-date voter to campaign at once. Called when this leader steps down because it hears
   * no majority. The followers may still have received every heartbeat, and would then wait a full election
   * timeout before they campaign.
   *
   * Does nothing if messages have recently been late, because the network may just be slow.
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
   * Whether the leader must send nothing yet. A sole voter becomes leader before its new term is durable. If
   * it sent entries to learners and then crashed, it could lead the same term again with different entries.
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
    // The lease relies on the voters' promise not to elect another leader for a while. `timeoutNow` overrides
    // that promise, and may arrive arbitrarily late, so give up the lease.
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
      // Read only entries that will be sent, because reading a large one from the disk makes the node pause.
      const firstBytes = log.bytesOf(follower.next);
      if (!follower.admits(firstBytes)) break;
      const isEmpty = follower.next >= end || follower.isTooLongForProbe(firstBytes);
      const entries = isEmpty ? NOTHING : log.entries(follower.next, end, follower.appendBytesMax);
      let bytes = 0;
      for (const entry of entries) bytes += entry.data.length;
      follower.send(indexPlus(prevIndex, entries.length), bytes, this.#now);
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
   * must respond and be up to date. Learners that do not respond are ignored, because their nodes may be
   * offline for years.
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

  #isSilentLearner(follower: Progress): boolean {
    return !this.isActive(follower) && !isVoter(this.#log.membership.configuration, follower.node);
  }

  /** Sends heartbeats in the middle of long work, so that the followers do not start an election. */
  keepAlive(outbox: Outbox): void {
    if (!this.#mustWaitForSync()) this.#sendHeartbeats(outbox);
  }

  /** Sends the last heartbeats before the group goes idle. They tell the followers to expect no more. */
  sendQuiesce(outbox: Outbox): void {
    this.#sendHeartbeats(outbox, true);
  }

  /**
   * Called when an idle group resumes its heartbeats. The leader got no ticks while idle, so it cannot tell
   * whether its followers are still alive. Each must answer again before the group can go idle again.
   */
  woke(): void {
    for (const follower of this.#followers) follower.slept(this.isActive(follower), this.#now);
  }

  #sendHeartbeats(outbox: Outbox, quiesce = false): void {
    this.#heartbeatDue = false;
    this.#ticksSinceHeartbeat = 0;
    const readRound = this.#reads.newestWaiting;
    for (const follower of this.#followers) {
      // Cap the commit index at `match`, because the follower's later entries may differ from the leader's.
      const commit = logIndex(Math.min(follower.match, this.#log.commit));
      follower.toldCommit(commit);
      outbox.now({
        kind: "heartbeat",
        from: this.#config.id,
        to: follower.node,
        term: this.#term,
        commit,
        readRound,
        // Do not tell an unresponsive learner to go idle, because it may lack entries. If the learner is back
        // online, its answer to this ordinary heartbeat wakes the leader.
        quiesce: quiesce && !this.#isSilentLearner(follower),
      });
    }
  }

  /**
   * Lets the reads proceed whose heartbeats a majority has answered. No read proceeds before the first commit
   * of the term, because until then the commit index may lack entries that the previous leader committed
   * (Raft §8).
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
