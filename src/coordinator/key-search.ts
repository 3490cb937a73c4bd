import type { Need } from "../../protocol/client/participant-requests.ts";

/**
 * How many unfetched keys a run of the first round may read, and by what factor that grows with each round.
 */
const GUESSES_MAX = 1000;
const GUESSES_GROWTH = 4;

/** The number of unfetched keys that a run may read after so many rounds. */
export function guessesAfter(rounds: number): number {
  return GUESSES_MAX * GUESSES_GROWTH ** rounds;
}

/**
 * What the rounds of one request have cost and revealed. It outlives a batch, so that a slow step can give
 * way without losing progress.
 */
export class KeySearch {
  rounds = 0;
  /** The time of the rounds that have made little progress. */
  spentMs = 0;
  /** Whether a run has reached the usual limit of CPU time, and whether one has gone beyond it. */
  isLong = false;
  hasRunLong = false;
  /** The undeclared keys that its runs have used. A later batch locks them at once. */
  readonly found: Need[] = [];

  addRound(spentMs: number, found: Iterable<Need>): void {
    this.rounds++;
    this.spentMs += spentMs;
    for (const need of found) this.found.push(need);
  }
}
