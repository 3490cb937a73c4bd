import type { LogIndex, Term } from "../../../protocol/ids.ts";
import type { PeerLinks } from "../../../protocol/peer/peer-network.ts";
import type { RaftCore } from "../../raft/types.ts";
import type { AppliedState } from "../applied-state.ts";
import type { LockTable } from "../locks/lock-table.ts";
import type { WaitingRead } from "./read-queue.ts";

interface Dependencies {
  readonly core: Pick<RaftCore, "role" | "term" | "leader" | "commitIndex" | "lastIndex">;
  readonly state: Pick<AppliedState, "index">;
  readonly locks: Pick<LockTable, "isEmpty" | "releases"> | undefined;
  readonly links: Pick<PeerLinks, "roundTripMs">;
}

/** What the replica must apply before it answers the reads of one turn. */
interface Target {
  readonly term: Term;
  readonly index: LogIndex;
  /** The value of `LockTable.releases` when `index` was applied. */
  releases: number | undefined;
  readonly reads: readonly WaitingRead[];
}

/** After this time, a read is answered from the entries that the replica has applied. */
const WAIT_MS_MAX = 100;
/** A follower that is farther from its leader does not wait, because many waits would be in vain. */
const ROUND_TRIP_MS_MAX = WAIT_MS_MAX / 2;

/**
 * Holds the stale reads of READONLY connections until the replica has applied the entries that it has
 * received. The leader sends an entry to its followers before it acknowledges the write, but tells them of
 * the commit afterwards. So a follower that answered at once would often miss a client's own write.
 *
 * The wait guarantees nothing, and never fails a read: a follower cannot wait for an entry that is still on
 * its way, and does not wait without a leader.
 */
export class ReadCatchUp {
  readonly #deps: Dependencies;
  #arrived: WaitingRead[] = [];
  #targets: Target[] = [];
  /** A target that was not reached in time. Until it is, no read waits, because the replica is stalled. */
  #overdue: Target | undefined;
  #count = 0;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  get count(): number {
    return this.#count;
  }

  add(read: WaitingRead): void {
    this.#arrived.push(read);
    this.#count++;
  }

  /**
   * Returns the reads that need wait no longer. Call it at the end of a turn: the node may handle a client's
   * socket before the leader's, although the entry has arrived before the read.
   */
  takeReady(nowMs: number): readonly WaitingRead[] {
    const { role, term, commitIndex, lastIndex } = this.#deps.core;
    if (this.#arrived.length > 0) {
      // A leader knows that it has not acknowledged the entries beyond its commit index.
      const index = role === "leader" ? commitIndex : lastIndex;
      this.#targets.push({ term, index, releases: undefined, reads: this.#arrived });
      this.#arrived = [];
    }
    if (this.#overdue !== undefined && this.#isReached(this.#overdue)) this.#overdue = undefined;
    const ready: WaitingRead[] = [];
    this.#targets = this.#targets.filter((target) => {
      if (!this.#isReached(target) && this.#isWorthWaiting) {
        if (nowMs - target.reads[0]!.startedMs < WAIT_MS_MAX) return true;
        this.#overdue = { ...target, reads: [] };
      }
      for (const read of target.reads) ready.push(read);
      return false;
    });
    this.#count -= ready.length;
    return ready;
  }

  takeAll(): readonly WaitingRead[] {
    this.#count = 0;
    return [...this.#targets.splice(0).flatMap(({ reads }) => reads), ...this.#arrived.splice(0)];
  }

  get #isWorthWaiting(): boolean {
    const { leader } = this.#deps.core;
    if (leader === undefined || this.#overdue !== undefined) return false;
    return (this.#deps.links.roundTripMs(leader) ?? 0) <= ROUND_TRIP_MS_MAX;
  }

  #isReached(target: Target): boolean {
    const { core, state, locks } = this.#deps;
    // The next leader may discard the entry.
    if (core.term !== target.term) return true;
    if (state.index < target.index) return false;
    if (locks === undefined || locks.isEmpty) return true;
    // A transaction across groups is acknowledged before the group applies its writes and releases its locks.
    // Wait for one release only, because the next transaction may lock keys in the same entry.
    target.releases ??= locks.releases;
    return locks.releases !== target.releases;
  }
}
