import { expect, test } from "bun:test";
import { seededRandom } from "../../src/lib/prng.ts";
import { testSeed } from "../../test/support/seed.ts";
import { type PerEvent, perEvent } from "./events.ts";
import { fitPrices } from "./fit.ts";
import { costOf } from "./testbed.ts";

const only = (values: Partial<PerEvent>) => perEvent((event) => values[event] ?? 0);

test("the fit finds the prices that have produced the samples", () => {
  const random = seededRandom(testSeed("fit"));
  const prices = only({ sync: 90, write: 5, batch: 1000 });
  const samples = Array.from({ length: 200 }, () => {
    const amount = (max: number) => max * random.float() ** 4;
    const events = only({ sync: amount(100), write: amount(2000), batch: amount(10) });
    return { events, cpuMicros: costOf(events, prices) };
  });
  const fitted = fitPrices(samples);
  for (const event of ["sync", "write", "batch"] as const)
    expect(fitted[event] / prices[event]).toBeWithin(0.93, 1.02);
  expect(fitted.script).toBe(0);
});

test("events that always occur together share their cost", () => {
  const fitted = fitPrices([{ events: only({ socketRead: 10, socketWrite: 10 }), cpuMicros: 200 }]);
  expect(fitted.socketRead).toBeWithin(9.5, 10);
  expect(fitted.socketWrite).toBeCloseTo(fitted.socketRead);
});
