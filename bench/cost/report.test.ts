import { expect, test } from "bun:test";
import { costTable } from "./report.ts";

test.each([
  // The logarithms of the ratios have a mean of 0 and a standard error of 0.0301, and t is 2.776.
  [
    "a 50 50 1.00 0.92 to 1.09 100 100 1.00 0.92 to 1.09",
    { ours: [110, 100, 100, 100, 100], a: [100, 110, 100, 100, 100] },
  ],
  [
    "b 100 80 1.25 1.25 to 1.25 200 160 1.25 1.25 to 1.25",
    { ours: [100, 200, 400], a: [100, 200, 400], b: [80, 160, 320] },
  ],
  ["a 45 50 0.90 - 90 100 0.90 - - 10", { ours: [90], a: [100], redis: [10] }],
])("a row pools its rounds beside the best baseline: %s", (cells, micros) => {
  const samples = Object.entries(micros).map(([side, rounds]) => [
    side,
    rounds.map((servingMicros) => ({ servingMicros, mainThreadMicros: servingMicros / 2 })),
  ]);
  const table = costTable([{ what: "GET", samples: Object.fromEntries(samples) }]);
  expect(table.replaceAll(/ +/g, " ")).toContain(`GET - ${cells}\n`);
});
