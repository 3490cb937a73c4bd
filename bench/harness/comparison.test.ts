import { expect, test } from "bun:test";
import { comparisonsOf, comparisonTable } from "./comparison.ts";
import type { Sample } from "./meter.ts";

test("each round has its own ratio, so that a slow round does not change the result", () => {
  const sample = (opsPerSecond: number, cpuMicros: number): Sample => ({ opsPerSecond, cpuMicros });
  const samples = {
    ours: [sample(100, 10), sample(10, 100), sample(90, 10)],
    redis: [sample(200, 5), sample(20, 60), sample(30, 7)],
  };
  const result = comparisonsOf({ what: "GET", samples })[0]!;
  expect(result.cpuRatio).toEqual({ median: 0.6, min: 0.5, max: 0.7 });
  expect(result.rateRatio).toEqual({ median: 0.5, min: 0.5, max: 3 });
  expect(result.ours).toEqual({ opsPerSecond: 90, cpuMicros: 10 });
  expect(comparisonTable([{ what: "GET", samples }])).toContain("0.60  0.50 to 0.70");
});

test("a program that does not tell its processor time is compared by its rate only", () => {
  const ours = { opsPerSecond: 100, cpuMicros: 10 };
  const samples = { ours: [ours], rocksdb: [{ opsPerSecond: 50, cpuMicros: undefined }] };
  const result = comparisonsOf({ what: "scan", samples })[0]!;
  expect(result.cpuRatio).toBeUndefined();
  expect(result.rateRatio.median).toBe(2);
});

test("a load with a duration also shows how many times as long Flotilla takes", () => {
  const sample = (runMs: number): Sample => ({ opsPerSecond: 1000 / runMs, cpuMicros: 1, runMs });
  const samples = { ours: [4, 6, 10].map(sample), redis: [2, 2, 2].map(sample) };
  expect(comparisonTable([{ what: "GET, DEL", samples }])).toMatch(
    /times as long.*GET, DEL +redis +6 +2 +3 +2\.00 to 5\.00/s,
  );
});
