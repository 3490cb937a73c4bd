/**
 * The owner of a node's time (`docs/internals/decisions/time-and-memory.md#the-time-budget`). A node has one
 * event loop, and reads its sockets only between turns. So every turn must stay short, however much work
 * waits: only then are Raft's messages and health probes answered in time.
 *
 * Work runs between `enter` and `leave`, which attribute its time to a kind (`kinds.ts`). Long loops call
 * `charge` as they go, and stop when `hasTime` returns `false`. They continue in a later turn, usually with
 * `defer`. The kinds that have more work than time divide the budget of a turn equally, and each makes at
 * least one step in every turn.
 *
 * For example, a node receives 4,000 messages for a channel with 2,000 subscribers, and then one `GET`:
 *
 * 1. The first messages are delivered at once. Each subscriber is charged.
 * 2. After 5 ms, `hasTime(WORK.messages)` is false, and the other messages are deferred.
 * 3. The `GET` belongs to other kinds, which still have time. It is answered in the same turn.
 * 4. Each following turn delivers messages for 5 ms, and reads the sockets in between.
 *
 * A step that cannot stop, such as a script, overruns its share. Its charges then send the heartbeats,
 * and announce a pause if the step takes seconds (`pauses.ts`).
 */
import type { Clock } from "../env/env.ts";
import { DurationHistogram } from "../lib/duration-histogram.ts";
import { WORK, WORK_NAMES, type WorkKind } from "./kinds.ts";
import { type PauseOptions, Pauses, UNANNOUNCED_MS } from "./pauses.ts";
import { Stalls } from "./stalls.ts";

/** The budget of a turn. One kind gets at most half, so that another can begin in the same turn. */
const TURN_MS = 10;
/**
 * After a step has overrun its share, the other kinds get as much extra time, up to this. So work for which
 * stopping is expensive may choose to run this long.
 */
export const OVERRUN_MS_MAX = 50;
/** The clock is read after this much charged work. It is also the least time of a deferred task. */
const CHECK_US = 250;
/** Applying has no limit, and may follow a step that has used most of its timeout. So it announces early. */
const APPLYING_UNANNOUNCED_MS = 500;
/**
 * Work counts as late after waiting this long for the budget. A leader then returns it to its client's node,
 * and it may be cancelled if its client gives up.
 */
export const LATE_MS = 50;

/** `TimeBudget.charge`, for code that needs nothing else of the budget. */
export type Charge = (microseconds: number) => void;

/** Continues deferred work. It should stop when its kind has no time left. */
export type Task = (waitedMs: number) => void;

class Share {
  /** In the current turn. */
  spentMs = 0;
  limitMs = TURN_MS / 2;
  isShort = false;
  /** Since the start: by the clock, and as counted against the budget. */
  measuredMs = 0;
  countedMs = 0;
  tasks: { readonly run: Task; readonly sinceMs: number }[] = [];
  /** The tasks before this index have run. */
  next = 0;
  prefersNewest: (() => boolean) | undefined;
}

export class TimeBudget {
  /** How long work of clients has waited for its turn, here or in the backlog of a busy leader. */
  readonly waits = new DurationHistogram();
  /** The total length of the turns that left work of clients undone. */
  saturatedMs = 0;
  /**
   * The equal share of this turn. It is the length of a step that should not shrink with the time that is
   * left, because each further step costs a round trip, a commit or a snapshot.
   */
  shareMs = TURN_MS / 2;
  readonly pauses: Pauses;
  readonly stalls: Stalls;
  readonly #clock: Pick<Clock, "nowMs" | "endOfTurn" | "spend">;
  readonly #keepAlive: () => void;
  readonly #shares = WORK_NAMES.map(() => new Share());
  #current: Share | undefined;
  #chargedUs = 0;
  #settledMs = 0;
  /** When the current turn began, or `undefined` between turns. */
  #turnStartMs: number | undefined;
  #turnSpentMs = 0;

  /** `keepAlive` sends the heartbeats that are overdue. It is called often during long turns. */
  constructor(
    clock: Pick<Clock, "nowMs" | "endOfTurn" | "spend">,
    keepAlive: () => void,
    pauses?: PauseOptions,
  ) {
    this.#clock = clock;
    this.#keepAlive = keepAlive;
    this.pauses = new Pauses(clock, pauses);
    this.stalls = new Stalls(clock);
  }

  /** Begins work of a kind, possibly within other work. Pass the result to `leave`, also after an error. */
  enter(kind: WorkKind): Share | undefined {
    const outer = this.#current;
    this.#settle();
    this.#current = this.#shares[kind];
    this.#beginTurn();
    return outer;
  }

  leave(outer: Share | undefined): void {
    this.#settle();
    this.#current = outer;
    if (this.#turnSpentMs >= TURN_MS) this.#keepAlive();
  }

  run<Result>(kind: WorkKind, work: () => Result): Result {
    const outer = this.enter(kind);
    try {
      return work();
    } finally {
      this.leave(outer);
    }
  }

  /**
   * Reports work by an estimate of its CPU time. The estimates decide how often the clock is read, and count
   * if they exceed the measured time. So they should be rather low. The simulator turns them into virtual
   * time.
   */
  readonly charge = (microseconds: number): void => {
    this.#chargedUs += microseconds;
    if (this.#chargedUs >= CHECK_US) this.keepAlive();
  };

  /** Reads the clock and sends overdue heartbeats now, after slow work that has no estimate. */
  readonly keepAlive = (): void => {
    this.#settle();
    const share = this.#current;
    if (share !== undefined && share.spentMs >= APPLYING_UNANNOUNCED_MS) {
      // Only applying prolongs a pause. Otherwise a series of slow steps could leave no room for a long one.
      const isApplying = share === this.#shares[WORK.applying];
      if (isApplying || (share.spentMs >= UNANNOUNCED_MS && !this.pauses.isPausing)) this.pauses.begin();
    }
    this.#keepAlive();
  };

  /** Whether work of this kind may continue in this turn. Ask only if there is such work. */
  hasTime(kind: WorkKind): boolean {
    const share = this.#shares[kind]!;
    if (share.spentMs < share.limitMs) return true;
    share.isShort = true;
    return false;
  }

  /** Ends the kind's share of this turn, for example because its work has had to wait for the disk. */
  exhaust(kind: WorkKind): void {
    this.#shares[kind]!.limitMs = 0;
    this.#beginTurn();
  }

  /** Calls `task` once in a later turn, as work of `kind`, after the tasks that were deferred earlier. */
  defer(kind: WorkKind, task: Task): void {
    this.#shares[kind]!.tasks.push({ run: task, sinceMs: this.#clock.nowMs() });
    this.#beginTurn();
  }

  /** Lets `prefersNewest` choose the next deferred task of a kind whose tasks need no order. */
  reorder(kind: WorkKind, prefersNewest: () => boolean): void {
    this.#shares[kind]!.prefersNewest = prefersNewest;
  }

  /** The number of deferred tasks. */
  waiting(kind: WorkKind): number {
    const { tasks, next } = this.#shares[kind]!;
    return tasks.length - next;
  }

  /** The time that a kind has taken since the start, for monitoring. */
  measuredMs(kind: WorkKind): number {
    return this.#shares[kind]!.measuredMs;
  }

  /**
   * A clock that runs only during work of this kind. A queue can tell by it how long a request has waited for
   * other requests, as opposed to the disk or the network.
   */
  countedMs(kind: WorkKind): number {
    return this.#shares[kind]!.countedMs;
  }

  recordWait(waitedMs: number): void {
    this.waits.record(Math.round(waitedMs * 1000));
  }

  #settle(): void {
    const chargedMs = this.#chargedUs / 1000;
    this.#chargedUs = 0;
    if (chargedMs > 0) this.#clock.spend?.(chargedMs);
    const nowMs = this.#clock.nowMs();
    const measuredMs = nowMs - this.#settledMs;
    this.#settledMs = nowMs;
    const share = this.#current;
    if (share === undefined) return;
    const countedMs = Math.max(measuredMs, chargedMs);
    share.measuredMs += measuredMs;
    share.countedMs += countedMs;
    share.spentMs += countedMs;
    this.#turnSpentMs += countedMs;
  }

  #beginTurn(): void {
    if (this.#turnStartMs !== undefined) return;
    this.#turnStartMs = this.#current === undefined ? this.#clock.nowMs() : this.#settledMs;
    this.#clock.endOfTurn(this.#endTurn);
  }

  /** Divides the next budget, of which the deferred tasks get the first part. */
  readonly #endTurn = (): void => {
    const shares = this.#shares;
    let contenders = 0;
    let overrunMs = 0;
    let longest: Share | undefined;
    for (const share of shares) {
      if (share.isShort) contenders++;
      if (share.spentMs - share.limitMs <= overrunMs) continue;
      overrunMs = share.spentMs - share.limitMs;
      longest = share;
    }
    if (contenders > Number(shares[WORK.background]!.isShort))
      this.saturatedMs += this.#clock.nowMs() - this.#turnStartMs!;
    this.shareMs = TURN_MS / Math.max(2, contenders);
    const compensationMs = longest?.isShort ? Math.min(overrunMs, OVERRUN_MS_MAX) : 0;
    for (const share of shares) {
      share.limitMs = this.shareMs + (share === longest ? 0 : compensationMs);
      share.spentMs = 0;
      share.isShort = false;
    }
    this.#turnStartMs = undefined;
    this.#turnSpentMs = 0;
    for (let kind = 0; kind < shares.length; kind++)
      if (shares[kind]!.tasks.length > 0) this.#runTasks(kind as WorkKind);
  };

  /**
   * The tasks divide their kind's share equally, so that a short task does not wait long for its turn. A task
   * that is preferred as the newest may use all of it.
   */
  #runTasks(kind: WorkKind): void {
    const share = this.#shares[kind]!;
    let count = this.waiting(kind);
    const sliceMs = Math.max(CHECK_US / 1000, share.limitMs / count);
    const outer = this.enter(kind);
    let { limitMs } = share;
    try {
      do {
        const isNewest = share.prefersNewest?.() === true;
        const { run, sinceMs } = isNewest ? share.tasks.pop()! : share.tasks[share.next++]!;
        if (!isNewest) share.limitMs = Math.min(limitMs, share.spentMs + sliceMs);
        run(this.#settledMs - sinceMs);
        this.#settle();
        if (share.limitMs === 0) limitMs = 0;
        share.limitMs = limitMs;
      } while (--count > 0 && this.hasTime(kind));
    } finally {
      if (2 * share.next >= share.tasks.length)
        [share.tasks, share.next] = [share.tasks.slice(share.next), 0];
      this.leave(outer);
    }
  }
}
