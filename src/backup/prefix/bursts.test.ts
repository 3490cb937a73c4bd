import { expect, test } from "bun:test";
import { joinBursts } from "./bursts.ts";

/** The bursts of these deletes per second, each as its first second and its count. */
function burstsOf(counts: readonly number[]): number[][] {
  const rows = counts.map((count, at) => ({ timeMs: 1000 * at, lastMs: 1000 * at + 900, count }));
  const bursts = joinBursts(rows.filter(({ count }) => count > 0).reverse());
  return bursts.map(({ timeMs, count }) => [timeMs / 1000, count]);
}

test("a burst is one row, wherever the periods divide it, and also across a short stall", () => {
  expect(burstsOf([1, 5000, 2])).toEqual([[0, 5003]]);
  expect(burstsOf([3, 900, 0, 40, 1000, 1000])).toEqual([[0, 2943]]);
});

test("a pause ends a burst", () => {
  expect(burstsOf([500, 0, 0, 1])).toEqual([
    [0, 500],
    [3, 1],
  ]);
});

test("steady deletes do not hide the time of a burst", () => {
  expect(burstsOf([5, 5, 5, 5, 8, 4000, 3000, 9, 5, 5])).toEqual([
    [0, 20],
    [4, 7017],
    [8, 10],
  ]);
});
