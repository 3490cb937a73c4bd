import { expect, test } from "bun:test";
import { WindowedLatency } from "./windowed-latency.ts";

test("figures cover the current window and the one before it, however often they are read", () => {
  const latency = new WindowedLatency();
  expect(latency.status()).toBeNull();
  latency.record(8);
  expect(latency.status()!.max).toBeCloseTo(8, 1);
  latency.rotate();
  latency.record(2);
  for (let i = 0; i < 3; i++) {
    const { p50, max } = latency.status()!;
    expect(p50).toBeCloseTo(2, 1);
    expect(max).toBeCloseTo(8, 1);
  }
  latency.rotate();
  expect(latency.status()!.max).toBeCloseTo(2, 1);
  latency.rotate();
  expect(latency.status()).toBeNull();
});

test.each([1, 3, 77, 1024, 999_999])(
  "percentiles of multiples of %d microseconds are less than 1%% too high",
  (step) => {
    const latency = new WindowedLatency();
    for (let n = 1; n <= 100; n++) latency.record((n * step) / 1000);
    const { p50, p99, max } = latency.status()!;
    expect(p50).toBeWithin((50 * step) / 1000, (50.5 * step) / 1000);
    expect(p99).toBeWithin((99 * step) / 1000, (99.99 * step) / 1000);
    expect(max).toBe(step / 10);
  },
);
