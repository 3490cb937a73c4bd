import { expect, test } from "bun:test";
import { FUNCTIONS } from "./functions.ts";

const contains = FUNCTIONS.get("contains")!.run;

test("contains counts the occurrences that do not overlap, byte by byte", () => {
  expect([contains("aaaaa", "aa"), contains("\xc3\xa9\xe9", "\xe9"), contains("a", "ab")]).toEqual([2, 1, 0]);
  expect(contains("\xe9".repeat(50), "\xe9".repeat(20))).toBe(2);
});

test("contains takes linear time for a part that almost matches everywhere", () => {
  const half = "a".repeat(32 * 1024);
  const before = process.cpuUsage();
  expect(contains(half.repeat(4), `${half}b${half}`)).toBe(0);
  // Comparing the part at each position takes seconds.
  expect(process.cpuUsage(before).user).toBeLessThan(500_000);
});
