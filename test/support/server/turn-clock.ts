import type { Clock } from "../../../src/env/env.ts";
import { systemClock } from "../../../src/env/system-clock.ts";

/**
 * The system's clock, except that synchronous work takes no time. So a busy machine does not make a leader
 * end a batch early.
 */
export function turnClock(): Clock {
  const clock = systemClock();
  let frozenMs: number | undefined;
  const thaw = (): void => {
    frozenMs = undefined;
  };
  return {
    nowMs: () => {
      if (frozenMs === undefined) queueMicrotask(thaw);
      frozenMs ??= clock.nowMs();
      return frozenMs;
    },
    wallMs: () => clock.wallMs(),
    timer: (delayMs, callback) => clock.timer(delayMs, callback),
    endOfTurn: (callback) => clock.endOfTurn(callback),
  };
}
