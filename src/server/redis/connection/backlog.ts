/**
 * The batches that a busy leader has returned unexecuted
 * (`docs/internals/decisions/time-and-memory.md#the-time-budget`). They wait on their client's node, without
 * a timeout, in one line for each group and kind of work. New batches of that kind join the line, and all
 * other requests pass it.
 */
import type { Clock } from "../../../env/env.ts";
import type { Departures } from "../../../net/departures.ts";
import type { TimeBudget } from "../../../time/time-budget.ts";
import { type BackloggedBatch, Line } from "./backlog-line.ts";
import { BatchKinds, isLong } from "./batch-kinds.ts";
import type { ActiveBatch, PendingCommand } from "./pending-command.ts";

export interface BacklogDependencies {
  readonly clock: Pick<Clock, "nowMs" | "endOfTurn">;
  readonly time: Pick<TimeBudget, "recordWait">;
  readonly departures: Pick<Departures, "at" | "isRecent" | "prefersNewest">;
}

/** Further kinds share one line, because the firm batch of each line delays the leader's other requests. */
const LINES_MAX = 32;

export class Backlog {
  readonly #deps: BacklogDependencies;
  readonly #kinds = new BatchKinds();
  readonly #lines = new Map<string, Line>();
  #isScheduled = false;

  constructor(deps: BacklogDependencies) {
    this.#deps = deps;
  }

  /** How long the oldest batch has waited, or 0 if there is none. */
  get ageMs(): number {
    const nowMs = this.#deps.clock.nowMs();
    return Math.max(0, ...this.#lines.values().map(({ waiting }) => nowMs - (waiting[0]?.sinceMs ?? nowMs)));
  }

  /** The number of batches that wait. */
  get length(): number {
    return this.#lines.values().reduce((sum, { waiting }) => sum + waiting.length, 0);
  }

  /** Whether a new batch must wait behind others of its kind. */
  holds(sent: ActiveBatch): boolean {
    // A burst of long pipelines would hold many locks at the coordinator before it could return the first
    // one.
    if (sent.isGuest && isLong(sent.commands)) return true;
    return this.#lines.size > 0 && (this.#lines.get(this.#kindOf(sent))?.waiting.length ?? 0) > 0;
  }

  /**
   * Calls `send` in a later turn. Call `responded` at the response, or if the batch is not sent after all.
   */
  add(sent: ActiveBatch, send: BackloggedBatch["send"]): void {
    const kind = this.#kindOf(sent);
    const name = this.#lines.has(kind) || this.#lines.size < LINES_MAX ? kind : "";
    const line = this.#lines.get(name) ?? new Line();
    this.#lines.set(name, line);
    const sinceMs = sent.backlogged?.sinceMs ?? this.#deps.clock.nowMs();
    const batch = { send, kind, sinceMs, line, isSent: false, isFirm: false };
    sent.backlogged = batch;
    line.add(batch);
    this.#schedule();
  }

  /** Removes a batch that has not been sent. */
  remove(batch: BackloggedBatch): void {
    batch.line!.cancel(batch, this.#deps.clock.nowMs());
    this.#schedule();
  }

  /** To be called when any command has its reply. A batch may fail before it gets a response. */
  replied(pending: PendingCommand): void {
    this.#kinds.executed(pending);
    if (pending.batch !== undefined) this.responded(pending.batch, false);
  }

  /** To be called for any batch. Only the first call for each sending counts. */
  responded({ backlogged: batch }: ActiveBatch, isReturned: boolean): void {
    if (batch?.line === undefined || !batch.isSent) return;
    const { line } = batch;
    line.responded(batch, this.#runningMs);
    if (isReturned) line.shrink();
    else {
      this.#deps.time.recordWait(this.#deps.clock.nowMs() - batch.sinceMs);
      line.grow();
    }
    this.#schedule();
  }

  sweep(): void {
    if (this.#lines.size > 0) this.#schedule();
  }

  get #runningMs(): number {
    return this.#deps.departures.at(this.#deps.clock.nowMs());
  }

  #kindOf(sent: ActiveBatch): string {
    return sent.backlogged?.kind ?? this.#kinds.of(sent);
  }

  /** A replica on this node may be delivering a response, and must not get a request until it returns. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#deps.clock.endOfTurn(() => {
      this.#isScheduled = false;
      for (const [name, line] of this.#lines) {
        line.advance(this.#deps.clock.nowMs(), this.#runningMs, this.#deps.departures);
        if (line.waiting.length + line.inFlight === 0) this.#lines.delete(name);
      }
    });
  }
}
