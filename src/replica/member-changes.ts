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
  /** The number of ticks for which this leader has tried to transfer leadership before it loses its vote. */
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
    // The core leaves a joint configuration by itself (Raft §6).
    if (isJoint(members)) return true;
    const next = stepTowards(members, desired, (node) => this.#mayVote(node));
    if (next === undefined || this.#yieldsTo(next.voters, declining)) return true;
    if (typeof this.#core.changeMembers(next) !== "number") return true;
    this.#deps.log.debug("changes the members of a group", { group: this.#deps.group, ...next });
    return true;
  }

  /**
   * On a leader, returns the members if no membership change is in progress or unapplied. The cluster deletes
   * the group's replicas on all other nodes, so the result must never be a change that could be undone.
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
   * Whether this node is removed for good, given a report of committed members that exclude it. This
   * replica's log may hold a later change that adds the node again. Then the removal is final only if that
   * change can never commit, because it is uncommitted and from an older term than the report.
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

  /** Whether a node has everything that a voter needs, leaderless keyspaces included. */
  #mayVote(node: NodeId): boolean {
    const isNew = this.#core.membership.configuration.learners.includes(node);
    return this.#core.mayVote(node) && (!isNew || this.#deps.hasLeaderlessData(node));
  }
}
