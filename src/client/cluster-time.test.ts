import { expect, test } from "bun:test";
import { MOMENTS_PER_MS } from "../../protocol/client/causal-clock.ts";
import { ClusterTime } from "./cluster-time.ts";

const WALL_MS = 1_700_000_000_000;
/** How long after `nowMs` an attempt may arrive that begins then. */
const leftMs = (limit: number, nowMs: number) => limit / MOMENTS_PER_MS - WALL_MS - nowMs;

test("an attempt has a second from now, by the nodes' time, and more after others that came too late", () => {
  const time = new ClusterTime();
  expect(time.limit(5, 0)).toBe(0);
  time.heard(WALL_MS + 10, 10);
  expect(leftMs(time.limit(10, 0), 10)).toBe(1_000);
  expect(leftMs(time.limit(70_000, 0), 70_000)).toBe(1_000);
  expect(leftMs(time.limit(10, 2), 10)).toBe(4_000);
  expect(leftMs(time.limit(10, 9), 10)).toBe(8_000);
});

test("attempts that are given up one after the other hardly move the clocks ahead", () => {
  const time = new ClusterTime();
  time.heard(WALL_MS, 0);
  for (let nowMs = 0; nowMs < 500; nowMs += 100) time.passed(time.limit(nowMs, 0));
  const ahead = leftMs(time.highest, 500);
  expect(leftMs(time.limit(500, 0), 500)).toBeGreaterThan(ahead);
  expect(ahead).toBeLessThan(1_500);
});

test("answers that took long, or of a node that does not know the time, change nothing", () => {
  const time = new ClusterTime();
  time.heard(WALL_MS, 0);
  time.heard(WALL_MS, 3_000);
  time.heard(0, 3_000);
  expect(leftMs(time.limit(3_000, 0), 3_000)).toBe(1_000);
});

test("a client whose own clock has stood still, or runs too fast, learns the time again", () => {
  const time = new ClusterTime();
  time.heard(WALL_MS, 0);
  time.heard(WALL_MS + 60_000, 10);
  expect(leftMs(time.limit(10, 0), 60_000)).toBe(1_000);
  time.heard(WALL_MS + 110_000, 70_000);
  expect(leftMs(time.limit(70_000, 0), 110_000)).toBe(1_000);
});
