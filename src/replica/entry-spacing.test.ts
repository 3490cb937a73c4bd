import { expect, test } from "bun:test";
import { hasSchedstat } from "../../test/support/prerequisites.ts";
import { systemClock } from "../env/system-clock.ts";
import { systemUsage } from "../env/system-usage.ts";
import { EntrySpacing } from "./entry-spacing.ts";

test.each([
  ["is idle", 10, 0, 0],
  ["has spare time", 60, 14, 0],
  ["is saturated", 75, 0, 2],
  ["gets a quarter of a core", 20, 60, 8],
  ["gets no core", 0, 100, 20],
])("a thread that %s", (_name, runningMs, waitingMs, expected) => {
  const samples = [
    { runningMs: 5000, waitingMs: 700 },
    { runningMs: 5000 + runningMs, waitingMs: 700 + waitingMs },
  ];
  const spacing = new EntrySpacing(() => samples.shift());
  expect([0, 49, 100, 149].map((nowMs) => spacing.spacingMs(nowMs))).toEqual([0, 0, expected, expected]);
});

test("there is no spacing while the times are unknown, or after a pause in the load", () => {
  const samples = [0, 100, undefined, 300, 400, 410];
  const spacing = new EntrySpacing(() => {
    const runningMs = samples.shift();
    return runningMs === undefined ? undefined : { runningMs, waitingMs: 0 };
  });
  expect([0, 100, 200, 300, 400, 9000].map((nowMs) => spacing.spacingMs(nowMs))).toEqual([0, 2, 0, 0, 2, 0]);
});

test.if(hasSchedstat)("the system counts the time in which this thread runs", () => {
  const clock = systemClock();
  const before = systemUsage.threadTimes()!;
  for (const endMs = clock.cpuMs!() + 50; clock.cpuMs!() < endMs; );
  expect(systemUsage.threadTimes()!.runningMs - before.runningMs).toBeGreaterThan(30);
});
