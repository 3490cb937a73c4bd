/**
 * Each log entry costs CPU time on every replica, however few writes it has. When many groups share the
 * writes, their small entries can use up the CPU. So on a saturated node, writes wait for the commit of their
 * group's last entry, unless that entry is older than the spacing. With a slow disk or network, entries still
 * overlap.
 */
import type { ThreadTimes } from "../env/env.ts";

/** The shortest time over which the load is averaged. */
const WINDOW_MS = 50;
/** A thread that runs or waits for a core for this share of the time is saturated. */
const SATURATED_SHARE = 0.75;
/** For a thread with a core of its own. On a shared core, everything takes longer in proportion. */
const SPACING_MS = 2;
const SPACING_MS_MAX = 20;

/** Measures the load of the main thread, but only when it is asked for the spacing. */
export class EntrySpacing {
  readonly #threadTimes: () => ThreadTimes | undefined;
  #times: ThreadTimes | undefined;
  #sampledAtMs = Number.NEGATIVE_INFINITY;
  #spacingMs = 0;

  constructor(threadTimes: () => ThreadTimes | undefined) {
    this.#threadTimes = threadTimes;
  }

  /** Returns 0 if the thread is not saturated, or if its times are unknown. */
  spacingMs(nowMs: number): number {
    const elapsedMs = nowMs - this.#sampledAtMs;
    if (elapsedMs < WINDOW_MS) return this.#spacingMs;
    const before = this.#times;
    const times = this.#threadTimes();
    this.#times = times;
    this.#sampledAtMs = nowMs;
    this.#spacingMs = 0;
    if (before === undefined || times === undefined) return 0;
    const runningMs = times.runningMs - before.runningMs;
    const runnableMs = runningMs + times.waitingMs - before.waitingMs;
    if (runnableMs >= SATURATED_SHARE * elapsedMs)
      this.#spacingMs = Math.min(SPACING_MS_MAX, (SPACING_MS * runnableMs) / runningMs);
    return this.#spacingMs;
  }
}
