import type { LogIndex, NodeId, Term } from "../../protocol/ids.ts";
import {
  type CommittedMembers,
  isJoint,
  type Members,
  sameNodes,
  stepTowards,
} from "../raft/configuration.ts";
import type { RaftCore } from "../raft/types.ts";
import type { ReplicaDependencies } from "./replica-dependencies.ts";
import { caughtUp } from "./replica-status.ts";

type Dependencies = Pick<ReplicaDependencies, "self" | "group" | "log" | "limits" | "hasLeaderlessData">;

/** How long a leader tries to transfer leadership before it removes its own vote, in election timeouts. */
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
  step(desired: Members, declining?: ReadonlySet<NodeId>): boolean {
    const members = this.#core.membership.configuration;
    const isReached =
      sameNodes(members.voters, desired.voters) && sameNodes(members.learners, desired.learners);
    if (isReached && !isJoint(members)) return false;
    // A membership change needs responses from the members, and a quiescent group exchanges no messages.
    this.#core.wake();
    // A change is under way, and Raft completes it by itself (Raft §6), so only wait.
    if (isJoint(members)) return true;
    const next = stepTowards(members, desired, (node) => this.#mayVote(node));
    if (next === undefined || this.#yieldsTo(next.voters, declining)) return true;
    if (typeof this.#core.changeMembers(next) !== "number") return true;
    this.#deps.log.debug("changes the members of a group", { group: this.#deps.group, ...next });
    return true;
  }

  /**
   * On a leader, returns the group's members once the last membership change is complete and applied. The
   * result must be final, because the cluster deletes the group's replicas on all nodes that it omits.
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
   * This replica's log may hold a later membership change, which could add the node again. Such a change is
   * ignored only if it can never commit: it is uncommitted, and its term is older than `term`.
   */
  isRemovedBy({ term, index: committed }: CommittedMembers): boolean {
    const { index } = this.#core.membership;
    if (index <= committed) return true;
    const own = this.#termOf(index);
    return index > this.#core.commitIndex && own !== undefined && own < term;
  }

  /**
   * If the new `voters` exclude this leader, transfers leadership to one of them and returns `true`. The new
   * leader then makes the change, because only it can tell whether it reaches a majority without this node.
   * Returns `false` if no voter takes over in time, and this node makes the change itself.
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

  /** Whether a node may be a voter. A learner must have both the log and the data of leaderless keyspaces. */
  #mayVote(node: NodeId): boolean {
    const isNew = this.#core.membership.configuration.learners.includes(node);
    return this.#core.mayVote(node) && (!isNew || this.#deps.hasLeaderlessData(node));
  }
}
