import { expect, test } from "bun:test";
import { rateIn } from "./redis-benchmark.ts";
import { resultOf, type Sample, textTable } from "./report.ts";

test("each round has its own ratio, so that a slow round does not change the result", () => {
  const result = resultOf({
    what: "GET",
    peer: "redis",
    rounds: [
      { ours: { opsPerSecond: 100, cpuMicros: 10 }, peers: { opsPerSecond: 200, cpuMicros: 5 } },
      { ours: { opsPerSecond: 10, cpuMicros: 100 }, peers: { opsPerSecond: 20, cpuMicros: 60 } },
      { ours: { opsPerSecond: 90, cpuMicros: 10 }, peers: { opsPerSecond: 30, cpuMicros: 7 } },
    ],
  });
  expect(result.cpuRatio).toEqual({ median: 0.6, min: 0.5, max: 0.7 });
  expect(result.rateRatio).toEqual({ median: 0.5, min: 0.5, max: 3 });
  expect(result.ours).toEqual({ opsPerSecond: 90, cpuMicros: 10 });
  const row = textTable([result])
    .split("\n")
    .find((line) => line.includes("redis"))!;
  expect(row).toContain("0.60  0.50 to 0.70");
});

test("a program that does not tell its processor time is compared by its rate only", () => {
  const ours = { opsPerSecond: 100, cpuMicros: 10 };
  const rounds = [{ ours, peers: { opsPerSecond: 50, cpuMicros: undefined } }];
  const result = resultOf({ what: "scan", peer: "rocksdb", rounds });
  expect(result.cpuRatio).toBeUndefined();
  expect(result.rateRatio.median).toBe(2);
});

test("a load with a duration also shows how many times as long Flotilla takes", () => {
  const sample = (runMs: number): Sample => ({ opsPerSecond: 1000 / runMs, cpuMicros: 1, runMs });
  const rounds = [4, 6, 10].map((ms) => ({ ours: sample(ms), peers: sample(2) }));
  expect(textTable([resultOf({ what: "GET, DEL", peer: "redis", rounds })])).toMatch(
    /times as long.*GET, DEL +redis +6\.00 +2\.00 +3\.00 +2\.00 to 5\.00/s,
  );
});

test("the rate of a command is read from the output of redis-benchmark", () => {
  const output = `"test","rps","avg_latency_ms","min_latency_ms"\n"SET","52631.58","0.789","0.2"\n"GET","97087.38","0.266","0.1"\n`;
  expect(rateIn(output, "GET")).toBe(97_087.38);
  expect(rateIn(output, "SET")).toBe(52_631.58);
  expect(rateIn(`"SET k ["a","b"]","1250.00","0.789"\n`, `SET k ["a","b"]`)).toBe(1250);
  expect(rateIn("Could not connect to Redis", "GET")).toBeUndefined();
});
