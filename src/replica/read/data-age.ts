/**
 * How far a replica's data may be out of date. The response to a stale read states this age.
 *
 * A leader's data was current when a majority last followed that leader. A follower's data was current when
 * its leader had a commit index that the follower has applied since (`staleness.ts`). So the replica shows
 * `DataAge` the appends, heartbeats and replies that it receives, and lets it date those that it sends.
 */

import type { LogIndex, NodeId, Term } from "../../../protocol/ids.ts";
import {
  AGE_UNKNOWN_MS,
  type AppendReply,
  type AppendRequest,
  type Heartbeat,
  type HeartbeatReply,
} from "../../../protocol/peer/peer-messages.ts";
import { reachedByMajority } from "../../raft/quorum.ts";
import type { RaftCore } from "../../raft/types.ts";
import type { AppliedState } from "../applied-state.ts";
import type { ReplicaDependencies } from "../replica-dependencies.ts";
import { Staleness } from "./staleness.ts";

type Dependencies = Pick<ReplicaDependencies, "self" | "clock" | "suspensions" | "space">;

interface Parts {
  readonly core: RaftCore;
  readonly state: Pick<AppliedState, "index" | "hasData">;
  readonly termOf: (index: LogIndex) => Term | undefined;
  readonly wake: () => void;
}

/**
 * For this long after a stale read, a follower asks its leader for the commit index as soon as it has new
 * entries. The follower would otherwise apply those entries only after the next append or heartbeat.
 */
const STALE_READERS_MS = 1_000;

export class DataAge {
  readonly #deps: Dependencies;
  readonly #core: RaftCore;
  readonly #state: Parts["state"];
  readonly #termOf: Parts["termOf"];
  readonly #wake: () => void;
  readonly #staleness = new Staleness();
  /** On a leader: the last time at which each member is known to have accepted this node as its leader. */
  readonly #heardAtMs = new Map<NodeId, number>();
  #followedTerm = 0;
  /** The number of suspensions of this machine that `noticeSuspension` has handled. */
  #suspensionsSeen = 0;
  #lastStaleReadMs = Number.NEGATIVE_INFINITY;

  constructor(deps: Dependencies, { core, state, termOf, wake }: Parts) {
    this.#deps = deps;
    this.#core = core;
    this.#state = state;
    this.#termOf = termOf;
    this.#wake = wake;
  }

  /**
   * The age of this replica's data: it has applied everything that was committed up to this many milliseconds
   * ago. A quiescent group commits nothing, so its data does not age.
   */
  currentMs(nowMs: number): number {
    // Other nodes can serve the keys of a replica without data, but the cluster metadata must be here.
    if (!this.#state.hasData && this.#deps.space === undefined) return Number.POSITIVE_INFINITY;
    const isCurrent = this.#core.quiescent && this.#state.index === this.#core.commitIndex;
    return isCurrent ? 0 : this.#ageMs(nowMs);
  }

  /** The age that the response to a stale read states. It is always finite. */
  statedMs(nowMs: number): number {
    return Math.min(Math.max(0, this.#ageMs(nowMs)), Number.MAX_SAFE_INTEGER);
  }

  /** To be called before each stale read. Keeps the data fresh for the reads that follow. */
  staleReadArrived(nowMs: number, needsAge: boolean): void {
    if (needsAge && this.#core.quiescent) {
      // A replica learns the age of its data from heartbeats, and a quiescent group sends none. Wake the
      // group, so that later readers get a more exact age.
      this.#core.wake();
      this.#wake();
    }
    if (!this.#hasStaleReaders(nowMs)) this.#core.askForCommit();
    this.#lastStaleReadMs = nowMs;
  }

  /** To be called when a snapshot has taken the replica back to an earlier index. */
  forget(): void {
    this.#staleness.forget();
  }

  /** Asks the leader to report the next commit at once, if this replica has stale readers. */
  keepFresh(nowMs: number): void {
    if (!this.#hasStaleReaders(nowMs)) return;
    this.#core.askForCommit();
    if (this.#core.hasOutput) this.#wake();
  }

  /**
   * Records the leader's commit index and when the leader had it, so that stale reads can compute the age of
   * their data. A new leader's commit index may be too low, so it is ignored until that leader has committed
   * an entry of its own term.
   */
  noteCommit({ term, commit, ageMs = 0 }: AppendRequest | Heartbeat, sentMs: number): void {
    if (ageMs === AGE_UNKNOWN_MS || term < this.#core.term || this.#termOf(commit) !== term) return;
    this.#heard(commit, sentMs - ageMs);
  }

  /** Records from a member's reply that the member still followed this leader at `atMs`. */
  noteReply({ from, term }: AppendReply | HeartbeatReply, atMs: number): void {
    if (this.#core.role !== "leader" || term !== this.#core.term) return;
    if (term !== this.#followedTerm) {
      this.#followedTerm = term;
      this.#heardAtMs.clear();
    }
    if (atMs > (this.#heardAtMs.get(from) ?? Number.NEGATIVE_INFINITY)) this.#heardAtMs.set(from, atMs);
  }

  /**
   * Adds `ageMs` to a leader's message: the time since a majority last confirmed this leader. During that
   * time, a newer leader may have committed entries that the message does not show. The follower therefore
   * counts `ageMs` when it reports how stale its data may be.
   */
  withAge<Message extends AppendRequest | Heartbeat>(message: Message): Message {
    if (message.commit < this.#core.commitIndex) return { ...message, ageMs: AGE_UNKNOWN_MS };
    this.noticeSuspension();
    const nowMs = this.#deps.clock.nowMs();
    // Assume that the receiver, `message.to`, still follows this leader. If it follows a newer leader, it
    // ignores the message, so a wrong assumption does no harm.
    const ageMs = Math.ceil(nowMs - this.#followedAtMs(nowMs, message.to));
    return ageMs === 0 ? message : { ...message, ageMs: Math.min(ageMs, AGE_UNKNOWN_MS) };
  }

  /**
   * Ends the lease and forgets the age of the data if this machine was suspended. The monotonic clock stands
   * still during a suspension, so an expired lease would seem valid, and old data would seem fresh.
   */
  noticeSuspension(): void {
    const suspensions = this.#deps.suspensions?.check() ?? 0;
    if (suspensions === this.#suspensionsSeen) return;
    this.#suspensionsSeen = suspensions;
    this.#core.endLease();
    this.#staleness.forget();
    this.#heardAtMs.clear();
  }

  /** Whether a client has made a stale read here recently, and so wants new entries to be applied soon. */
  #hasStaleReaders(nowMs: number): boolean {
    return nowMs - this.#lastStaleReadMs < STALE_READERS_MS;
  }

  /**
   * Records that the leader had committed nothing beyond `commit` at the time `atMs`. Once this replica has
   * applied `commit`, its data is at least as new as `atMs`.
   */
  #heard(commit: LogIndex, atMs: number): void {
    if (atMs > Number.NEGATIVE_INFINITY) this.#staleness.heard(commit, this.#state.index, atMs);
  }

  /**
   * Returns how far this replica's data may be out of date. Even on a leader this can be above 0: another
   * node may have been elected since a majority last responded, and committed entries may not be applied yet.
   */
  #ageMs(nowMs: number): number {
    this.noticeSuspension();
    const { commitIndex, role, term } = this.#core;
    const applied = this.#state.index;
    if (role !== "leader" || this.#termOf(commitIndex) !== term) return this.#staleness.ageMs(applied, nowMs);
    this.#heard(commitIndex, this.#followedAtMs(nowMs));
    return this.#staleness.ageMs(applied, nowMs);
  }

  /**
   * Returns the last time at which a majority was known to follow this leader. If `follower` is given, that
   * node is assumed to follow it at `nowMs`.
   */
  #followedAtMs(nowMs: number, follower?: NodeId): number {
    const { term, membership } = this.#core;
    const { voters, outgoing } = membership.configuration;
    const atMs = (node: NodeId): number => {
      if (node === this.#deps.self || node === follower) return nowMs;
      const heardMs = term === this.#followedTerm ? this.#heardAtMs.get(node) : undefined;
      return heardMs ?? Number.NEGATIVE_INFINITY;
    };
    const sets = outgoing.length === 0 ? [voters] : [voters, outgoing];
    return Math.min(...sets.map((set) => reachedByMajority(set.map(atMs))));
  }
}
