/**
 * How long a leader may answer reads without asking its followers (thesis §6.4.1). The leader sends a round
 * of heartbeats, and each voter that answers promises not to vote for another candidate for an election
 * timeout. If a majority answers, no other leader can exist for a little less than that timeout, so the
 * leader's reads can't be stale. This holds only if:
 *
 * - Voters keep the promise. No voter, this leader included, votes within an election timeout of hearing a
 *   leader, even if the term has changed. Nor does it vote within an election timeout of a restart, because
 *   it has forgotten when it last heard a leader. `Election` ensures both if `RaftConfig.lease` is not 0. A
 *   restarted voter knows only from its stored term that there was a leader, so a voter without a stored term
 *   answers heartbeats only after it has synced its term to disk.
 * - The leader does not release the voters from their promise. Once it has sent `timeoutNow`, which can start
 *   an election at any later time, it uses no more leases in its term.
 * - Clocks run at the same rate, up to a known drift. A voter counts ticks, and the first tick may come at
 *   once, so its promise lasts only `electionTicks - 1` whole ticks for certain. The lease must be shorter
 *   than that by twice the drift (`isLeaseSafe`).
 * - The leader's clock does not stop while others run. A stopped process is safe: its monotonic clock goes
 *   on, and the lease has expired when it resumes. A machine that is suspended or migrated may not see the
 *   lost time. A node that detects a suspension calls `endLease`. Where suspensions cannot be detected,
 *   leases are unsafe. So leases are off by default, and each read says whether a lease is enough for it.
 *
 * A lease counts from just before the heartbeats were sent, not from the arrival of the answers.
 */
export class Lease {
  readonly #length: number;
  #end = Number.NEGATIVE_INFINITY;
  #over = false;

  /** `length` is the duration of a lease. 0 turns leases off. */
  constructor(length: number) {
    this.#length = length;
  }

  /**
   * Extends the lease, because a majority has answered heartbeats that were sent no earlier than `openedAt`.
   */
  confirmed(openedAt: number): void {
    if (this.#length > 0 && openedAt + this.#length > this.#end) this.#end = openedAt + this.#length;
  }

  /** Whether no other leader can exist at `now`. */
  holdsAt(now: number): boolean {
    return !this.#over && now < this.#end;
  }

  /** Whether half of the lease has passed, so that it is time to renew it. */
  isHalfOver(now: number): boolean {
    return now >= this.#end - this.#length / 2;
  }

  /** Ends the current lease. A later confirmation by a majority can start a new one. */
  interrupt(): void {
    this.#end = Number.NEGATIVE_INFINITY;
  }

  /** Ends the current lease, and prevents new ones for the rest of the term. */
  giveUp(): void {
    this.#over = true;
  }
}

/**
 * Whether a lease of length `lease` is certain to end before any voter may vote again. `tick` is the length
 * of a tick in the same unit; `drift` is the largest difference in rate between two clocks of a group, as a
 * fraction.
 */
export function isLeaseSafe(lease: number, tick: number, electionTicks: number, drift: number): boolean {
  return lease >= 0 && lease <= (electionTicks - 1) * tick * (1 - 2 * drift);
}
