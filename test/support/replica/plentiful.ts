import { StreamBudget } from "../../../src/replica/snapshot/stream-budget.ts";

/** A budget that never runs out of bytes. */
export function plentiful(streams = 100): StreamBudget {
  return new StreamBudget({ streams, bytesPerSecond: 1e12, burstMs: 100 }, { nowMs: () => 0 });
}

/** Links on which nothing ever waits. */
export const FAST_LINKS = { queuedBytes: () => 0, isQueued: () => false, roundTripMs: () => 0 };
