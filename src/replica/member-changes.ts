import type { LogIndex, NodeId, Term } from "../../protocol/ids.ts";
import {
  type CommittedMembers,
  isJoint,
  type Members,
  membersTowards,
  sameNodes,
} from "../raft/configuration.ts";
import type { RaftCore } from "../raft/types.ts";
import type { ReplicaDependencies } from "./replica-dependencies.ts";
import { caughtUp } from "./replica-status.ts";

type Dependencies = Pick<ReplicaDependencies, "self" | "group" | "log" | "limits" | "hasLeaderlessData">;

/**
 * A leader that is to be removed from the voters first tries to transfer leadership, for this many election
 * timeouts.
 */
const YIELDING_TIMEOUTS = 2;

/** Changes the members of a group step by step, and decides when a change is final. */
export class MemberChanges {
  readonly #deps: Dependencies;
  readonly #core: RaftCore;
  readonly #termOf: (index: LogIndex) => Term | undefined;
  /** How long this leader, which is about to stop being a voter, has tried to transfer leadership. */
  #yieldingTicks = 0;

  constructor(deps: Dependencies, core: RaftCore, termOf: (index: LogIndex) => Term | undefined) {
    this.#deps = deps;
    this.#core = core;
    this.#termOf = termOf;
  }

  tick(): void {
    if (this.#core.role !== "leader") this.#yieldingTicks = 0;
  }

  /**
   * On a leader: takes the next step towards the desired members, unless a change is in progress. Returns
   * whether steps remain.
   */
  advance(desired: Members, declining?: ReadonlySet<NodeId>): boolean {
    const members = this.#core.membership.configuration;
    const isReached =
      sameNodes(members.voters, desired.voters) && sameNodes(members.learners, desired.learners);
    if (isReached && !isJoint(members)) return false;
    // A membership change needs responses from the members, and a quiescent group exchanges no messages.
    this.#core.wake();
    // A change is in progress, and Raft completes it by itself (Raft §6), so only wait.
    if (isJoint(members)) return true;
    const next = membersTowards(members, desired, (node) => this.#mayVote(node));
    if (next === undefined || this.#yieldsTo(next.voters, declining)) return true;
    if (typeof this.#core.changeMembers(next) !== "number") return true;
    this.#deps.log.debug("changes the members of a group", { group: this.#deps.group, ...next });
    return true;
  }

  /**
   * On a leader, returns the group's members once the last membership change is complete and applied. An
   * earlier answer would be dangerous, because the cluster deletes the replicas of all nodes that are not
   * listed.
   */
  committed(appliedIndex: LogIndex): CommittedMembers | undefined {
    const { role, term, commitIndex, membership } = this.#core;
    const { index, configuration } = membership;
    if (role !== "leader" || isJoint(configuration) || index > appliedIndex) return undefined;
    // A new leader does not know what is committed until it has committed an entry of its own term (Raft §8).
    if (this.#termOf(commitIndex) !== term) return undefined;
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
    const own = this.#termOf(index);
    return index > this.#core.commitIndex && own !== undefined && own < term;
  }

  /**
   * If the new `voters` exclude this leader, transfers leadership to one of them and returns `true`. Leaving
   * the change to the new leader is safer: only that leader can tell whether it reaches a majority without
   * this node.
   *
   * Returns `false` if this node must make the change itself, for example because no voter took over in time.
   */
  #yieldsTo(voters: readonly NodeId[], declining: ReadonlySet<NodeId> | undefined): boolean {
    const to = voters.includes(this.#deps.self)
      ? undefined
      : caughtUp(this.#core.status()).find((node) => voters.includes(node) && !declining?.has(node));
    if (to === undefined || ++this.#yieldingTicks > YIELDING_TIMEOUTS * this.#deps.limits.electionTicks) {
      return false;
    }
    this.#core.transferLeadership(to);
    return true;
  }

  /**
   * Whether a node has caught up enough to be a voter. Besides the Raft log, a learner must have received the
   * group's data of leaderless keyspaces, which the log does not carry.
   */
  #mayVote(node: NodeId): boolean {
    const isNew = this.#core.membership.configuration.learners.includes(node);
    return this.#core.mayVote(node) && (!isNew || this.#deps.hasLeaderlessData(node));
  }
}
