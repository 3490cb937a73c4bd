import type { KeyNeed, Need } from "../../protocol/client/participant-requests.ts";
import { DataError, TransactionAborted } from "../data/errors.ts";
import { KeyMap } from "./key-map.ts";

/**
 * A step that continues after this many errors is stopped. That costs a script its Lua interpreter, so the
 * first ones can be caught. `prefetchElements` uses up to about half of them.
 */
const ERRORS_MAX = 2000;
const NOT_FETCHED = "the coordinator has not fetched the data yet";

/** What one run of a request has used although the batch had not fetched it. */
export class Misses {
  /** The keys that the run has taken for missing. */
  readonly guesses = new KeyMap<KeyNeed>();
  /** Values, pages, scans and the locks of whole shards. */
  readonly others: Need[] = [];
  /**
   * The room that the run has assumed in its keyspace. The group of a guessed key may turn out to have less.
   */
  readonly roomBytes: number;
  #guessesLeft: number;
  #errors = 0;

  /** A script may loop on a wrong guess, so the run ends after `guessesMax` reads of unfetched keys. */
  constructor(guessesMax: number, roomBytes = Number.POSITIVE_INFINITY) {
    this.roomBytes = roomBytes;
    this.#guessesLeft = guessesMax;
  }

  /** The number of calls of `fail` and `reject`. After either, the coordinator must repeat the run. */
  get errors(): number {
    return this.#errors;
  }

  /** Keeps the run from being confirmed. */
  reject(): void {
    this.#errors++;
  }

  guess(need: KeyNeed): void {
    this.guesses.set(need);
    if (--this.#guessesLeft < 0) this.fail();
  }

  /** Ends the current command. The other commands of a MULTI block still run, and reveal what they need. */
  fail(need?: Need): never {
    if (need !== undefined) this.others.push(need);
    throw ++this.#errors > ERRORS_MAX
      ? new TransactionAborted("UNAVAILABLE", NOT_FETCHED)
      : new DataError("UNAVAILABLE", NOT_FETCHED);
  }
}
