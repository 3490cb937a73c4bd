import type { EventLoopLoad } from "../../../protocol/client/status-messages.ts";
import type { Clock } from "../../env/env.ts";
import { DurationHistogram, quantileMs } from "../../lib/duration-histogram.ts";
import { MinuteWindow } from "../../lib/minute-window.ts";
import type { Server } from "../../server/server.ts";
import { WORK, WORK_NAMES } from "../../time/kinds.ts";
import type { TimeBudget } from "../../time/time-budget.ts";

export interface EventLoopMonitorDependencies {
  readonly clock: Pick<Clock, "nowMs" | "cpuMs">;
  readonly time: Pick<TimeBudget, "measuredMs" | "saturatedMs" | "waits">;
  readonly backlog: Server["backlog"];
  readonly tickMs: number;
}

/** The totals since the start of the node. */
interface Sample {
  readonly workMs: Readonly<Record<string, number>>;
  readonly saturatedMs: number;
  readonly waits: Float64Array;
}

/**
 * Measures the delay of the event loop by how late each tick arrives, and its load by the counters of the
 * time budget. It reuses the node's ticks, so it needs no timer.
 */
export class EventLoopMonitor {
  readonly delays = new DurationHistogram();
  readonly #deps: EventLoopMonitorDependencies;
  readonly #window: MinuteWindow<Sample>;
  #dueMs: number | undefined;
  /** The thread's CPU time less the time of all kinds, at the last reading. */
  #differenceMs: number | undefined;
  #otherMs = 0;

  constructor(deps: EventLoopMonitorDependencies) {
    const { clock, time } = deps;
    this.#deps = deps;
    this.#window = new MinuteWindow(
      () => ({ workMs: this.workMs(), saturatedMs: time.saturatedMs, waits: time.waits.buckets.slice() }),
      clock.nowMs(),
    );
  }

  tick(nowMs: number): void {
    if (this.#dueMs !== undefined) this.delays.record(Math.max(0, Math.round((nowMs - this.#dueMs) * 1000)));
    this.#dueMs = nowMs + this.#deps.tickMs;
    this.#window.tick(nowMs);
  }

  /**
   * The time of each kind of work since the start. `other` is the CPU time that no kind covers. It is a lower
   * bound, because the time of a kind includes its waits for a core or for the disk.
   */
  workMs(): Readonly<Record<string, number>> {
    const { clock, time } = this.#deps;
    const kinds = Object.fromEntries(WORK_NAMES.map((name) => [name, time.measuredMs(WORK[name])]));
    const differenceMs = (clock.cpuMs?.() ?? 0) - sumOf(kinds);
    this.#otherMs += Math.max(0, differenceMs - (this.#differenceMs ?? differenceMs));
    this.#differenceMs = differenceMs;
    return { ...kinds, other: this.#otherMs };
  }

  status(): EventLoopLoad {
    const { backlog, clock } = this.#deps;
    const { first, last, spanMs } = this.#window.until(clock.nowMs());
    const shareOf = (ms: number): number => Math.min(1, ms / spanMs);
    const work = Object.fromEntries(
      Object.entries(last.workMs).map(([name, ms]) => [name, shareOf(ms - first.workMs[name]!)]),
    );
    const waits = last.waits.map((count, bucket) => count - first.waits[bucket]!);
    return {
      busyShare: Math.min(1, sumOf(work)),
      saturatedShare: shareOf(last.saturatedMs - first.saturatedMs),
      work,
      waitMs: waits.some(Boolean) ? { p50: quantileMs(waits, 0.5), p99: quantileMs(waits, 0.99) } : null,
      backlog: backlog.length,
      backlogAgeMs: backlog.ageMs,
    };
  }
}

function sumOf(values: Readonly<Record<string, number>>): number {
  return Object.values(values).reduce((sum, value) => sum + value);
}
