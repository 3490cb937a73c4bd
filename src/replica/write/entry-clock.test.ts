import { expect, test } from "bun:test";
import { deadlineInLog, deadlineOnWall, lifetimeInLog } from "../../data/deadlines.ts";
import { seededRandom } from "../../lib/prng.ts";
import { EntryClock } from "./entry-clock.ts";

function setUp() {
  const time = { nowMs: 100, wallMs: 10_000 };
  const clock = new EntryClock({ nowMs: () => time.nowMs, wallMs: () => time.wallMs });
  let latest = 0;
  return {
    time,
    clock,
    /** The next entry's time. */
    next: () => {
      latest = clock.after(latest);
      return latest;
    },
    pass: (ms: number) => {
      time.nowMs += ms;
      time.wallMs += ms;
    },
  };
}

test("an entry gets the wall clock's time, in whole milliseconds", () => {
  const { time, next } = setUp();
  time.wallMs = 10_000.7;
  expect(next()).toBe(10_000);
  time.wallMs = 12_000;
  expect(next()).toBe(12_000);
});

test("after the wall clock is set back, log time runs at half speed until the wall clock catches up", () => {
  const { time, next, pass } = setUp();
  next();
  time.wallMs = 9_000;
  expect(next()).toBe(10_000);
  pass(200);
  expect(next()).toBe(10_100);
  for (let i = 0; i < 100; i++) {
    // Small steps must not be lost in rounding.
    pass(1);
    next();
  }
  expect(next()).toBeGreaterThanOrEqual(10_145);
  pass(2000);
  // The wall clock was set back by one second, and catches up after two.
  expect(next()).toBe(time.wallMs);
});

test("log time that a fast leader's clock has advanced also runs at half speed until the wall clock catches up", () => {
  const { clock, pass, time } = setUp();
  expect(clock.after(15_000)).toBe(15_000);
  pass(1000);
  expect(clock.after(15_000)).toBe(15_500);
  expect(clock.after(20_000)).toBe(20_000);
  pass(100);
  expect(clock.after(20_000)).toBe(20_050);
  time.wallMs = 30_000;
  expect(clock.after(20_050)).toBe(30_000);
});

test("log time never goes back, whatever the clocks do", () => {
  const { next, time } = setUp();
  let before = 0;
  for (const [nowMs, wallMs] of [
    [0, 5],
    [1, 100],
    [2, 3],
    [50, 4],
    [51, 200],
    [52, 90],
    [400, 91],
    [401, 500],
  ]) {
    time.nowMs = nowMs!;
    time.wallMs = wallMs!;
    const now = next();
    expect(now).toBeGreaterThanOrEqual(before);
    before = now;
  }
});

test("a converted deadline passes when the wall clock reaches it, however far the log is ahead", () => {
  const random = seededRandom(1);
  for (let run = 0; run < 200; run++) {
    const { clock, pass, time } = setUp();
    time.wallMs = 1_000_000;
    let latest = time.wallMs + random.below(run % 2 === 0 ? 5_000 : 100);
    latest = clock.after(latest);
    const lifeMs = 1 + random.below(10_000);
    const untilMs = clock.wallMs + lifeMs;
    const deadline = deadlineInLog(untilMs, latest, clock.wallMs);
    expect(latest + lifetimeInLog(lifeMs, latest, clock.wallMs)).toBe(deadline);
    expect(Math.abs(deadlineOnWall(deadline, latest, clock.wallMs) - untilMs)).toBeLessThanOrEqual(1);
    while (latest < deadline) {
      pass(1 + random.below(20));
      latest = clock.after(latest);
      if (latest < deadline) {
        expect(time.wallMs).toBeLessThan(untilMs + 3);
        const left = deadlineOnWall(deadline, latest, clock.wallMs);
        expect(Math.abs(left - untilMs)).toBeLessThanOrEqual(3);
      }
    }
    expect(time.wallMs).toBeGreaterThanOrEqual(untilMs - 3);
  }
});

test("deadlines in the past and in the far future stay what they are", () => {
  expect(deadlineInLog(0, 5_000, 1_000)).toBe(0);
  expect(deadlineInLog(1_000, 5_000, 1_000)).toBe(1_000);
  expect(lifetimeInLog(0, 5_000, 1_000)).toBe(0);
  expect(lifetimeInLog(1, 5_000, 1_000)).toBe(1);
  expect(deadlineInLog(Number.MAX_SAFE_INTEGER, 5_000, 1_000)).toBe(Number.MAX_SAFE_INTEGER);
  expect(deadlineOnWall(Number.MAX_SAFE_INTEGER, 5_000, 1_000)).toBe(Number.MAX_SAFE_INTEGER);
  expect(deadlineOnWall(4_000, 5_000, 1_000)).toBe(1_000);
});
