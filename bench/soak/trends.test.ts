import { expect, test } from "bun:test";
import { SAMPLES_MIN, type Sample, trendsOf } from "./trends.ts";

const STEADY: Sample = { residentMib: 300, diskMib: 400, openFiles: 60, p99Ms: 10 };
const FIGURES = Object.keys(STEADY) as (keyof Sample)[];

/** The figures that do not level off in two hours, if `figure` is its steady value times `factorAt`. */
function growing(figure: keyof Sample, factorAt: (minute: number) => number): string[] {
  const samples = Array.from({ length: 120 }, (_, minute) => ({
    ...STEADY,
    [figure]: STEADY[figure] * factorAt(minute),
  }));
  return trendsOf(samples).flatMap((trend) => (trend.isLevel ? [] : [trend.figure]));
}

test.each(FIGURES)("steady growth of %s is noticed", (figure) => {
  expect(growing(figure, (minute) => 1 + minute / 30)).toEqual([figure]);
});

test.each(FIGURES)("a warm-up, single peaks and a decline of %s count as level", (figure) => {
  expect(growing(figure, (minute) => Math.min(1, minute / 30))).toEqual([]);
  expect(growing(figure, (minute) => (minute > 115 ? 100 : 1))).toEqual([]);
  expect(growing(figure, (minute) => 2 - minute / 120)).toEqual([]);
});

test("a leak of half a MiB a minute is noticed", () => {
  expect(growing("residentMib", (minute) => 1 + minute / 600)).toEqual(["residentMib"]);
});

test.each([
  [SAMPLES_MIN, 1, 3],
  [7, 1.5, 5.5],
  [120, 44.5, 104.5],
])("a run of %d samples compares its second quarter with its last", (length, before, after) => {
  const samples = Array.from({ length }, (_, index) => ({ ...STEADY, residentMib: index }));
  expect(trendsOf(samples)[0]).toMatchObject({ before, after });
});
