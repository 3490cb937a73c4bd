import { type LogIndex, logIndex } from "../../../protocol/ids.ts";

/**
 * A member that has received a snapshot and now reads the entries that were written during the transfer. That
 * takes longer for a larger group, so there is no fixed time limit: the leader keeps its log for as long as
 * the member's lag shrinks in every period.
 */
export class CatchUp {
  readonly #periodMs: number;
  #index: LogIndex;
  #periodEndMs: number;
  /** The lag in entries at the start of the period. */
  #lag: number | undefined;
  #previousLeaderIndex: LogIndex | undefined;
  #isLagging = true;

  constructor(snapshotIndex: LogIndex, periodMs: number, nowMs: number) {
    this.#index = snapshotIndex;
    this.#periodMs = periodMs;
    this.#periodEndMs = nowMs + periodMs;
  }

  /** The member needs the entries after this index. */
  get index(): LogIndex {
    return this.#index;
  }

  /** Whether the member lacks entries that the leader had one update earlier. */
  get isLagging(): boolean {
    return this.#isLagging;
  }

  /** Returns `false` when the leader should stop keeping its log for the member. */
  update(matchIndex: LogIndex, leaderIndex: LogIndex, nowMs: number): boolean {
    this.#index = logIndex(Math.max(this.#index, matchIndex));
    this.#isLagging = this.#index < (this.#previousLeaderIndex ?? leaderIndex);
    this.#previousLeaderIndex = leaderIndex;
    const lag = leaderIndex - this.#index;
    this.#lag ??= lag;
    if (nowMs < this.#periodEndMs) return true;
    if (lag >= this.#lag) return false;
    this.#lag = lag;
    this.#periodEndMs = nowMs + this.#periodMs;
    return true;
  }
}
