/**
 * Write stalls: slows writers down, and finally stops them, when flushes and compactions can't keep up.
 * Otherwise memory, level 0 or the other levels would grow without bound.
 *
 * The strain says how far the store is behind: 0 where slowing down begins, 1 where writers stop. At strain
 * s, writers may write for the fraction 1 - s of the time, and wait between group commits for the rest. For
 * example, at strain 0.75 they wait 3 ms for each millisecond of writing. This rule needs no measurement and
 * no tuning. The write rate settles where compactions keep up, with many short waits instead of a full stop
 * now and then.
 */
import type { Clock } from "../env/env.ts";
import type { StallCause, WritePressure } from "./engine.ts";
import type { StoreHealth } from "./store-health.ts";

export interface ThrottleLimits {
  /** The numbers of tables in level 0 at which writers are slowed down and stopped, respectively. */
  readonly level0TablesSlow: number;
  readonly level0TablesStop: number;
  /**
   * The numbers of memtables waiting for a flush at which writers are slowed down and stopped, respectively.
   */
  readonly sealedMemtablesSlow: number;
  readonly sealedMemtablesStop: number;
  /**
   * The compaction debts at which writers are slowed down and stopped, respectively. The debt is the number
   * of bytes that compactions must write until no level is over its target.
   */
  readonly compactionDebtSlow: number;
  readonly compactionDebtStop: number;
}

/** The work that waits for flushes and compactions. */
export interface Backlog {
  readonly level0Tables: number;
  readonly sealedMemtables: number;
  /** How full the active memtable is, from 0 to 1. */
  readonly memtableShare: number;
  readonly compactionDebt: number;
}

export interface Strain {
  readonly pressure: WritePressure;
  /** How far the store is behind, from 0 (writers do not wait) to 1 (writers are stopped). */
  readonly strain: number;
  /** The kind of backlog with the highest strain, or `undefined` if none slows writers down. */
  readonly cause: StallCause | undefined;
}

const NO_STRAIN: Strain = { pressure: "none", strain: 0, cause: undefined };

/** Computes the strain of each kind of backlog, and returns the highest. */
export function strainOf(backlog: Backlog, limits: ThrottleLimits): Strain {
  const { level0Tables, sealedMemtables, memtableShare, compactionDebt } = backlog;
  const { level0TablesSlow, sealedMemtablesSlow, compactionDebtSlow } = limits;
  const isNone =
    level0Tables < level0TablesSlow &&
    sealedMemtables < sealedMemtablesSlow &&
    compactionDebt < compactionDebtSlow;
  if (isNone) return NO_STRAIN;
  let worst = NO_STRAIN;
  const look = (cause: StallCause, value: number, slow: number, stop: number, more: number): void => {
    if (value < slow) return;
    const strain = value >= stop ? 1 : Math.min(0.99, (value - slow + more) / (stop - slow));
    if (worst.cause !== undefined && strain <= worst.strain) return;
    worst = { pressure: value >= stop ? "stop" : "slow", strain, cause };
  };
  look("memtables", sealedMemtables, sealedMemtablesSlow, limits.sealedMemtablesStop, memtableShare);
  look("level 0", level0Tables, level0TablesSlow, limits.level0TablesStop, 0);
  look("compaction debt", compactionDebt, compactionDebtSlow, limits.compactionDebtStop, 0);
  return worst;
}

export interface ThrottleCounts {
  /** The number of group commits that were delayed, and their total delay in milliseconds. */
  readonly delays: number;
  readonly delayMs: number;
  /** How often writers were stopped, by cause, and for how many milliseconds in total. */
  readonly stops: Readonly<Record<StallCause, number>>;
  readonly stopMs: number;
}

/** Shorter delays accumulate until they reach this length, because a timer takes at least a millisecond. */
const WAIT_MS_MIN = 1;
/** The maximum length of one wait. Any remaining delay is carried over to the next group commit. */
const WAIT_MS_MAX = 20;
/**
 * Writers must wait in proportion to the time that they spent writing, which is estimated as the time since
 * the previous group commit. The estimate is capped at this value, so that idle time causes no long wait.
 */
const GROUP_MS_MAX = 2;

export class WriteThrottle {
  readonly #clock: Clock;
  readonly #health: StoreHealth;
  readonly #strain: () => Strain;
  /** The time at which the last group commit was allowed to start. */
  #letThroughAt = 0;
  /** Milliseconds that writers still have to wait. */
  #owedMs = 0;
  #delays = 0;
  #delayMs = 0;
  readonly #stops: Record<StallCause, number> = { memtables: 0, "level 0": 0, "compaction debt": 0 };
  #stopMs = 0;

  constructor(clock: Clock, health: StoreHealth, strain: () => Strain) {
    this.#clock = clock;
    this.#health = health;
    this.#strain = strain;
  }

  get counts(): ThrottleCounts {
    return { delays: this.#delays, delayMs: this.#delayMs, stops: { ...this.#stops }, stopMs: this.#stopMs };
  }

  /**
   * Returns a promise that settles when the next group commit may start, or `undefined` if it may start now.
   * Throws or rejects with `READ_ONLY` or `FAILED`.
   */
  ready(): Promise<void> | undefined {
    this.#health.checkWritable();
    const { strain, cause } = this.#strain();
    if (cause === undefined || this.#health.closing) {
      this.#owedMs = 0;
      // The value 0 means that the last write was not throttled. Storing the real time would cost a clock
      // reading for each write.
      this.#letThroughAt = 0;
      return undefined;
    }
    return strain >= 1 ? this.#stop() : this.#slow(strain);
  }

  #slow(strain: number): Promise<void> | undefined {
    const now = this.#clock.nowMs();
    const wrote = this.#letThroughAt === 0 ? 0 : Math.min(now - this.#letThroughAt, GROUP_MS_MAX);
    this.#letThroughAt = now;
    this.#owedMs += (wrote * strain) / (1 - strain);
    return this.#owedMs < WAIT_MS_MIN ? undefined : this.#wait(now);
  }

  async #wait(from: number): Promise<void> {
    await this.#health.delay(Math.min(this.#owedMs, WAIT_MS_MAX));
    const now = this.#clock.nowMs();
    // If the timer fired late, credit the excess to later waits, up to `WAIT_MS_MAX`.
    this.#owedMs = Math.max(-WAIT_MS_MAX, this.#owedMs - (now - from));
    this.#letThroughAt = now;
    this.#delays++;
    this.#delayMs += now - from;
    this.#health.checkWritable();
  }

  async #stop(): Promise<void> {
    const from = this.#clock.nowMs();
    for (let stopped: StallCause | undefined; ; ) {
      const { strain, cause } = this.#strain();
      if (cause === undefined || strain < 1 || this.#health.closing) break;
      if (cause !== stopped) this.#stops[cause]++;
      stopped = cause;
      await this.#health.changed();
      this.#health.checkWritable();
    }
    this.#letThroughAt = this.#clock.nowMs();
    this.#stopMs += this.#letThroughAt - from;
  }
}
