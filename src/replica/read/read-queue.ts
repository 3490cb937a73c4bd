import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { LogIndex, ShardId } from "../../../protocol/ids.ts";
import type { ErrorResponse, ReadRequest } from "../../../protocol/messages.ts";

const NOT_IN_TIME = errorResponse("UNAVAILABLE", "no majority confirmed this read in time");
/**
 * Stands for the round of reads that need none. The Raft core numbers its rounds from 1, and probes have
 * negative numbers.
 */
const NO_ROUND = 0;

export interface WaitingRead {
  readonly home: ShardId;
  readonly request: ReadRequest;
  readonly sink: ReplySink;
  readonly requestId: number;
  readonly startedMs: number;
  /** The number of times that this read has run and missed the cache. */
  missedRuns?: number;
}

/**
 * The reads that one confirmation of leadership covers (Raft thesis §6.4). They can be served once `index` is
 * applied. `index` is `undefined` until the round is confirmed.
 */
interface Round {
  readonly round: number;
  readonly reads: WaitingRead[];
  index: LogIndex | undefined;
}

/** Confirmed reads, which can be served once `index` is applied. */
export interface ReadyReads {
  readonly index: LogIndex;
  readonly reads: readonly WaitingRead[];
  /**
   * Whether the reads found an expired key, and have already waited for an entry that advances the log time.
   * A read waits for such an entry at most once.
   */
  readonly hasWaited: boolean;
}

/**
 * The waiting reads of a replica. A read is first gathered with others until `submit`. Then it waits in a
 * ReadIndex round until a majority confirms the leader, and finally until the round's index is applied. Reads
 * that accept a lease have their own rounds, which may be confirmed earlier.
 */
export class ReadQueue {
  #gathered: WaitingRead[] = [];
  #gatheredForLease: WaitingRead[] = [];
  #rounds: Round[] = [];
  /**
   * Reads that found a key whose deadline has passed by the clock, but not yet in log time. They wait for an
   * entry that advances the log time. Sorted by that entry's index.
   */
  #late: ReadyReads[] = [];

  get hasUnconfirmed(): boolean {
    return this.#gathered.length > 0 || this.#gatheredForLease.length > 0;
  }

  get waiting(): number {
    const gathered = this.#gathered.length + this.#gatheredForLease.length;
    const rounds = this.#rounds.reduce((sum, round) => sum + round.reads.length, gathered);
    return this.#late.reduce((sum, late) => sum + late.reads.length, rounds);
  }

  add(read: WaitingRead): void {
    const { request } = read;
    if ("consistency" in request && request.consistency === "lease") this.#gatheredForLease.push(read);
    else this.#gathered.push(read);
  }

  /** Adds a read that needs no round. It can be served once `index` is applied. */
  addConfirmed(read: WaitingRead, index: LogIndex): void {
    const last = this.#rounds.at(-1);
    if (last?.round === NO_ROUND && last.index === index) last.reads.push(read);
    else this.#rounds.push({ round: NO_ROUND, reads: [read], index });
  }

  /**
   * Assigns the gathered reads to ReadIndex rounds. `open` returns the number of the round to join, or
   * `undefined` if this node is not the leader.
   *
   * On a node that does not lead, the reads fail with `refusal`. Returns the number of failed reads.
   */
  submit(open: (byLease: boolean) => number | undefined, refusal: () => ErrorResponse): number {
    // Submit the lease reads first. Otherwise they would join the round that the other reads open, and would
    // needlessly wait for a majority.
    const byLease = this.#gatheredForLease;
    const byQuorum = this.#gathered;
    let refused = 0;
    if (byLease.length > 0) {
      this.#gatheredForLease = [];
      refused += this.#wait(byLease, open(true), refusal);
    }
    if (byQuorum.length > 0) {
      this.#gathered = [];
      refused += this.#wait(byQuorum, open(false), refusal);
    }
    return refused;
  }

  #wait(reads: WaitingRead[], round: number | undefined, refusal: () => ErrorResponse): number {
    if (round === undefined) {
      return answerAll(reads, refusal());
    }
    const last = this.#rounds.at(-1);
    if (last?.round === round) last.reads.push(...reads);
    else this.#rounds.push({ round, reads, index: undefined });
    return 0;
  }

  /** Records that a round was confirmed. Its reads can be served once `index` is applied. */
  granted(round: number, index: LogIndex): void {
    for (const waiting of this.#rounds) if (waiting.round === round) waiting.index = index;
  }

  /** Returns the reads of a probe that has failed to those that wait for `submit`. */
  gatherAgain(round: number): void {
    const at = this.#rounds.findIndex((waiting) => waiting.round === round);
    if (at >= 0) this.#gathered = this.#rounds.splice(at, 1)[0]!.reads.concat(this.#gathered);
  }

  /**
   * Fails the unconfirmed rounds up to `round`, because this node has lost its leadership. Returns the number
   * of failed reads.
   */
  lost(round: number): number {
    return this.#fail(
      (waiting) => waiting.round <= round && waiting.index === undefined,
      errorResponse("UNAVAILABLE", "leadership was lost before a majority confirmed this read"),
    );
  }

  /**
   * Makes reads wait until the entry at `index` is applied. That entry advances the log time, so that keys
   * whose deadline has passed count as expired.
   */
  wait(reads: readonly WaitingRead[], index: LogIndex): void {
    this.#late.push({ index, reads, hasWaited: true });
  }

  /**
   * Fails the reads of each round whose first read arrived before `startedBeforeMs`. Returns the number of
   * failed reads.
   */
  expire(startedBeforeMs: number): number {
    const late = this.#expireLate(startedBeforeMs);
    if (this.#rounds.length === 0 || this.#rounds[0]!.reads[0]!.startedMs >= startedBeforeMs) return late;
    return late + this.#fail((waiting) => waiting.reads[0]!.startedMs < startedBeforeMs, NOT_IN_TIME);
  }

  /** The next reads that can be served when everything up to `applied` is applied. */
  takeReady(applied: LogIndex): ReadyReads | undefined {
    if (this.#late.length > 0 && this.#late[0]!.index <= applied) return this.#late.shift();
    for (let at = 0; at < this.#rounds.length; at++) {
      const { index, reads } = this.#rounds[at]!;
      if (index === undefined || index > applied) continue;
      if (at === 0) this.#rounds.shift();
      else this.#rounds.splice(at, 1);
      return { index, reads, hasWaited: false };
    }
    return undefined;
  }

  #expireLate(startedBeforeMs: number): number {
    if (this.#late.length === 0) return 0;
    const isOver = ({ reads }: ReadyReads) => reads[0]!.startedMs < startedBeforeMs;
    const over = this.#late.filter(isOver);
    this.#late = this.#late.filter((late) => !isOver(late));
    let count = 0;
    for (const { reads } of over) count += answerAll(reads, NOT_IN_TIME);
    return count;
  }

  #fail(which: (round: Round) => boolean, response: ErrorResponse): number {
    const failed = this.#rounds.filter(which);
    if (failed.length === 0) return 0;
    this.#rounds = this.#rounds.filter((round) => !which(round));
    let count = 0;
    for (const { reads } of failed) count += answerAll(reads, response);
    return count;
  }
}

function answerAll(reads: readonly WaitingRead[], response: ErrorResponse): number {
  for (const { sink, requestId } of reads) sink.reply(requestId, response);
  return reads.length;
}
