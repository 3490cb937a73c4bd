/**
 * Chooses a replica for a stale read. Only near replicas are considered: those that answer about as fast as
 * the fastest one. Of these, the one with the fewest unanswered requests of this client is chosen; equal ones
 * take turns.
 *
 * A node's time is measured only when it is used, so now and then any replica is chosen.
 */

/** What a client knows about a node. */
export interface ReplicaState {
  /** The recent time from a read to its answer; `undefined`: not measured. */
  readonly roundTripMs: number | undefined;
  /** The number of unanswered requests. */
  readonly waiting: number;
  readonly isDown: boolean;
}

/** A replica is near if its time is at most the fastest one's times this factor, plus this slack. */
const NEAR_FACTOR = 1.5;
const NEAR_SLACK_MS = 0.3;
/** Every request with this interval goes to any replica without unanswered requests, to measure it. */
const EXPLORE_EVERY = 64;

export class ReplicaChoice {
  #choices = 0;
  /** The turn in which each address was last chosen. */
  readonly #lastChoices = new Map<string, number>();

  /**
   * One of `addresses`; `undefined`: all are down. `stateOf` returns `undefined` for a node without a
   * connection. `refusedBy` is chosen only if no other one is left.
   */
  choose(
    addresses: readonly string[],
    stateOf: (address: string) => ReplicaState | undefined,
    refusedBy?: string,
  ): string | undefined {
    if (refusedBy !== undefined) {
      const others = addresses.filter((address) => address !== refusedBy);
      return this.choose(others, stateOf) ?? this.choose(addresses, stateOf);
    }
    const choice = ++this.#choices;
    const explores = choice % EXPLORE_EVERY === 0;
    const limitMs = explores ? Number.POSITIVE_INFINITY : nearLimitMs(addresses, stateOf);
    let best: string | undefined;
    let fewest = Number.POSITIVE_INFINITY;
    let oldest = Number.POSITIVE_INFINITY;
    for (const address of addresses) {
      const state = stateOf(address);
      if (state?.isDown === true) continue;
      // An unmeasured replica may be the nearest, so it counts as near.
      if ((state?.roundTripMs ?? 0) > limitMs) continue;
      const waiting = state?.waiting ?? 0;
      // It is being measured already. If it has just died, more and more requests would wait for it.
      if (explores && waiting > 0) continue;
      const lastChoice = this.#lastChoices.get(address) ?? 0;
      if (waiting > fewest || (waiting === fewest && lastChoice >= oldest)) continue;
      best = address;
      fewest = waiting;
      oldest = lastChoice;
    }
    if (best !== undefined) this.#lastChoices.set(best, choice);
    return best === undefined && explores ? this.choose(addresses, stateOf) : best;
  }
}

function nearLimitMs(
  addresses: readonly string[],
  stateOf: (address: string) => ReplicaState | undefined,
): number {
  let quickestMs = Number.POSITIVE_INFINITY;
  for (const address of addresses) {
    const state = stateOf(address);
    if (state === undefined || state.isDown || state.roundTripMs === undefined) continue;
    quickestMs = Math.min(quickestMs, state.roundTripMs);
  }
  return quickestMs * NEAR_FACTOR + NEAR_SLACK_MS;
}
