/**
 * Collects what `chooseSuccessor` needs to know, and carries out its choice. That knowledge consists of this
 * node's connections, the candidacies of its peers, and the outcome of its own earlier transfers.
 */
import type { NodeId } from "../../protocol/ids.ts";
import type { Candidacy, DeclineReason } from "../../protocol/peer/candidacy.ts";
import type { Clock } from "../env/env.ts";
import type { ElectionLog } from "./election-log.ts";
import type { Replica } from "./replica.ts";
import { type Candidate, canWrite, chooseSuccessor, isAble, isMajority, type Motive } from "./successor.ts";

interface Dependencies {
  readonly self: NodeId;
  readonly clock: Pick<Clock, "nowMs">;
  /** Raft gives up a transfer after this time. */
  readonly electionTimeoutMs: number;
  readonly priorityOf: (node: NodeId) => number;
  readonly elections: Pick<ElectionLog, "transfers">;
  /** Whether a peer has been silent for so long that only the excuse of a pause keeps its connection open. */
  readonly isOverdue: (node: NodeId) => boolean;
}

/** The transfers of one group to one node, none of which has succeeded so far. */
interface Attempts {
  readonly count: number;
  /** When the last one is given up. */
  readonly endMs: number;
}

/** The wait after a failed transfer doubles, from two election timeouts up to this many. */
const BACKOFF_TIMEOUTS_MAX = 64;

export class Succession {
  readonly #deps: Dependencies;
  readonly #connectedSinceMs = new Map<NodeId, number>();
  /** A peer sends its candidacy only when that changes, so it must outlast this node's own connection. */
  readonly #candidacies = new Map<NodeId, Candidacy>();
  readonly #attempts = new Map<Replica, Map<NodeId, Attempts>>();
  #reaches: readonly NodeId[] = [];
  #hasOverduePeer = false;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /** The connected peers that can write. The array is replaced only when they change. */
  get reaches(): readonly NodeId[] {
    return this.#reaches;
  }

  /** Whether some connected peer cannot write. Without one, Raft itself deposes a leader that is cut off. */
  get hasPeerThatCannotWrite(): boolean {
    return this.#reaches.length < this.#connectedSinceMs.size;
  }

  /** Whether `reaches` may be wrong, because this node cannot tell a peer's long step from a lost link. */
  get hasOverduePeer(): boolean {
    return this.#hasOverduePeer;
  }

  connected(node: NodeId): void {
    this.#connectedSinceMs.set(node, this.#deps.clock.nowMs());
    for (const attempts of this.#attempts.values()) attempts.delete(node);
    this.#updateReaches();
  }

  disconnected(node: NodeId): void {
    this.#connectedSinceMs.delete(node);
    this.#updateReaches();
  }

  heard(node: NodeId, candidacy: Candidacy): void {
    if (this.#candidacies.get(node) === candidacy) return;
    this.#candidacies.set(node, candidacy);
    this.#updateReaches();
  }

  removed(replica: Replica): void {
    this.#attempts.delete(replica);
  }

  /** Looks for overdue peers, and forgets the attempts that have succeeded. */
  tick(): void {
    this.#hasOverduePeer = this.#reaches.some(this.#deps.isOverdue);
    for (const [replica, attempts] of this.#attempts) {
      if (replica.leader !== undefined) attempts.delete(replica.leader);
      if (attempts.size === 0) this.#attempts.delete(replica);
    }
  }

  /** Is infinite for a peer that is not connected. */
  connectedSinceMs(node: NodeId): number {
    return this.#connectedSinceMs.get(node) ?? Number.POSITIVE_INFINITY;
  }

  /** Whether a peer is connected, and does not decline to lead. */
  isWilling(node: NodeId): boolean {
    return this.#connectedSinceMs.has(node) && this.#reasonOf(node) === undefined;
  }

  /** Whether a peer is connected, and is willing or reluctant. */
  isAble(node: NodeId): boolean {
    return this.#connectedSinceMs.has(node) && isAble(this.#reasonOf(node));
  }

  /** Whether another voter serves, and has built its search indexes. */
  hasVoterWithIndexes({ members, leader }: Replica): boolean {
    return members.voters.some((node) => {
      // The leader's messages may arrive before this node has connected to it.
      if (node === this.#deps.self || !(node === leader || this.#connectedSinceMs.has(node))) return false;
      const { reason, lacksIndexes } = this.#candidacies.get(node) ?? {};
      return !lacksIndexes && canWrite(reason) && reason !== "stopping" && reason !== "damaged";
    });
  }

  /** Whether other voters of the group are connected, and all of those may have a slow disk. */
  othersHaveSlowDisks(replica: Replica): boolean {
    const reasons = this.#connectedVoters(replica).map((node) => this.#reasonOf(node));
    const mayBeSlow = (reason: DeclineReason | undefined): boolean =>
      reason === "slowDisk" || reason === "stalledDisk" || reason === "unknown";
    return reasons.length > 0 && reasons.every(mayBeSlow);
  }

  /** Whether this node and the peers that it reaches can commit an entry of the group. */
  reachesMajority(replica: Replica): boolean {
    return isMajority([this.#deps.self, ...this.#reaches], voterSetsOf(replica));
  }

  /** Whether some voter could succeed this node, once it has caught up. This node need not be the leader. */
  hasCandidate(replica: Replica, motive: Motive): boolean {
    const candidates = this.#connectedVoters(replica).map((node) => this.#candidate(replica, node, "near"));
    return this.#chooseAmong(replica, motive, candidates) !== undefined;
  }

  /**
   * Returns the voter that should succeed this leader now. While a transfer is in progress, the result stays
   * its target if possible, so that no second voter campaigns against the first.
   */
  choose(replica: Replica, motive: Motive, among?: readonly NodeId[]): NodeId | undefined {
    const candidates = this.#connectedVoters(replica)
      .filter((node) => among?.includes(node) !== false)
      .map((node) => this.#candidate(replica, node, replica.membership.logOf(node)));
    const targets = candidates.filter(({ node }) => this.#isTransferring(replica, node));
    return this.#chooseAmong(replica, motive, targets) ?? this.#chooseAmong(replica, motive, candidates);
  }

  /** Begins or continues a transfer to the successor. Returns `false` if there is none. */
  transfer(replica: Replica, motive: Motive, among?: readonly NodeId[]): boolean {
    const to = this.choose(replica, motive, among);
    if (to === undefined) return false;
    replica.transferLeadership(to);
    if (this.#isTransferring(replica, to)) return true;
    const { clock, electionTimeoutMs, elections } = this.#deps;
    elections.transfers({ group: replica.group, term: replica.term, to, motive });
    const attempts = this.#attempts.get(replica) ?? new Map<NodeId, Attempts>();
    attempts.set(to, { count: (attempts.get(to)?.count ?? 0) + 1, endMs: clock.nowMs() + electionTimeoutMs });
    this.#attempts.set(replica, attempts);
    return true;
  }

  #chooseAmong(replica: Replica, motive: Motive, candidates: readonly Candidate[]): NodeId | undefined {
    const voterSets = voterSetsOf(replica);
    return chooseSuccessor({
      motive,
      leader: this.#deps.self,
      voterSets,
      candidates,
      pausing: this.#connectedVoters(replica).filter((node) => {
        const reason = this.#reasonOf(node);
        return reason === "pausing" || reason === "blocked";
      }),
      rotation: replica.group,
    });
  }

  #candidate(replica: Replica, node: NodeId, log: Candidate["log"]): Candidate {
    const { self, priorityOf } = this.#deps;
    // Until the candidate has said whom it reaches, assume that it has the links of this node.
    const claimed = this.#candidacies.get(node)?.reaches ?? [self, ...this.#reaches];
    // This node may hear of a failed disk before the candidate's next report says so.
    const reaches = claimed.filter(
      (other) => !this.#connectedSinceMs.has(other) || this.#reaches.includes(other),
    );
    const failures = this.#failures(replica, node);
    return { node, reason: this.#reasonOf(node), priority: priorityOf(node), log, reaches, failures };
  }

  #isTransferring(replica: Replica, to: NodeId): boolean {
    return (
      this.#deps.clock.nowMs() < (this.#attempts.get(replica)?.get(to)?.endMs ?? Number.NEGATIVE_INFINITY)
    );
  }

  #failures(replica: Replica, node: NodeId): number {
    const attempts = this.#attempts.get(replica)?.get(node);
    if (attempts === undefined || this.#isTransferring(replica, node)) return 0;
    const { clock, electionTimeoutMs } = this.#deps;
    const backoffMs = Math.min(2 ** attempts.count, BACKOFF_TIMEOUTS_MAX) * electionTimeoutMs;
    return clock.nowMs() < attempts.endMs + backoffMs ? attempts.count : 0;
  }

  #reasonOf(node: NodeId): DeclineReason | undefined {
    return this.#candidacies.get(node)?.reason;
  }

  #connectedVoters(replica: Replica): readonly NodeId[] {
    return replica.members.voters.filter((node) => this.#connectedSinceMs.has(node));
  }

  #updateReaches(): void {
    const reaches = [...this.#connectedSinceMs.keys()]
      .filter((node) => canWrite(this.#reasonOf(node)))
      .sort();
    if (reaches.join() !== this.#reaches.join()) this.#reaches = reaches;
  }
}

function voterSetsOf({ members: { voters, outgoing } }: Replica): readonly (readonly NodeId[])[] {
  return outgoing.length === 0 ? [voters] : [voters, outgoing];
}
