import { expect, test } from "bun:test";
import { AHEAD_MS_MAX, HybridClock, isFromTheFuture } from "./hybrid-clock.ts";
import { msOf, NO_TIMESTAMP, type Timestamp, timestampAt } from "./version.ts";

function clockAt(nowMs: number, reserved = NO_TIMESTAMP): HybridClock {
  const clock = new HybridClock(reserved);
  clock.reserve(clock.wanted(nowMs)!);
  return clock;
}

test("stamps grow while the wall clock stands still or goes back", () => {
  const clock = clockAt(1_000);
  const timestamps = [1_000, 1_000, 400, 1_000, 1_001].map((now) => clock.next(now));
  expect(timestamps).toEqual([...new Set(timestamps)].sort((a, b) => a - b));
  expect(timestamps[0]).toBe(timestampAt(1_000));
  expect(timestamps.at(-1)).toBe(timestampAt(1_001));
});

test("a write after one that was seen has the later stamp, whatever the clocks say", () => {
  const clock = clockAt(1_000);
  const seen = timestampAt(1_500);
  expect(clock.observe(seen, 1_000)).toBe(true);
  expect(clock.next(1_000)).toBeGreaterThan(seen);
});

test("a stamp from the far future moves only the key that has it", () => {
  const clock = clockAt(1_000);
  const wrong = timestampAt(1_000 + AHEAD_MS_MAX + 1);
  expect(isFromTheFuture(wrong, 1_000)).toBe(true);
  expect(clock.observe(wrong, 1_000)).toBe(false);
  expect(clock.next(1_000)).toBe(timestampAt(1_000));
  expect(clock.next(1_000, wrong)).toBe((wrong + 1) as Timestamp);
  expect(msOf(clock.next(1_001))).toBe(1_001);
});

test("a stamp is reserved for a while before it is handed out", () => {
  const clock = clockAt(1_000);
  expect(clock.wanted(1_000)).toBeUndefined();
  expect(clock.isReserved(clock.next(1_000))).toBe(true);
  expect(clock.isReserved(clock.next(60_000))).toBe(false);
  clock.reserve(clock.wanted(60_000)!);
  expect(clock.isReserved(clock.next(60_000))).toBe(true);
});

test("after a restart with a clock that was set back no stamp is used again, and others still accept them", () => {
  const reserved = new HybridClock(NO_TIMESTAMP).wanted(5_000)!;
  const before = clockAt(5_000);
  const last = before.next(5_000);
  const after = clockAt(4_000, reserved);
  const next = after.next(4_000);
  expect(next).toBeGreaterThan(last);
  expect(msOf(next)).toBeLessThan(5_000 + AHEAD_MS_MAX);
});
