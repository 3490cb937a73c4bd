import { expect, test } from "bun:test";
import { Recorder } from "./recorder.ts";

test("no percentile exceeds the maximum", () => {
  const recorder = new Recorder();
  recorder.begin(0);
  recorder.succeeded(0, true, 343.424);
  recorder.end(1000);
  const { p999, max } = recorder.summary();
  expect(p999).toBe(max);
  expect(max).toBeCloseTo(343.424, 0);
});
