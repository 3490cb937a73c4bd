import { expect, test } from "bun:test";
import { systemClock } from "../env/system-clock.ts";
import { systemUsage } from "../env/system-usage.ts";
import { CpuSaturation } from "./cpu-saturation.ts";

test("the share of the time since the last sample decides, and samples are 50 ms apart", () => {
  let runnableMs = 5000;
  const cpu = new CpuSaturation(() => runnableMs);
  const after = (nowMs, spentMs) => {
    runnableMs += spentMs;
    return cpu.isSaturated(nowMs);
  };
  expect([after(0, 0), after(49, 49), after(50, 0), after(99, 0), after(100, 37), after(150, 38)]).toEqual([
    false,
    false,
    true,
    true,
    false,
    true,
  ]);
  expect(after(10_000, 100)).toBe(false);
});

test("a thread whose time is unknown is not saturated", () => {
  const times = [0, 100, undefined, 300, 400];
  const cpu = new CpuSaturation(() => times.shift());
  expect([0, 100, 200, 300, 400].map((nowMs) => cpu.isSaturated(nowMs))).toEqual([
    false,
    true,
    false,
    false,
    true,
  ]);
});

test.if(process.platform === "linux")("the system counts the time in which this thread runs", () => {
  const clock = systemClock();
  const before = systemUsage.runnableMs();
  for (const endMs = clock.cpuMs() + 50; clock.cpuMs() < endMs; );
  expect(systemUsage.runnableMs() - before).toBeGreaterThan(30);
});
