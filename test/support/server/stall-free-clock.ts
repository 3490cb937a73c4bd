import type { Clock } from "../../../src/env/env.ts";
import { systemClock } from "../../../src/env/system-clock.ts";

/** A running node reads its clock more often than this. */
const STEP_MS_MAX = 20;

/** The system's clock, except that monotonic time and timers stop while a busy machine stalls the process. */
export function stallFreeClock(): Clock {
  const clock = systemClock();
  let readMs = clock.nowMs();
  let stalledMs = 0;
  const nowMs = (): number => {
    const realMs = clock.nowMs();
    stalledMs += Math.max(0, realMs - readMs - STEP_MS_MAX);
    readMs = realMs;
    return realMs - stalledMs;
  };
  return {
    nowMs,
    wallMs: () => clock.wallMs(),
    timer: (delayMs, callback) => {
      const dueMs = nowMs() + delayMs;
      const check = (): void => {
        if (nowMs() + STEP_MS_MAX >= dueMs) callback();
        else current = clock.timer(STEP_MS_MAX, check);
      };
      let current = clock.timer(delayMs, check);
      return { cancel: () => current.cancel() };
    },
    endOfTurn: (callback) => clock.endOfTurn(callback),
  };
}
