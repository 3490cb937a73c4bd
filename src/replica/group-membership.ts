import type { LogIndex, NodeId, Term } from "../../protocol/ids.ts";
import {
  type CommittedMembers,
  isJoint,
  isMember,
  type Members,
  membersTowards,
  sameNodes,
} from "../raft/configuration.ts";
import type { RaftCore } from "../raft/types.ts";
import type { AppliedState } from "./applied-state.ts";
import type { ReplicaDependencies } from "./replica-dependencies.ts";
import type { SnapshotInstaller } from "./snapshot/snapshot-installer.ts";
import type { Splitter } from "./split/splitter.ts";
import type { Candidate } from "./successor.ts";

type Dependencies = Pick<
  ReplicaDependencies,
  "self" | "group" | "log" | "limits" | "hasLeaderlessData" | "damage"
>;

interface Parts {
  readonly core: RaftCore;
  readonly state: Pick<AppliedState, "index" | "membership" | "hasData">;
  readonly installer: Pick<SnapshotInstaller, "isInProgress">;
  readonly splits: Pick<Splitter, "allowsMemberChanges">;
  readonly termOf: (index: LogIndex) => Term | undefined;
  readonly wake: () => void;
  /** Keeps the group from becoming quiescent for a while. */
  readonly noteWork: () => void;
}

type HandOver = (among: readonly NodeId[]) => boolean;

/**
 * A leader that is to be removed from the voters first tries to transfer leadership, for this many election
 * timeouts.
 */
const YIELDING_TIMEOUTS = 2;

/**
 * What a replica knows about the members of its group. A leader also changes them step by step, and decides
 * when a change is final.
 */
export class GroupMembership {
  readonly #deps: Dependencies;
  readonly #core: RaftCore;
  readonly #state: Parts["state"];
  readonly #parts: Parts;
  /** How long this leader, which is about to stop being a voter, has tried to transfer leadership. */
  #yieldingTicks = 0;

  constructor(deps: Dependencies, parts: Parts) {
    this.#deps = deps;
    this.#core = parts.core;
    this.#state = parts.state;
    this.#parts = parts;
  }

  /** The index of the entry that set the latest members, committed or not. Is 0 for the initial members. */
  get index(): LogIndex {
    return this.#core.membership.index;
  }

  /** The log index since which this node is known to have been a member without interruption. */
  get memberSince(): LogIndex {
    return this.#core.memberSince;
  }

  /**
   * Whether this replica's log is at least as up to date as that of any replica of the group that this node
   * has deleted earlier. If not, the members may be out of date.
   */
  get hasFormerLog(): boolean {
    return this.#core.hasFormerLog;
  }

  /**
   * Whether this replica has applied the entry that made it a member. Until then, the replica may lack most
   * of the data.
   */
  get hasJoined(): boolean {
    const { index, hasData, membership } = this.#state;
    return index > 0 && hasData && isMember(membership.configuration, this.#deps.self);
  }

  /** Whether `node` is a member by the latest configuration or by the applied one. */
  includes(node: NodeId): boolean {
    return (
      isMember(this.#core.membership.configuration, node) ||
      isMember(this.#state.membership.configuration, node)
    );
  }

  /** On a leader: how far the log of another member is, if that has recently answered. */
  logOf(node: NodeId): Candidate["log"] {
    const { replicas, commitIndex } = this.#core.status();
    const follower = replicas.find((replica) => replica.node === node);
    if (follower?.active !== true) return "behind";
    if (follower.matchIndex >= commitIndex) return "committed";
    // Under load, a distant voter always lacks the entries of one round trip. A transfer stops new entries.
    return this.#core.mayVote(node) ? "near" : "behind";
  }

  readonly #isIntact = (node: NodeId): boolean => this.#deps.damage?.isDamaged(node) !== true;

  tick(): void {
    if (this.#core.role !== "leader") this.#yieldingTicks = 0;
  }

  /**
   * On a leader, makes the next membership change toward `desired`, unless a change is in progress. Returns
   * `true` if more changes remain, in which case the caller should call again soon.
   *
   * A leader that is to be removed first calls `handOver` with the voters that remain. That returns whether
   * one of them takes over.
   */
  follow(desired: Members, handOver?: HandOver): boolean {
    const { installer, splits, noteWork, wake } = this.#parts;
    if (this.#core.role !== "leader" || installer.isInProgress || !splits.allowsMemberChanges) return false;
    const members = this.#core.membership.configuration;
    const isReached =
      sameNodes(members.voters, desired.voters) && sameNodes(members.learners, desired.learners);
    if (isReached && !isJoint(members)) return false;
    // A membership change needs responses from the members, and a quiescent group exchanges no messages.
    this.#core.wake();
    // Raft completes a change in progress by itself (Raft §6), so only wait for it.
    const next = isJoint(members)
      ? undefined
      : membersTowards(members, desired, (node) => this.#mayVote(node));
    if (
      next !== undefined &&
      !this.#dropsLastIntactVoter(members.voters, next.voters) &&
      !this.#yieldsTo(next.voters, handOver) &&
      typeof this.#core.changeMembers(next) === "number"
    )
      this.#deps.log.debug("changes the members of a group", { group: this.#deps.group, ...next });
    noteWork();
    if (this.#core.hasOutput) wake();
    return true;
  }

  /**
   * On a leader, returns the group's members once the last membership change is complete and applied. An
   * earlier answer would be dangerous, because the cluster deletes the replicas of all nodes that are not
   * listed.
   */
  get committed(): CommittedMembers | undefined {
    const { role, term, commitIndex, membership } = this.#core;
    const { index, configuration } = membership;
    if (role !== "leader" || isJoint(configuration) || index > this.#state.index) return undefined;
    // A new leader does not know what is committed until it has committed an entry of its own term (Raft §8).
    if (this.#parts.termOf(commitIndex) !== term) return undefined;
    return { term, index, ...configuration };
  }

  /**
   * Given committed members that exclude this node, returns whether the node is removed for good.
   *
   * This replica's log may hold a later membership change, which could add the node again. In that case, the
   * result is `true` only if the change can never commit: it is uncommitted, and from a term before `term`.
   */
  isRemovedBy({ term, index: committed }: CommittedMembers): boolean {
    const { index } = this.#core.membership;
    if (index <= committed) return true;
    const own = this.#parts.termOf(index);
    return index > this.#core.commitIndex && own !== undefined && own < term;
  }

  /**
   * If the new `voters` exclude this leader, transfers leadership to one of them and returns `true`. Leaving
   * the change to the new leader is safer: only that leader can tell whether it reaches a majority without
   * this node.
   *
   * Returns `false` if this node must make the change itself, for example because no voter took over in time.
   */
  #yieldsTo(voters: readonly NodeId[], handOver: HandOver | undefined): boolean {
    const { self, limits } = this.#deps;
    if (voters.includes(self) || this.#yieldingTicks >= YIELDING_TIMEOUTS * limits.electionTicks)
      return false;
    if (handOver?.(voters) !== true) return false;
    this.#yieldingTicks++;
    return true;
  }

  #dropsLastIntactVoter(before: readonly NodeId[], after: readonly NodeId[]): boolean {
    return before.some(this.#isIntact) && !after.some(this.#isIntact);
  }

  /**
   * Whether a node has caught up enough to be a voter. Besides the Raft log, a learner must have received the
   * group's data of leaderless keyspaces, which the log does not carry.
   */
  #mayVote(node: NodeId): boolean {
    const isNew = this.#core.membership.configuration.learners.includes(node);
    if (isNew && this.#deps.damage?.isDamaged(node)) return false;
    return this.#core.mayVote(node) && (!isNew || this.#deps.hasLeaderlessData(node));
  }
}
