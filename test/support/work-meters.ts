import { WorkMeter } from "../../src/data/work-meter.ts";
import type { Clock } from "../../src/env/env.ts";
import { DEFAULT_SERVER_LIMITS } from "../../src/net/limits.ts";
import { cpuLimitsOf } from "../../src/settings/timings.ts";
import { TimeBudget } from "../../src/time/time-budget.ts";

export const WORK_LIMITS = { ...cpuLimitsOf().usual, ...DEFAULT_SERVER_LIMITS };
const STOPPED = { nowMs: () => 0 };

/** A meter with the default limits. By default its clock stands still. */
export function workMeter(
  clock: Pick<Clock, "nowMs" | "cpuMs"> = STOPPED,
  keepAlive = (): void => {},
): WorkMeter {
  return new WorkMeter(clock, WORK_LIMITS, keepAlive);
}

/** A budget that sends no heartbeats. By default its clock stands still, and its turn never ends. */
export function timeBudget(
  clock: Pick<Clock, "nowMs" | "endOfTurn"> = { ...STOPPED, endOfTurn() {} },
): TimeBudget {
  return new TimeBudget(clock, () => {});
}
