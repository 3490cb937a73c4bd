/**
 * The batches that a busy leader has returned unexecuted (`docs/internals/decisions/time-budget.md`). They
 * wait on their client's node, without a timeout, in one line for each group and kind of work. New batches of
 * that kind join the line, and all other requests pass it.
 *
 * A line sends more batches at a time while they are executed, and fewer when they come back. One of them is
 * _firm_: the leader may not return it after a short wait, so every line makes progress.
 */
import type { Features } from "../../../../protocol/features.ts";
import type { Clock } from "../../../env/env.ts";
import type { Departures } from "../../../net/departures.ts";
import type { TimeBudget } from "../../../time/time-budget.ts";
import { BatchKinds, isLong } from "./batch-kinds.ts";
import type { PendingCommand } from "./pending-command.ts";

/** A batch from the first time that it waits. Its first command holds it. */
export interface BackloggedBatch {
  commands: readonly PendingCommand[];
  readonly send: (commands: readonly PendingCommand[]) => void;
  readonly kind: string;
  readonly sinceMs: number;
  /** The line in which the batch waits, or that has sent it. */
  line: Line | undefined;
  isSent: boolean;
  isFirm: boolean;
}

export interface BacklogDependencies {
  readonly clock: Pick<Clock, "nowMs" | "endOfTurn">;
  readonly time: Pick<TimeBudget, "recordWait">;
  readonly departures: Pick<Departures, "at" | "isRecent" | "prefersNewest">;
  readonly features: Features;
}

/** Further kinds share one line, because the firm batch of each line delays the leader's other requests. */
const LINES_MAX = 32;
const WINDOW_MIN = 2;
/** The growth of the window with each response, once a batch of the line has come back. */
const SLOW_GROWTH = 0.1;
/**
 * A line that has had no response for this long sends all its batches. In an outage, their timeouts
 * must run together, and not one after the other. A leader that is only busy returns them again.
 */
const SILENT_MS_MAX = 500;

class Line {
  /** Oldest first. */
  readonly waiting: BackloggedBatch[] = [];
  window = WINDOW_MIN;
  growth = 1;
  inFlight = 0;
  hasFirm = false;
  /** When the line last had a response or nothing in flight, in the time of `Departures.at`. */
  heardMs = 0;
}

export class Backlog {
  /** The number of batches that wait. */
  length = 0;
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

  /** Whether a new batch must wait behind others of its kind. */
  holds(commands: readonly PendingCommand[]): boolean {
    // A burst of long pipelines would hold many locks at the coordinator before it could return the first
    // one.
    if (commands[0]!.isGuest && isLong(commands)) return true;
    return this.length > 0 && (this.#lines.get(this.#kindOf(commands))?.waiting.length ?? 0) > 0;
  }

  /**
   * Calls `send` in a later turn. Call `responded` at the response, or if the batch is not sent after all.
   */
  add(commands: readonly PendingCommand[], send: BackloggedBatch["send"]): BackloggedBatch {
    const kind = this.#kindOf(commands);
    const name = this.#lines.has(kind) || this.#lines.size < LINES_MAX ? kind : "";
    const line = this.#lines.get(name) ?? new Line();
    this.#lines.set(name, line);
    const sinceMs = commands[0]!.backlogged?.sinceMs ?? this.#deps.clock.nowMs();
    const batch = { commands, send, kind, sinceMs, line, isSent: false, isFirm: false };
    commands[0]!.backlogged = batch;
    line.waiting.splice(line.waiting.findLastIndex((other) => other.sinceMs <= sinceMs) + 1, 0, batch);
    this.length++;
    this.#schedule();
    return batch;
  }

  /** Removes a batch that has not been sent. */
  remove(batch: BackloggedBatch): void {
    const { waiting } = batch.line!;
    waiting.splice(waiting.indexOf(batch), 1);
    batch.line = undefined;
    this.length--;
    this.#schedule();
  }

  /** To be called with the first command of any batch. Only the first call for each sending counts. */
  responded(first: PendingCommand, isReturned: boolean): void {
    if (first.isDone) this.#kinds.executed(first);
    const batch = first.backlogged;
    const line = batch?.line;
    if (line === undefined || !batch!.isSent) return;
    line.inFlight--;
    line.heardMs = this.#runningMs;
    if (batch!.isFirm) line.hasFirm = false;
    batch!.line = undefined;
    batch!.isFirm = false;
    if (isReturned) {
      line.window = Math.max(WINDOW_MIN, line.window - 1 - line.growth);
      line.growth = SLOW_GROWTH;
    } else {
      this.#deps.time.recordWait(this.#deps.clock.nowMs() - batch!.sinceMs);
      // A coordinator of an earlier version returns nothing, so nothing would end the growth.
      if (line.waiting.length > 0 && this.#deps.features.isActive("backlog")) line.window += line.growth;
    }
    this.#schedule();
  }

  sweep(): void {
    if (this.length > 0) this.#schedule();
  }

  get #runningMs(): number {
    return this.#deps.departures.at(this.#deps.clock.nowMs());
  }

  #kindOf(commands: readonly PendingCommand[]): string {
    return commands[0]!.backlogged?.kind ?? this.#kinds.of(commands);
  }

  /** A replica on this node may be delivering a response, and must not get a request until it returns. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#deps.clock.endOfTurn(() => {
      this.#isScheduled = false;
      for (const [name, line] of this.#lines) {
        this.#advance(line);
        if (line.waiting.length + line.inFlight === 0) this.#lines.delete(name);
      }
    });
  }

  #advance(line: Line): void {
    const { departures } = this.#deps;
    const { waiting } = line;
    const nowMs = this.#runningMs;
    const isSilent = line.inFlight > 0 && nowMs - line.heardMs >= SILENT_MS_MAX;
    if (isSilent || line.inFlight === 0) line.heardMs = nowMs;
    while (waiting.length > 0 && (isSilent || !line.hasFirm || line.inFlight < line.window)) {
      const isFirm = !line.hasFirm;
      // The oldest batch is sure to be executed only as the firm one.
      const takesNewest = !isSilent && (isFirm ? departures.prefersNewest() : departures.isRecent);
      const batch = takesNewest ? waiting.pop()! : waiting.shift()!;
      this.length--;
      line.inFlight++;
      line.hasFirm = true;
      batch.isSent = true;
      batch.isFirm = isFirm;
      batch.send(batch.commands);
    }
  }
}
