import { type LogIndex, logIndex } from "../../protocol/ids.ts";
import { assert } from "../lib/assert.ts";
import { NOTHING } from "./outbox.ts";
import type { ReadGrant } from "./types.ts";

/**
 * A round is a set of reads that wait together until a majority confirms that this node still leads.
 * `hasReads` is false if the round has no reads and only renews the leader's lease.
 */
interface WaitingRound extends ReadGrant {
  readonly openedAt: number;
  readonly hasReads: boolean;
}

/**
 * ReadIndex (thesis §6.4): a leader may answer a read from its own state once it knows that it still led
 * after the read arrived, and it has applied everything committed by then.
 *
 * Reads are grouped in rounds. All reads between two Outputs share one round. When the leader builds an
 * Output, it closes the round, records the commit index, and sends heartbeats with the round's number. The
 * round is granted when a majority has answered a heartbeat with that number or a later one: such a heartbeat
 * left after the reads arrived. A new leader doesn't know yet what its predecessors committed. So no round is
 * granted before an entry of its own term is committed, nor with an index below that entry.
 */
export class ReadRounds {
  #newest = 0;
  #open = false;
  #openedAt = 0;
  #hasReads = false;
  #waiting: WaitingRound[] = [];
  #granted: ReadGrant[] = [];
  #lostUpTo = 0;
  #hasNewLoss = false;

  /**
   * Adds a read that arrives at `now` to the open round, opening one if necessary. Returns the round's
   * number.
   */
  join(now = 0): number {
    this.renew(now);
    this.#hasReads = true;
    return this.#newest;
  }

  /**
   * Opens a round, unless one is open. Even a round without reads is useful: it renews the leader's lease.
   */
  renew(now: number): void {
    if (this.#open) return;
    this.#open = true;
    this.#hasReads = false;
    this.#openedAt = now;
    this.#newest++;
  }

  /**
   * Grants a read without heartbeats, because the leader holds a lease. The caller must ensure that no round
   * is open.
   */
  grantNow(index: LogIndex): number {
    assert(!this.#open, "raft reads: a lease granted a read while a round was open");
    const round = ++this.#newest;
    this.#granted.push({ round, index });
    return round;
  }

  get isOpen(): boolean {
    return this.#open;
  }

  /**
   * Closes the open round, so that later reads join a new one. Returns `false` if no round was open. The
   * round's reads may be answered only once the entry at `index` is applied.
   */
  close(index: LogIndex): boolean {
    if (!this.#open) return false;
    this.#open = false;
    this.#waiting.push({ round: this.#newest, index, openedAt: this.#openedAt, hasReads: this.#hasReads });
    return true;
  }

  /**
   * The number of the newest round that waits for a majority, or 0 if there is none. The leader sends this
   * number in its heartbeats.
   */
  get newestWaiting(): number {
    return this.#waiting.length === 0 ? 0 : this.#waiting[this.#waiting.length - 1]!.round;
  }

  /**
   * Lets the reads of all rounds up to number `confirmed` proceed. Returns the time at which the newest such
   * round was opened, or `undefined` if no such round was waiting.
   *
   * `termStart` is the index of the first entry of the leader's term, which must already be committed.
   */
  grant(confirmed: number, termStart: LogIndex): number | undefined {
    let count = 0;
    while (count < this.#waiting.length && this.#waiting[count]!.round <= confirmed) {
      const { round, index, hasReads } = this.#waiting[count]!;
      if (hasReads) this.#granted.push({ round, index: logIndex(Math.max(index, termStart)) });
      count++;
    }
    if (count === 0) return undefined;
    const { openedAt } = this.#waiting[count - 1]!;
    this.#waiting.splice(0, count);
    return openedAt;
  }

  /**
   * Keeps the current rounds from starting a lease, for example after the machine was suspended. A lease
   * counts from the opening of its round, so an opening time of -Infinity gives a lease that has already
   * expired.
   */
  forgetTimes(): void {
    this.#openedAt = Number.NEGATIVE_INFINITY;
    this.#waiting = this.#waiting.map((round) => ({ ...round, openedAt: Number.NEGATIVE_INFINITY }));
  }

  /** Leadership was lost: waiting rounds will not be granted. */
  lose(): void {
    if (!this.#open && this.#waiting.length === 0) return;
    this.#open = false;
    this.#waiting = [];
    this.#lostUpTo = this.#newest;
    this.#hasNewLoss = true;
  }

  get hasOutput(): boolean {
    return this.#open || this.#granted.length > 0 || this.#hasNewLoss;
  }

  /** The rounds granted since the last call. */
  takeGranted(): readonly ReadGrant[] {
    if (this.#granted.length === 0) return NOTHING;
    const granted = this.#granted;
    this.#granted = [];
    return granted;
  }

  /**
   * Returns the number of the newest round that was waiting when this node lost its leadership. All reads
   * that still wait in rounds up to that number will never be granted.
   */
  takeLostUpTo(): number {
    this.#hasNewLoss = false;
    return this.#lostUpTo;
  }
}
