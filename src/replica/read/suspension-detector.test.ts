import { expect, test } from "bun:test";
import { SuspensionDetector } from "./suspension-detector.ts";

function watched(toleranceMs = 50) {
  let [nowMs, wallMs] = [1_000, 1_700_000_000_000];
  const watch = new SuspensionDetector({ nowMs: () => nowMs, wallMs: () => wallMs }, toleranceMs);
  const pass = (monotonicMs: number, realMs = monotonicMs) => {
    nowMs += monotonicMs;
    wallMs += realMs;
    return watch.check();
  };
  return pass;
}

test("time that passes on both clocks is no suspension", () => {
  const pass = watched();
  expect([pass(10), pass(3_600_000), pass(0), pass(1)]).toEqual([0, 0, 0, 0]);
});

test("a lead of the wall clock beyond the tolerance is a suspension, each time", () => {
  const pass = watched();
  expect(pass(10, 60)).toBe(0);
  expect(pass(10, 11)).toBe(1);
  expect(pass(10)).toBe(1);
  expect(pass(0, 400)).toBe(2);
  expect(pass(0, 50)).toBe(2);
});

test("suspensions in small steps add up", () => {
  const pass = watched();
  expect([pass(10, 40), pass(10, 40)]).toEqual([0, 1]);
});

test("a suspension is found after the wall clock was set back", () => {
  const pass = watched();
  expect(pass(10, -10_000)).toBe(0);
  expect(pass(10, 110)).toBe(1);
});
