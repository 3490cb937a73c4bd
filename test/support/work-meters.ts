import { WorkMeter } from "../../src/data/work-meter.ts";
import type { Clock } from "../../src/env/env.ts";
import { DEFAULT_SERVER_LIMITS } from "../../src/net/limits.ts";
import { TurnBudget } from "../../src/replica/turn-budget.ts";
import { DEFAULT_TIMING_OPTIONS } from "../../src/settings/timings.ts";

export const WORK_LIMITS = { ...DEFAULT_TIMING_OPTIONS, ...DEFAULT_SERVER_LIMITS };
const STOPPED = { nowMs: () => 0 };

/** A meter with the default limits. By default its clock stands still. */
export function workMeter(
  clock: Pick<Clock, "nowMs" | "cpuMs"> = STOPPED,
  keepAlive = (): void => {},
): WorkMeter {
  return new WorkMeter(clock, WORK_LIMITS, keepAlive);
}

/** A budget that is never spent. */
export function endlessBudget(work: WorkMeter = workMeter()): TurnBudget {
  return new TurnBudget(STOPPED, work);
}
