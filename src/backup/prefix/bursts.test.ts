import { expect, test } from "bun:test";
import { joinBursts } from "./bursts.ts";

const steady = (seconds: number, count: number): number[] => Array<number>(seconds).fill(count);

/**
 * The bursts among these deletes per second, each as its first second and its count. A single delete lies in
 * the middle of its second.
 */
function burstsOf(counts: readonly number[], fromMs = -60_000, burstsMax = 1000): number[][] {
  const rows = counts.flatMap((count, at) => {
    const [first, last] = count === 1 ? [500, 500] : [0, 900];
    return count === 0 ? [] : [{ timeMs: 1000 * at + first, lastMs: 1000 * at + last, count }];
  });
  const { bursts, others } = joinBursts(rows.reverse(), fromMs, burstsMax);
  const total = [...bursts, ...others].reduce((sum, { count }) => sum + count, 0);
  expect(total).toBe(counts.reduce((sum, count) => sum + count));
  return bursts.map(({ timeMs, count }) => [Math.floor(timeMs / 1000), count]);
}

test("a burst is one row, wherever the periods divide it, and also across an election", () => {
  expect(burstsOf([2, 5000, 2])).toEqual([[0, 5004]]);
  expect(burstsOf([3, 900, 0, 40, 1000, 1000])).toEqual([[0, 2943]]);
  expect(burstsOf([50, 0, 0, 0, ...steady(100, 20_000), 0, 0, 0, 0, 9000, 12])).toEqual([[0, 2_009_062]]);
});

test("a pause ends a burst, and only the largest bursts are joined", () => {
  const counts = [500, ...steady(6, 0), 900, 0, 1];
  expect(burstsOf(counts)).toEqual([
    [7, 900],
    [0, 500],
  ]);
  expect(burstsOf(counts, 0, 1)).toEqual([[7, 900]]);
});

test("steady deletes are not joined", () => {
  expect(burstsOf([...steady(15, 1), 9, ...steady(4, 1)])).toEqual([]);
  for (const count of [1, 5, 50, 500]) expect(burstsOf(steady(60, count))).toEqual([]);
  expect(burstsOf(steady(60, 5000), 0)).toEqual([]);
  expect(burstsOf(steady(7200, 5000))).toEqual([]);
  expect(burstsOf(Array.from({ length: 600 }, (_, at) => (at % 20 < 3 ? 100 : 80)))).toEqual([]);
});

test("steady deletes do not hide the time of a burst", () => {
  expect(burstsOf([...steady(40_000, 1), 1000, ...steady(40_000, 1)])).toEqual([[40_000, 1000]]);
  expect(burstsOf([5, 5, 5, 5, 8, 4000, 3000, 9, 5, 5])).toEqual([[4, 7017]]);
  expect(burstsOf([...steady(20, 150), ...steady(50, 20_000), ...steady(20, 150)])).toEqual([
    [19, 1_000_300],
  ]);
});
