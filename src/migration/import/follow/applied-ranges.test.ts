import { expect, test } from "bun:test";
import { testSeed } from "../../../../test/support/seed.ts";
import { seededRandom } from "../../../lib/prng.ts";
import { AppliedFilter, type AppliedRange, rangesOf, withRanges } from "./applied-ranges.ts";
import type { Unit } from "./units.ts";

const SEED = testSeed(import.meta.file);

const unitOf = (ids: number[], fields: Partial<Unit> = {}): Unit => ({
  kind: "keys",
  primary: 0,
  database: 0,
  writes: ids.map((id) => ({ name: "INCR", args: [], keys: [], id })),
  ...fields,
});

test("the next run skips exactly the applied writes of transactions that alternate between databases", () => {
  const random = seededRandom(SEED);
  const units: Unit[] = [];
  for (let start = 0; start < 2000; start += 10) {
    const ids = Array.from({ length: 10 }, (_, i) => start + i);
    for (const primary of [0, 1])
      for (const [database, own] of Map.groupBy(ids, () => random.below(3)))
        units.push(unitOf(own, { primary, database }));
  }
  const marks: AppliedRange[][] = [[], [], []];
  const remainders = units.map((unit) => {
    const [count, shard] = [random.below(unit.writes.length + 1), random.below(marks.length)];
    if (count > 0)
      marks[shard] = withRanges(marks[shard]!, rangesOf({ ...unit, writes: unit.writes.slice(0, count) }));
    return { ...unit, writes: unit.writes.slice(count) };
  });
  const filter = new AppliedFilter(marks.flat());
  expect(units.map((unit) => filter.remainderOf(unit))).toEqual(remainders);
});

test("a mark does not grow with writes that are applied in order", () => {
  let mark = rangesOf(unitOf([5], { database: 1 }));
  for (let id = 10; id < 100; id++) mark = withRanges(mark, rangesOf(unitOf([id], { kind: "special" })));
  expect(mark).toHaveLength(2);
  const filter = new AppliedFilter([...mark, ...rangesOf(unitOf([3]))]);
  expect(filter.remainderOf(unitOf([3, 10, 99, 100]))).toEqual(unitOf([100]));
  expect(filter.remainderOf(unitOf([5, 6], { database: 1 }))).toEqual(unitOf([6], { database: 1 }));
});
