import { expect, test } from "bun:test";
import { verdictOf } from "./judgment.ts";

test.each([
  ["ok", { ours: [100, 300, 100], control: [105, 290, 96], old: [95, 280, 200], redis: [10, 10, 10] }],
  ["worse", { ours: [100, 100, 100], control: [100, 100, 100], old: [120, 120, 120], best: [90, 90, 90] }],
  ["cannot judge", { ours: [100, 100, 100], control: [89, 88, 100], old: [50, 50, 50] }],
  ["cannot judge", { ours: [100, 100, 100], control: [112, 113, 100], old: [200, 200, 200] }],
  ["no baseline", { ours: [100], control: [100], redis: [10] }],
])("the verdict is %s", (verdict, micros) => {
  const samples = Object.entries(micros).map(([side, rounds]) => [
    side,
    rounds.map((servingMicros) => ({ servingMicros })),
  ]);
  expect<string>(verdictOf({ what: "GET", samples: Object.fromEntries(samples) })).toBe(verdict);
});
